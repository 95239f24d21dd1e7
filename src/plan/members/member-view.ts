// SPDX-License-Identifier: Apache-2.0
/**
 * Builds the planner's view of the memberlist: which nodes may announce, which interfaces each is missing, and whose
 * health checks fail.
 */

import { NodeSubnetIndex } from '../node-subnet-index.ts'
import type { ClusterState } from '../planner-input.ts'
import type { HealthCheckAggregator } from './health-check-aggregator.ts'
import type { SpeakerMetadata } from './node-meta.ts'

/**
 * A live memberlist member. `metadata` is null for another implementation, such as MetalLB's speaker, which is assumed
 * to have no restrictions. `isStarting` marks the local node while its peers do not yet include it in elections.
 */
export type LiveMember = Readonly<{ name: string; metadata: SpeakerMetadata | null; isStarting?: boolean }>

/** The part of the planner's cluster state that is derived from the memberlist. */
export type MembershipView = Required<
  Pick<ClusterState, 'speakers' | 'interfaces' | 'noCarrier' | 'networks' | 'hasLegacySpeaker'>
> &
  Readonly<{
    unusable?: NonNullable<ClusterState['unusable']>
    treatsTerminatingAsReady?: boolean
    hasPerServiceSpeaker?: boolean
    lastResort?: NonNullable<ClusterState['lastResort']>
    l2Disabled: NonNullable<ClusterState['l2Disabled']>
    drained: NonNullable<ClusterState['drained']>
    legacySpeakers: NonNullable<ClusterState['legacySpeakers']>
    noBgpSession: NonNullable<ClusterState['noBgpSession']>
    liveBgpSessions?: NonNullable<ClusterState['liveBgpSessions']>
    failback: ClusterState['failback']
    bootDelays?: ClusterState['bootDelays']
    /**
     * Looks up the current failing members of any health check, because a Service may request a check that is new to
     * this node.
     */
    failingHealthChecks: NonNullable<ClusterState['failingHealthChecks']>
    /**
     * A fingerprint per speaker, which changes when any of the speaker's fields above changes. There are two
     * exceptions: health check results and `liveBgpSessions` are never included, and `noBgpSession` only while a node
     * is drained. The health check aggregator and the dependency index report the Services that these affect.
     */
    fingerprints: ReadonlyMap<string, string>
  }>

/** Keeps the metadata of the live members, including this node, and derives the planner's view from it. */
export class LiveMemberMetadataIndex {
  readonly #members = new Map<string, LiveMember & Readonly<{ fingerprint: string }>>()
  readonly #networks = new NodeSubnetIndex(new Map())

  /** Adds a member or updates its metadata. */
  set(member: LiveMember): void {
    const { name, metadata } = member
    this.delete(name)

    this.#members.set(name, { ...member, fingerprint: metadata ? computeFingerprint(metadata) : '' })
    if (metadata?.announces) this.#networks.set(name, metadata.networks)
  }

  /** Removes a member that is dead or has left. */
  delete(name: string): void {
    this.#members.delete(name)
    this.#networks.delete(name)
  }

  /**
   * Returns a snapshot of the members that later updates do not modify. It also passes the members' health check
   * results to `healthResults`.
   */
  buildView(healthResults: HealthCheckAggregator): MembershipView {
    const all = [...this.#members.values()]
    // A starting peer is left out of the view. This node is included while it starts, and passes `isStarting` instead.
    const announcing = all.filter(({ metadata }) => metadata?.announces !== false)

    const collect = <T>(read: (metadata: SpeakerMetadata) => T | false | undefined) => {
      const values = new Map<string, T>()
      for (const { name, metadata } of announcing) {
        const value = metadata && read(metadata)
        if (value) values.set(name, value)
      }
      return values
    }
    const listWith = (flag: keyof SpeakerMetadata) => new Set(collect((metadata) => metadata[flag]).keys())

    // All speakers must elect the same node, so a feature of the election applies only while every member has it.
    // Starting speakers count too, because they reply to ARP/NDP before they publish that they announce.
    const doAllHave = (feature: keyof SpeakerMetadata) => all.every(({ metadata }) => metadata?.[feature])

    const drained = listWith('drained')
    const noBgpSession = listWith('noBgpSession')
    const legacySpeakers = new Set(all.flatMap(({ name, metadata }) => (metadata ? [] : name)))
    const fingerprints = new Map(announcing.map(({ name, fingerprint }) => [name, fingerprint]))

    const startingMember = announcing.find(({ isStarting }) => isStarting)?.name ?? null
    const resultsByMember = collect(({ healthChecks }) => healthChecks.size > 0 && healthChecks)
    healthResults.update(resultsByMember, startingMember)

    // A changed fingerprint can replan every Service, and BGP sessions may flap. BGP session state is therefore part of
    // the fingerprints only while a node is drained. At other times, the dependency index reports the Services
    // that a session change affects.
    if (drained.size > 0) {
      for (const name of noBgpSession) fingerprints.set(name, `${fingerprints.get(name)} noBgpSession`)
    }

    return {
      speakers: new Set([...fingerprints.keys()].toSorted()),
      interfaces: collect(({ missingInterfaces }) => missingInterfaces.size > 0 && createFilter(missingInterfaces)),
      noCarrier: collect(({ noCarrierInterfaces }) => noCarrierInterfaces.size > 0 && noCarrierInterfaces),
      unusable: collect(({ unusable }) => unusable),
      lastResort: collect(({ lastResort, forwarding }) =>
        lastResort && forwarding?.isAgentMissing ? { ...lastResort, isAgentMissing: true } : lastResort,
      ),
      networks: this.#networks.copy(),
      l2Disabled: listWith('l2Disabled'),
      legacySpeakers,
      hasLegacySpeaker: legacySpeakers.size > 0,
      failback: doAllHave('failback') ? collect(({ failback }) => failback) : undefined,
      treatsTerminatingAsReady: !doAllHave('prefersReady'),
      hasPerServiceSpeaker: !doAllHave('electsPerAddress'),
      failingHealthChecks: healthResults,
      bootDelays: rankByTime(collect(({ bootDelayEndMs }) => bootDelayEndMs)),
      drained,
      noBgpSession,
      liveBgpSessions: collect(({ liveBgpSessions }) => liveBgpSessions),
      fingerprints,
    }
  }
}

/**
 * The difference between two membership views. `nodes` holds the speakers that joined, left or changed. `rulesChanged`
 * is true if the election rules differ or one view is missing.
 */
export type MembershipChange = Readonly<{ nodes: ReadonlySet<string>; rulesChanged: boolean }>

/** Compares two membership views, and returns the speakers that changed and whether the election rules changed. */
export function diffMembershipViews(before: MembershipView | null, now: MembershipView | null): MembershipChange {
  if (!before || !now) return { nodes: new Set(), rulesChanged: before !== now }

  const nodes = before.speakers.difference(now.speakers)
  for (const [name, fingerprint] of now.fingerprints) {
    if (fingerprint !== before.fingerprints.get(name)) nodes.add(name)
  }

  const rulesChanged =
    before.hasLegacySpeaker !== now.hasLegacySpeaker ||
    before.hasPerServiceSpeaker !== now.hasPerServiceSpeaker ||
    Boolean(before.failback) !== Boolean(now.failback) ||
    before.treatsTerminatingAsReady !== now.treatsTerminatingAsReady
  return { nodes, rulesChanged }
}

/** Returns for each node the number of nodes that have an earlier time. */
function rankByTime(timesMs: ReadonlyMap<string, number>): ReadonlyMap<string, number> {
  const sorted = [...timesMs.values()].toSorted((a, b) => a - b)
  return new Map(timesMs.entries().map(([node, timeMs]) => [node, sorted.indexOf(timeMs)]))
}

function createFilter(missingInterfaces: ReadonlySet<string>): Pick<ReadonlySet<string>, 'has'> {
  return { has: (name) => !missingInterfaces.has(name) }
}

/**
 * Serializes the metadata that affects elections, so that a change can be detected by comparing two strings. The lists
 * are sorted, because their order has no effect.
 */
function computeFingerprint({
  missingInterfaces,
  noCarrierInterfaces,
  unusable,
  networks,
  l2Disabled,
  drained,
  failback,
  lastResort,
  forwarding,
  bootDelayEndMs,
}: SpeakerMetadata): string {
  const prefixes = networks.map(({ first, prefixBits }) => `${first}/${prefixBits}`)
  const { lostGateways = [], flappingPools = [], ...lastResortFlags } = lastResort ?? {}
  const lists = [missingInterfaces, noCarrierInterfaces, prefixes, lostGateways, flappingPools]
  const sortedLists = lists.map((list) => [...list].toSorted())

  const isAgentMissing = forwarding?.isAgentMissing
  return JSON.stringify([
    sortedLists,
    unusable,
    l2Disabled,
    drained,
    failback,
    lastResortFlags,
    isAgentMissing,
    bootDelayEndMs,
  ])
}
