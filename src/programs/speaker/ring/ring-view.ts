// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the planner's view of the memberlist: which nodes may announce, which interfaces each is missing, and whose
 * health checks fail.
 */
import { NodeNetworks } from '../../../plan/networks.ts'
import type { Seniority, World } from '../../../plan/world.ts'
import type { GateTally } from './gate-tally.ts'
import type { Metadata } from './ring-metadata.ts'

/**
 * A live memberlist member. `metadata` is null for another implementation, such as MetalLB's speaker, which is assumed
 * to have no restrictions. `isStarting` marks the local node while its peers do not yet include it in elections.
 */
export type RingMember = Readonly<{ name: string; metadata: Metadata | null; begins?: boolean }>

/** The part of the planner's cluster state that is derived from the memberlist. */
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
    /**
     * Looks up the current failing members of any health check, because a Service may request a check that is new to
     * this node.
     */
    failing: NonNullable<World['failing']>
    /**
     * A fingerprint per speaker that changes with all the fields above. It omits health check results, and omits BGP
     * session state while no node is drained; the health check aggregator reports the effects of those.
     */
    fingerprints: ReadonlyMap<string, string>
  }>

/**
 * Indexes the metadata of the live members, including this node. Updating one member does not iterate over the others.
 */
export class Roster {
  /** Metadata of the members that are announcing, by field. */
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
   * The members that do not have each election feature. All speakers must elect the same node, so a feature applies
   * only while every member has it. Starting speakers are included, because they reply to ARP/NDP before they publish
   * that they announce.
   */
  readonly #without = {
    seniority: new Set<string>(),
    prefersReady: new Set<string>(),
  }

  /** Adds a member or updates its metadata. */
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
    // A drained node has closed its BGP sessions deliberately, and reopens them if necessary.
    if (metadata.drained) told.drained.add(name)
    else if (metadata.unheard) told.unheard.add(name)
  }

  /** Removes a member that is dead or has left. */
  delete(name: string): void {
    for (const names of [...Object.values(this.#told), ...Object.values(this.#without)]) names.delete(name)
    this.#networks.delete(name)
  }

  /**
   * Returns a snapshot of the members that later updates do not modify. It also passes the members' health check
   * results to `healthResults`.
   */
  view(tally: GateTally): RingView {
    const told = this.#told
    const [drained, unheard, fingerprints] = [new Set(told.drained), new Set(told.unheard), new Map(told.fingerprints)]
    const [beginner = null] = told.beginners
    tally.update(told.gates, { beginner, unheard })
    // BGP sessions may flap. They affect all Services only while a node is drained; the health check aggregator covers
    // the other cases.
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

/**
 * The difference between two membership views. `nodes` holds the speakers that joined, left or changed. `rulesChanged`
 * is true if the election rules differ or one view is missing.
 */
export type RingChange = Readonly<{ nodes: ReadonlySet<string>; rules: boolean }>

/** Compares two membership views, and returns the speakers that changed and whether the election rules changed. */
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
