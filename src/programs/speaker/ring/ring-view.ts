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
    /** Has the current answer for any gate, since a Service may ask for one that is new on this node. */
    failing: NonNullable<World['failing']>
    /**
     * By speaker, a text that changes with all of the above, except `failing`, and `unheard` while no node is drained. The
     * tally reports what these change.
     */
    fingerprints: ReadonlyMap<string, string>
  }>

/** The view of these members, this node included. `tally` gets what they tell about gates. */
export function ringView(members: readonly RingMember[], tally: GateTally): RingView {
  const ordered = members.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  const { gates, networks, ...told } = toldBy(ordered.filter(({ metadata }) => metadata === null || metadata.announces))
  const { fingerprints, drained, unheard } = told
  tally.update(gates, { beginner: members.find(({ begins }) => begins)?.name ?? null, unheard })
  // Sessions may come and go. To all Services they only matter while a node is drained; the tally knows the others.
  for (const name of drained.size > 0 ? unheard : []) fingerprints.set(name, `${fingerprints.get(name)} unheard`)
  // A speaker that still starts counts, too: it answers before it says so.
  const hasOlderSpeaker = members.some(({ metadata }) => !metadata?.networks)
  const speakers = new Set(fingerprints.keys())
  return {
    speakers,
    ...told,
    ...calmOf(ordered),
    networks: new NodeNetworks(networks),
    hasOlderSpeaker,
    failing: tally,
  }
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

/** `nodes`: the speakers that have come, gone or changed. `rules`: the election has other rules, or a view is missing. */
export type RingChange = Readonly<{ nodes: ReadonlySet<string>; rules: boolean }>

/** What differs between two views. */
export function changedSince(before: RingView | null, now: RingView | null): RingChange {
  if (!before || !now) return { nodes: new Set(), rules: before !== now }
  const nodes = before.speakers.difference(now.speakers)
  now.fingerprints.forEach((text, name) => void (text === before.fingerprints.get(name) || nodes.add(name)))
  const rulesOf = ({ hasOlderSpeaker, spreads, seniority }: RingView) => [hasOlderSpeaker, spreads, !seniority].join()
  return { nodes, rules: rulesOf(before) !== rulesOf(now) }
}

/** What these members tell, by their names. */
function toldBy(members: readonly RingMember[]) {
  const told = {
    fingerprints: new Map<string, string>(),
    interfaces: new Map<string, Pick<ReadonlySet<string>, 'has'>>(),
    unplugged: new Map<string, ReadonlySet<string>>(),
    networks: new Map<string, readonly Cidr[]>(),
    gates: new Map<string, Metadata['gates']>(),
    unaware: new Set<string>(),
    mute: new Set<string>(),
    drained: new Set<string>(),
    unheard: new Set<string>(),
  }
  for (const { name, metadata } of members) {
    told.fingerprints.set(name, metadata ? fingerprintOf(metadata) : '')
    if (!metadata) {
      told.unaware.add(name)
      continue
    }
    const { lacking, unplugged, networks, gates } = metadata
    if (lacking.size > 0) told.interfaces.set(name, lackingOnly(lacking))
    if (unplugged.size > 0) told.unplugged.set(name, unplugged)
    if (networks) told.networks.set(name, networks)
    if (gates.size > 0) told.gates.set(name, gates)
    if (metadata.mute) told.mute.add(name)
    // A drained node has ended its sessions itself, and begins them again if it has to.
    if (metadata.drained) told.drained.add(name)
    else if (metadata.unheard) told.unheard.add(name)
  }
  return told
}

function lackingOnly(lacking: ReadonlySet<string>): Pick<ReadonlySet<string>, 'has'> {
  return { has: (name) => !lacking.has(name) }
}

/** By metadata, since each change of one member is followed by a look at all of them. */
const texts = new WeakMap<Metadata, string>()

function fingerprintOf(metadata: Metadata): string {
  const known = texts.get(metadata)
  if (known !== undefined) return known
  const { lacking, unplugged, networks, mute, drained, seniority } = metadata
  const prefixes = networks?.map(({ first, prefixBits }) => `${first}/${prefixBits}`) ?? []
  const lists = [lacking, unplugged, prefixes].map((some) => [...some].toSorted())
  const text = JSON.stringify([lists, mute, drained, seniority])
  texts.set(metadata, text)
  return text
}
