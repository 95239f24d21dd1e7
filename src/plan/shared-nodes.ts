// SPDX-License-Identifier: Apache-2.0
/**
 * Selects the nodes for an address whose Services, the sharers, may have different Pods or traffic policies
 * (docs/concepts/election.md#shared-addresses). A node attracts the traffic of all ports, so all sharers use the same
 * nodes.
 */
import { formatList } from '../model/message-format.ts'
import type { ServiceWithEndpoints, SpeakerCachedService } from '../model/service/service-types.ts'
import type { ClusterState } from './planner-input.ts'
import { buildSkippedPlan, formatService, type SkippedPlan } from './skip-reason.ts'

/** Follows the name of a node that is not among the shared nodes. */
export const NOT_SHARED_PHRASE = 'is not among the nodes chosen for the Services that share the address'

/**
 * Returns a function that gives a node's penalty for one sharer, or null if the node is not eligible for it. Infinity
 * stands for an eligible node that gets no traffic at present.
 */
export type SharerRanker = (sharer: ServiceWithEndpoints, clusterState: ClusterState) => (node: string) => number | null

type Selection = Readonly<{ nodes: ReadonlySet<string>; leftOut: ReadonlySet<string> }>

/** Selects the shared nodes for one protocol. It caches them, because every sharer and every node asks for them. */
export class SharedNodeSelector {
  readonly #rank: SharerRanker
  readonly #cache = new WeakMap<readonly ServiceWithEndpoints[], WeakMap<ClusterState, Selection>>()

  constructor(rank: SharerRanker) {
    this.#rank = rank
  }

  /**
   * Returns the only nodes that may announce a Service, or null if no other Service shares its address. `ip` is the
   * first address of the oldest sharer, which all sharers hash in their election. `skipped` is set if none of these
   * nodes can announce this Service, although another node could.
   */
  select(
    service: SpeakerCachedService,
    clusterState: ClusterState,
  ): Readonly<{ nodes: ReadonlySet<string>; ip: string; skipped: SkippedPlan | null }> | null {
    const sharers = clusterState.sharers?.get(service.key)
    if (!sharers) return null

    const byState = this.#cache.get(sharers) ?? new WeakMap()
    const selection = byState.get(clusterState) ?? this.#narrow(sharers, clusterState)
    byState.set(clusterState, selection)
    this.#cache.set(sharers, byState)

    const { nodes, leftOut } = selection
    const skipped = leftOut.has(service.key) ? buildLeftOutPlan(service, nodes) : null
    return { nodes, ip: sharers[0]?.service.ingress[0]?.ip ?? '', skipped }
  }

  /**
   * Narrows the live nodes down for one sharer after another, oldest first. Each step keeps the nodes that have the
   * lowest penalty for that sharer.
   *
   * Keeping all eligible nodes would not be enough. A newer sharer could then move an older one to a node where the
   * older sharer's Pod is terminating, or to a node that clients cannot reach.
   */
  #narrow(sharers: readonly ServiceWithEndpoints[], clusterState: ClusterState): Selection {
    const live = [...clusterState.speakers]
    const ranked = sharers.map((sharer) => ({ key: sharer.service.key, getPenalty: this.#rank(sharer, clusterState) }))

    let nodes = live
    for (const { getPenalty } of ranked) {
      const penalties = nodes.map((node) => getPenalty(node) ?? Infinity)
      const lowest = Math.min(...penalties)
      nodes = nodes.filter((_, index) => penalties[index] === lowest)
    }

    // A sharer is left out if some node could announce it, but none of the selected nodes can.
    const leftOut = ranked.filter(({ getPenalty }) => {
      const isEligible = (node: string) => getPenalty(node) !== null
      return !nodes.some(isEligible) && live.some(isEligible)
    })
    return { nodes: new Set(nodes), leftOut: new Set(leftOut.map(({ key }) => key)) }
  }
}

/** The message names no other sharer, because that may belong to another tenant. */
function buildLeftOutPlan(service: SpeakerCachedService, nodes: ReadonlySet<string>): SkippedPlan {
  return buildSkippedPlan(
    'sharedIPOnOtherNodes',
    `${formatService(service)} is not announced, because it shares its address with Services that need other nodes. ` +
      `Those Services are limited to ${formatList([...nodes].toSorted())}, where this Service cannot be announced. ` +
      'Use Pod affinity to run the Pods of all these Services on the same nodes.',
  )
}

/** Describes the restriction on a group of sharers, for `explain` and `simulate`. */
export function describeSharers(sharers: readonly ServiceWithEndpoints[]): string {
  return `shared by ${formatList(sharers.map(({ service }) => service.key))} (oldest first), so the same nodes must announce them all`
}
