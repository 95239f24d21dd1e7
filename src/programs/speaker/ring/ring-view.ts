// SPDX-License-Identifier: Apache-2.0
/** The ring as the plan sees it: which nodes may announce, what each lacks, and whose health checks fail. */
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
export type RingView = Required<
  Pick<World, 'speakers' | 'interfaces' | 'unplugged' | 'networks' | 'hasLegacySpeaker'>
> &
  Readonly<{
    unusable?: NonNullable<World['unusable']>
    treatsTerminatingAsReady?: boolean
    mute: NonNullable<World['mute']>
    drained: NonNullable<World['drained']>
    unaware: NonNullable<World['unaware']>
    unheard: NonNullable<World['unheard']>
    seniority: World['seniority']
    linkOutage?: World['linkOutage']
    /** Has the current answer for any gate, since a Service may ask for one that is new on this node. */
    failing: NonNullable<World['failing']>
    /**
     * By speaker, a text that changes with all of the above, except `failing`, and `unheard` while no node is drained. The
     * tally reports what these change.
     */
    fingerprints: ReadonlyMap<string, string>
  }>

/** What the live members tell, this node included. News of one member costs no step for the others. */
export class Roster {
  /** Of the members that announce. */
  readonly #told = {
    fingerprints: new Map<string, string>(),
    interfaces: new Map<string, Pick<ReadonlySet<string>, 'has'>>(),
    unplugged: new Map<string, ReadonlySet<string>>(),
    unusable: new Map<string, NonNullable<Metadata['unusable']>>(),
    gates: new Map<string, Metadata['gates']>(),
    seniority: new Map<string, Seniority>(),
    unaware: new Set<string>(),
    mute: new Set<string>(),
    drained: new Set<string>(),
    unheard: new Set<string>(),
    beginners: new Set<string>(),
  }
  readonly #networks = new NodeNetworks(new Map())
  /**
   * All speakers must elect the same node, so a rule counts only while no member is without it. A speaker that still starts
   * counts, too: it answers before it says so.
   */
  readonly #without = {
    seniority: new Set<string>(),
    prefersReady: new Set<string>(),
  }

  /** Takes a new member, or news of a known one. */
  set({ name, metadata, begins }: RingMember): void {
    this.delete(name)
    for (const rule of RULES) if (!metadata?.[rule]) this.#without[rule].add(name)
    if (metadata?.announces === false) return
    const told = this.#told
    told.fingerprints.set(name, metadata ? fingerprintOf(metadata) : '')
    if (begins) told.beginners.add(name)
    if (!metadata) return void told.unaware.add(name)
    const { lacking, unplugged, networks, gates, seniority } = metadata
    if (lacking.size > 0) told.interfaces.set(name, lackingOnly(lacking))
    if (unplugged.size > 0) told.unplugged.set(name, unplugged)
    if (metadata.unusable) told.unusable.set(name, metadata.unusable)
    this.#networks.set(name, networks)
    if (gates.size > 0) told.gates.set(name, gates)
    if (seniority) told.seniority.set(name, seniority)
    if (metadata.mute) told.mute.add(name)
    // A drained node has ended its sessions itself, and begins them again if it has to.
    if (metadata.drained) told.drained.add(name)
    else if (metadata.unheard) told.unheard.add(name)
  }

  /** The member is dead, or has left. */
  delete(name: string): void {
    for (const names of [...Object.values(this.#told), ...Object.values(this.#without)]) names.delete(name)
    this.#networks.delete(name)
  }

  /** A copy, which later news leaves as it is. `tally` gets what the members tell about gates. */
  view(tally: GateTally): RingView {
    const told = this.#told
    const [drained, unheard, fingerprints] = [new Set(told.drained), new Set(told.unheard), new Map(told.fingerprints)]
    const [beginner = null] = told.beginners
    tally.update(told.gates, { beginner, unheard })
    // Sessions may come and go. To all Services they only matter while a node is drained; the tally knows the others.
    for (const name of drained.size > 0 ? unheard : []) fingerprints.set(name, `${fingerprints.get(name)} unheard`)
    return {
      speakers: new Set([...fingerprints.keys()].toSorted()),
      interfaces: new Map(told.interfaces),
      unplugged: new Map(told.unplugged),
      unusable: new Map(told.unusable),
      networks: this.#networks.copy(),
      mute: new Set(told.mute),
      unaware: new Set(told.unaware),
      hasLegacySpeaker: told.unaware.size > 0,
      seniority: this.#without.seniority.size > 0 ? undefined : new Map(told.seniority),
      treatsTerminatingAsReady: this.#without.prefersReady.size > 0,
      failing: tally,
      drained,
      unheard,
      fingerprints,
    }
  }
}

const RULES = ['seniority', 'prefersReady'] as const

/** `nodes`: the speakers that have come, gone or changed. `rules`: the election has other rules, or a view is missing. */
export type RingChange = Readonly<{ nodes: ReadonlySet<string>; rules: boolean }>

/** What differs between two views. */
export function changedSince(before: RingView | null, now: RingView | null): RingChange {
  if (!before || !now) return { nodes: new Set(), rules: before !== now }
  const nodes = before.speakers.difference(now.speakers)
  now.fingerprints.forEach((text, name) => void (text === before.fingerprints.get(name) || nodes.add(name)))
  const rulesOf = ({ hasLegacySpeaker, seniority, treatsTerminatingAsReady }: RingView) =>
    [hasLegacySpeaker, !seniority, treatsTerminatingAsReady].join()
  return { nodes, rules: rulesOf(before) !== rulesOf(now) || before.linkOutage !== now.linkOutage }
}

function lackingOnly(lacking: ReadonlySet<string>): Pick<ReadonlySet<string>, 'has'> {
  return { has: (name) => !lacking.has(name) }
}

function fingerprintOf({ lacking, unplugged, unusable, networks, mute, drained, seniority }: Metadata): string {
  const prefixes = networks.map(({ first, prefixBits }) => `${first}/${prefixBits}`)
  const lists = [lacking, unplugged, prefixes].map((some) => [...some].toSorted())
  return JSON.stringify([lists, unusable, mute, drained, seniority])
}
