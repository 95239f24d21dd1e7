// SPDX-License-Identifier: Apache-2.0
/** The ring as the plan sees it: which nodes may announce, what each lacks, and whose health checks fail. */
import type { Cidr } from '../../../lib/prefix.ts'
import { NodeNetworks } from '../../../plan/networks.ts'
import type { Seniority, World } from '../../../plan/world.ts'
import type { GateTally } from './gate-tally.ts'
import type { Metadata } from './ring-metadata.ts'

/**
 * A live member of the ring. `metadata` is null for another program's member, which counts as having everything.
 * `begins`: it is this node, and others do not count on it yet.
 */
export type RingMember = Readonly<{ name: string; metadata: Metadata | null; begins?: boolean }>

/** The part of the plan's world that comes from the ring. */
export type RingView = Required<Pick<World, 'speakers' | 'interfaces' | 'unplugged' | 'networks' | 'hasOlderSpeaker'>> &
  Readonly<{
    mute: NonNullable<World['mute']>
    drained: NonNullable<World['drained']>
    unaware: NonNullable<World['unaware']>
    unheard: NonNullable<World['unheard']>
    seniority: World['seniority']
    /** All members run with --l2-even-spread. */
    spreads: boolean
    /** By node, a text that changes when its interfaces or networks do. */
    links: ReadonlyMap<string, string>
    /** Has the current answer for any gate, since a Service may ask for one that is new on this node. */
    failing: NonNullable<World['failing']>
    /**
     * Equal if everything above is equal, except `failing`, and `unheard` while no node is drained. The tally reports what
     * these change.
     */
    fingerprint: string
  }>

/** The view of these members, this node included. `tally` gets what they tell about gates. */
export function ringView(members: readonly RingMember[], tally: GateTally): RingView {
  const ordered = members.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const there = ordered.filter(({ metadata }) => metadata === null || metadata.announces)
  const speakers = new Set(there.map(({ name }) => name))
  const who = (has: (member: RingMember) => unknown) => new Set(there.filter(has).map(({ name }) => name))
  const unaware = who(({ metadata }) => !metadata)
  const whoSay = (what: 'mute' | 'drained' | 'unheard') => who(({ metadata }) => metadata?.[what])
  const [mute, drained] = [whoSay('mute'), whoSay('drained')]
  // A drained node has ended its sessions itself, and begins them again if it has to.
  const unheard = whoSay('unheard').difference(drained)
  const gates = new Map<string, Metadata['gates']>()
  for (const { name, metadata } of there) if (metadata?.gates.size) gates.set(name, metadata.gates)
  // A speaker that still starts counts, too: it answers before it says so.
  const hasOlderSpeaker = members.some(({ metadata }) => !metadata?.networks)
  const told = linksOf(there)
  tally.update(gates, { beginner: members.find(({ begins }) => begins)?.name ?? null, unheard })
  // Sessions may come and go. To all Services they only matter while a node is drained; the tally knows the others.
  const sets = [speakers, mute, drained, unaware, drained.size > 0 ? unheard : []]
  const calm = calmOf(ordered)
  const rules = [hasOlderSpeaker, calm.spreads, [...(calm.seniority ?? [])]]
  const fingerprint = JSON.stringify([...sets.map((names) => [...names]), [...told.links.values()], rules])
  return { speakers, ...told, ...calm, hasOlderSpeaker, mute, drained, unaware, unheard, failing: tally, fingerprint }
}

/** All speakers must elect the same node, so each of these rules counts only while every member says that it has it. */
function calmOf(members: readonly RingMember[]): Pick<RingView, 'seniority' | 'spreads'> {
  const spreads = members.every(({ metadata }) => metadata?.spreads)
  const seniority = new Map<string, Seniority>()
  for (const { name, metadata } of members) {
    if (!metadata?.seniority) return { seniority: undefined, spreads }
    if (metadata.announces) seniority.set(name, metadata.seniority)
  }
  return { seniority, spreads }
}

/** The speakers that have gone since the earlier view, or whose interfaces have changed. */
export function weakenedSince(before: RingView, now: RingView): ReadonlySet<string> {
  const isSame = (name: string) => now.speakers.has(name) && now.links.get(name) === before.links.get(name)
  return new Set(before.speakers.values().filter((name) => !isSame(name)))
}

/** What these members tell about their interfaces. */
function linksOf(members: readonly RingMember[]): Pick<RingView, 'interfaces' | 'unplugged' | 'networks' | 'links'> {
  const interfaces = new Map<string, Pick<ReadonlySet<string>, 'has'>>()
  const unplugged = new Map<string, ReadonlySet<string>>()
  const networks = new Map<string, readonly Cidr[]>()
  const links = new Map<string, string>()
  for (const { name, metadata } of members) {
    if (!metadata) continue
    const { lacking } = metadata
    if (lacking.size > 0) interfaces.set(name, { has: (each) => !lacking.has(each) })
    if (metadata.unplugged.size > 0) unplugged.set(name, metadata.unplugged)
    if (metadata.networks) networks.set(name, metadata.networks)
    links.set(name, linksText(metadata))
  }
  return { interfaces, unplugged, networks: new NodeNetworks(networks), links }
}

/** By metadata, since each change of one member is followed by a look at all of them. */
const texts = new WeakMap<Metadata, string>()

function linksText(metadata: Metadata): string {
  const known = texts.get(metadata)
  if (known !== undefined) return known
  const prefixes = metadata.networks?.map(({ first, prefixBits }) => `${first}/${prefixBits}`) ?? []
  const text = [metadata.lacking, metadata.unplugged, prefixes].map((some) => [...some].toSorted().join()).join(' ')
  texts.set(metadata, text)
  return text
}
