// SPDX-License-Identifier: Apache-2.0
/**
 * Finds out from which node, and why, a node has taken over a Layer 2 address, and why a node withdraws BGP routes.
 * The planner says why any node loses an election, so a successor learns the cause by planning for its predecessor.
 */
import type { ServiceWithEndpoints } from '../model/service/service-types.ts'
import type { BgpPlan } from './bgp.ts'
import type { NodeReason } from './eligibility.ts'
import { planL2, planL2ForAllNodes, type RankReason } from './l2.ts'
import type { ClusterState } from './planner-input.ts'
import { RANKING_CODES } from './ranking.ts'
import type { SkipReason } from './skip-reason.ts'

/** Every rule of the ranking is a cause. docs/reference/events.md describes them all. */
export const MOVE_CAUSES = [
  'speakerDied',
  'speakerStopped',
  'failback',
  'notSelected',
  'sharedAddress',
  'noEndpoints',
  'serviceDeleted',
  'configurationChanged',
  ...RANKING_CODES,
] as const
export type MoveCause = (typeof MOVE_CAUSES)[number]

/** What a node knew about an address while it did not announce it. */
export type LostElection = Readonly<{
  /** The node that outranked it. Unless `isOwner` is set, a third node may have won. */
  outrankedBy?: string | undefined
  isOwner?: boolean
  /** Whether no node has announced the address since that election. */
  wasUnannounced?: boolean
  /** Why the node lost, unless only the hash decided. */
  code?: RankReason['code'] | undefined
}>

/** The plan with which `node` began to announce a Service. */
export type Takeover = Readonly<{
  node: string
  cached: ServiceWithEndpoints
  clusterState: ClusterState
  previousState: ClusterState
  /** Absent if the node was no member, and so took part in no election. */
  lost?: LostElection | undefined
}>

/** Returns the node that announced the Service before a takeover, or undefined if there was none. */
export function findPreviousOwner({ node, cached, clusterState, previousState, lost }: Takeover): string | undefined {
  if (lost?.isOwner) return lost.outrankedBy

  const elect = (state: ClusterState) => planL2ForAllNodes(cached.service, cached.endpoints, state).announcer?.node
  const owner = lost ? elect(previousState) : node
  if (owner !== node) return owner

  // The previous state holds neither the old endpoints nor the old health checks. Repeating the election can
  // therefore name this node. If it had lost only by the hash, the node that outranked it was the owner. Otherwise this
  // node has returned, and the runner-up was the owner.
  if (lost && !lost.code) return lost.outrankedBy
  return elect({ ...clusterState, speakers: clusterState.speakers.difference(new Set([node])) })
}

/** Returns why a node has taken a Service over from the live speaker `from`. The phrase is a whole clause. */
export function explainTakeover({ node, cached, clusterState, lost }: Takeover, from: string): NodeReason<MoveCause> {
  const failback = { code: 'failback', phrase: `${node} can announce it and ranks higher` } as const
  if (!lost) return failback

  const plan = planL2(cached.service, cached.endpoints, { clusterState, node: from })
  const { code, phrase } = (!plan.announce && plan.rankReason) || {}

  // A control-plane node always ranks last, so its rank is not what has changed if this node has returned.
  const hasStoodIn = code === 'controlPlane' && lost.code !== undefined
  if (code && code !== 'noSpeaker' && !hasStoodIn) return { code, phrase: `${from} ${phrase}` }

  if (!plan.announce && plan.reason === 'noMatchingAdvertisement') {
    return { code: 'notSelected', phrase: `no L2Advertisement selects ${from}` }
  }
  if (lost.code === 'podMoved') return { code: 'podMoved', phrase: `${node} has a ready endpoint and ranks higher` }
  if (lost.code && lost.code !== 'notSelected') return failback
  return { code: 'configurationChanged', phrase: `the configuration now prefers ${node}` }
}

/** Returns why the speaker of a node is no longer in the memberlist. */
export function explainDeparture(node: string, isDead = false): NodeReason<MoveCause> {
  if (isDead) return { code: 'speakerDied', phrase: `${node} stopped responding` }
  return { code: 'speakerStopped', phrase: `the speaker on ${node} was stopped` }
}

const CAUSE_BY_SKIP_REASON: Partial<Record<SkipReason, MoveCause>> = {
  noLocalEndpoints: 'podMoved',
  noEndpoints: 'noEndpoints',
  nodeNetworkUnavailable: 'nodeNotReady',
  nodeLabeledExcludeBalancers: 'notSelected',
  noMatchingAdvertisement: 'notSelected',
  notOwner: 'notSelected',
  sharedIPOnOtherNodes: 'sharedAddress',
  serviceDeleted: 'serviceDeleted',
}

/** Returns why a node withdraws BGP routes, given the reasons in its new plan. */
export function findWithdrawalCause({
  rankReason,
  reason,
}: Pick<BgpPlan, 'rankReason'> & Readonly<{ reason?: SkipReason }>): MoveCause {
  if (rankReason && rankReason.code !== 'noSpeaker') return rankReason.code
  return (reason && CAUSE_BY_SKIP_REASON[reason]) ?? 'configurationChanged'
}
