// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the nodes for an address that several Services, the sharers, have in common
 * (docs/concepts/election.md#shared-addresses). A node attracts the traffic of all ports, so all sharers use the same
 * nodes. If one sharer is dual-stack, the election covers both of its addresses.
 *
 * 1. The election starts with the nodes that are eligible for the oldest sharer. It keeps those that rank best by the
 *    preferences 1 to 7 of that page, which include the sharer's health check. Each newer sharer narrows these nodes
 *    down in the same way. A sharer without endpoints or without an advertisement takes no part. If it has Pods, it is
 *    reachable through the node that announces the others.
 * 2. A sharer for which none of the remaining nodes is eligible is left out.
 * 3. The weights of all sharers' preferredNodeSelectors add up. Sharers with the same advertisements count once.
 * 4. The hash uses the first address of the oldest sharer.
 *
 * BGP applies steps 1 and 2 only if the sharers are Local and have Pods on different nodes, have different traffic
 * policies, or use allow-different-backends.
 *
 * While a member elects for each Service, health checks count only if all sharers have the same check. Sharers with
 * allow-different-backends still keep their common nodes.
 */
import type { ConfigModel } from '../model/config/config-model.ts'
import { formatList, getNames } from '../model/message-format.ts'
import { isAnnouncedWithoutEndpoints } from '../model/service/compatibility.ts'
import { allowsDifferentBackends } from '../model/service/service-annotations.ts'
import type { ServiceWithEndpoints, SpeakerCachedService } from '../model/service/service-types.ts'
import { findServiceAdvertisements, resolveAssignedAddresses } from './eligibility.ts'
import { type ClusterState, electsPerService } from './planner-input.ts'
import { buildSkippedPlan, formatService, type SkippedPlan } from './skip-reason.ts'

type Sharers = readonly ServiceWithEndpoints[]

/** A sharer that stands for all equal ones, with its addresses in canonical form. */
type Representative = ServiceWithEndpoints & Readonly<{ ips: readonly string[] }>

/**
 * Returns a function that gives a node's penalty for one sharer, or null if the node is not eligible for it. Infinity
 * stands for an eligible node that gets no traffic at present.
 */
export type SharerRanker = (sharer: ServiceWithEndpoints, clusterState: ClusterState) => (node: string) => number | null

/** The only nodes that may announce an address, and the sharers that they announce, oldest first. */
export type SharedNodes = Readonly<{ nodes: ReadonlySet<string>; members: Sharers }>

/**
 * The result for one sharer. It is a member if one of the shared nodes can announce it. It is left out if only other
 * nodes could.
 */
type Selection = Readonly<{ shared: SharedNodes; isMember: boolean; isLeftOut: boolean }>

/** Selects the shared nodes for one protocol. It caches them, because every sharer and every node asks for them. */
export class SharedNodeSelector {
  readonly #rank: SharerRanker
  readonly #getSelections = memoize(this.#narrow.bind(this))

  constructor(rank: SharerRanker) {
    this.#rank = rank
  }

  /**
   * Returns the nodes for a Service, and the plan to use if it is left out. Returns null if the other Services make no
   * difference to it.
   */
  select(
    service: SpeakerCachedService,
    clusterState: ClusterState,
  ): (Selection & Readonly<{ skipped: SkippedPlan | null }>) | null {
    const group = findDifferingSharers(service, clusterState)
    if (!group) return null

    const { distinct, representatives } = group
    const representative = representatives.get(service.key)
    const selection = representative && this.#getSelections(distinct, clusterState).get(representative)
    if (!selection) return null

    return { ...selection, skipped: selection.isLeftOut ? buildLeftOutPlan(service, selection.shared.nodes) : null }
  }

  /**
   * Narrows the live nodes down for one sharer after another, oldest first. Each step keeps the nodes that have the
   * lowest penalty for that sharer. A dual-stack sharer ties its two addresses to the same nodes. A sharer that can use
   * none of the remaining nodes changes nothing.
   *
   * Keeping all eligible nodes would not be enough. A newer sharer could then move an older one to a node where the
   * older sharer's Pod is terminating, or to a node that clients cannot reach.
   */
  #narrow(sharers: readonly Representative[], clusterState: ClusterState): ReadonlyMap<Representative, Selection> {
    const { speakers } = clusterState
    const ranked = sharers.map((sharer) => ({
      sharer,
      getPenalty: this.#rank(sharer, clusterState),
      // Speakers that elect per Service treat all addresses of a group as one.
      addresses: electsPerService(clusterState) ? [''] : sharer.ips,
    }))

    // Addresses that are tied together have the same Set of nodes.
    const nodesByAddress = new Map<string, ReadonlySet<string>>()
    const findNodes = (addresses: readonly string[]) => {
      const [first = speakers, ...others] = new Set(addresses.flatMap((address) => nodesByAddress.get(address) ?? []))
      return others.reduce((common, nodes) => common.intersection(nodes), first)
    }

    for (const { getPenalty, addresses } of ranked) {
      const remaining = [...findNodes(addresses)]
      const penalties = remaining.map((node) => getPenalty(node) ?? Infinity)
      const lowest = Math.min(...penalties)
      if (lowest === Infinity) continue

      const best = new Set(remaining.filter((_, index) => penalties[index] === lowest))
      const replaced = new Set(addresses.map((address) => nodesByAddress.get(address)))
      const tied = nodesByAddress.keys().filter((address) => replaced.has(nodesByAddress.get(address)))
      for (const address of [...addresses, ...tied]) nodesByAddress.set(address, best)
    }

    const sharedByNodes = new Map<ReadonlySet<string>, { nodes: ReadonlySet<string>; members: Representative[] }>()
    const selections = new Map<Representative, Selection>()
    for (const { sharer, getPenalty, addresses } of ranked) {
      const nodes = findNodes(addresses)
      const shared = sharedByNodes.getOrInsertComputed(nodes, () => ({ nodes, members: [] }))

      const isEligible = (node: string) => getPenalty(node) !== null
      const isMember = nodes.values().some(isEligible)
      if (isMember) shared.members.push(sharer)
      selections.set(sharer, { shared, isMember, isLeftOut: !isMember && speakers.values().some(isEligible) })
    }
    return selections
  }
}

/** Returns the Services that are planned together with this one, oldest first, or undefined if there is no other. */
export function listSharers({ key }: SpeakerCachedService, clusterState: ClusterState): Sharers | undefined {
  return clusterState.sharers?.get(key, electsPerService(clusterState))
}

/**
 * Returns the distinct sharers on the address of a Service, or null if its own plan is all that counts. Equal sharers
 * arrive at the same result on their own, which is much cheaper in a large cluster.
 */
export function findDifferingSharers(service: SpeakerCachedService, clusterState: ClusterState) {
  const sharers = listSharers(service, clusterState)
  if (!sharers) return null

  const group = findDistinctSharers(sharers, clusterState.model)
  return group.distinct.length > 1 || electsPerService(clusterState) ? group : null
}

/** Reports whether the Services on the address of a Service declare or have different backends. */
export function hasDifferentBackends(service: SpeakerCachedService, clusterState: ClusterState): boolean {
  const sharers = listSharers(service, clusterState)
  return sharers !== undefined && findDistinctSharers(sharers, clusterState.model).haveDifferentBackends
}

/**
 * Reduces a group to the sharers that differ in what the planner reads, because an address may have thousands of equal
 * ones. `representatives` maps each Service key to the oldest equal sharer. It omits the sharers that have no endpoint
 * or no advertisement, so they affect nothing.
 */
const findDistinctSharers = memoize((sharers: Sharers, model: ConfigModel) => {
  const oldestByNeeds = new Map<string, Representative>()
  const representatives = new Map<string, Representative>()
  const allBackends = new Set<string>()

  for (const sharer of sharers) {
    const { service } = sharer
    const assigned = resolveAssignedAddresses(service, model)
    const backends = describeBackends(sharer)
    if (!assigned.ok || backends === '') continue

    const { l2, bgp } = findServiceAdvertisements(service, assigned.pool.name, { model })
    if (l2.length + bgp.length === 0) continue

    const ips = [...assigned.ips.keys()]
    const needs = JSON.stringify([ips, service.annotations, backends, getNames(l2), getNames(bgp)])
    const oldest = oldestByNeeds.getOrInsertComputed(needs, () => ({ ...sharer, ips }))
    representatives.set(service.key, oldest)
    allBackends.add(backends)
  }

  const distinct = [...oldestByNeeds.values()]
  const haveDifferentBackends = allBackends.size > 1 || distinct.some(({ service }) => allowsDifferentBackends(service))
  return { distinct, representatives, haveDifferentBackends }
})

/** Returns a text that identifies the nodes that can serve a Service, or '' if there is none. */
function describeBackends({ service, endpoints }: ServiceWithEndpoints): string {
  const serving = endpoints.filter(({ canServe }) => canServe)
  if (service.externalTrafficPolicy === 'Cluster') {
    return serving.length > 0 || isAnnouncedWithoutEndpoints(service) ? 'all' : ''
  }

  const nodes = serving.map(({ nodeName, isTerminating = false }) => `${nodeName} ${isTerminating}`)
  return [...new Set(nodes)].toSorted().join()
}

/** Caches a function's results by the identity of its two arguments, for as long as they exist. */
export function memoize<A extends object, B extends object, R>(compute: (a: A, b: B) => R): (a: A, b: B) => R {
  const cache = new WeakMap<A, WeakMap<B, R>>()

  return (a, b) => {
    const results = cache.get(a) ?? new WeakMap<B, R>()
    const result = results.get(b) ?? compute(a, b)
    cache.set(a, results.set(b, result))
    return result
  }
}

/** The message names no other sharer, because that may belong to another tenant. */
function buildLeftOutPlan(service: SpeakerCachedService, nodes: ReadonlySet<string>): SkippedPlan {
  const limit =
    nodes.size === 0
      ? 'Its two addresses are announced by different nodes.'
      : `Those Services are limited to ${formatList([...nodes].toSorted())}, where this Service cannot be announced.`
  return buildSkippedPlan(
    'sharedIPOnOtherNodes',
    `${formatService(service)} is not announced, because it shares its address with Services that need other nodes. ` +
      `${limit} Use Pod affinity and the same advertisements, so that all these Services can use the same nodes.`,
  )
}

/** Describes a group of sharers, for `explain` and `simulate`. */
export function describeSharers(sharers: Sharers): string {
  return `shared by ${formatList(sharers.map(({ service }) => service.key))} (oldest first), which decide together where it is announced`
}
