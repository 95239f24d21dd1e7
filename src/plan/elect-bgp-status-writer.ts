// SPDX-License-Identifier: Apache-2.0
/**
 * Elects the node that reports a Service's BGP status, in clusters where not every announcing node does. Each speaker
 * computes it independently by rendezvous hashing, so when that node leaves, only the Services that it reported get a
 * new reporter.
 */
import { hash } from 'node:crypto'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { SpeakerCachedService } from '../model/service/service.ts'
import { planBgp } from './bgp.ts'
import { findNodesThatMayPeerWith } from './last-routes.ts'
import { summarizeMetadata } from './members/known-metadata.ts'
import { sampleMatchingNodes } from './plan-node-dependencies.ts'
import { type ClusterState, deriveState, type PlanContext } from './planner-input.ts'

/**
 * Reports whether a node that announces a Service over BGP is also its status reporter, which is the announcing node
 * with the lowest SHA-256 of `<node>#<namespace>/<name>`.
 */
export function isBgpStatusReporter(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  context: PlanContext,
): boolean {
  const { clusterState, node, dependsOn } = context
  const nonDraining = ignoreDraining(clusterState)
  const hasLowerHash = createPrecedesPredicate(node, service.key)
  const isPrecedingAnnouncer = (other: string) =>
    hasLowerHash(other) &&
    getPeerCoverage(service, endpoints, { ...context, clusterState: nonDraining, node: other }) !== 'none'

  // One announcing node with a lower hash is enough to rule out the local node.
  const candidates = findCandidates(service, endpoints, clusterState)
  const [preceding] = sampleMatchingNodes(candidates, { seed: service.key, count: 1 }, isPrecedingAnnouncer)

  // If such an announcer was found, the answer can change only when that node changes. Otherwise a change of any node
  // with a lower hash can change the answer.
  dependsOn?.(preceding ?? hasLowerHash)
  return preceding === undefined
}

/** Returns the state by which other nodes are judged. `draining` applies only to the local node. */
function ignoreDraining(clusterState: ClusterState): ClusterState {
  return clusterState.draining ? deriveState(clusterState, 'not draining', () => ({ draining: false })) : clusterState
}

function createPrecedesPredicate(node: string, key: string): (other: string) => boolean {
  const hashNode = (name: string) => hash('sha256', `${name}#${key}`, 'hex')
  const localDigest = hashNode(node)
  return (other) => hashNode(other) < localDigest
}

/**
 * Returns another node that definitely sends the Service's BGP routes to a router, or null if none is known. Not
 * every speaker gossips which of its sessions are up. A node therefore qualifies only if it announces the Service to
 * all of its peers.
 */
export function findOtherBgpAnnouncer(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  { clusterState, node }: PlanContext,
): string | null {
  const { metadata } = clusterState
  if (!summarizeMetadata(metadata).hasBgpSession) return null

  const nonDraining = ignoreDraining(clusterState)
  for (const other of findCandidates(service, endpoints, clusterState)) {
    const { noBgpSession, isUpstream, drained } = metadata.get(other) ?? {}
    const isExcluded = other === node || noBgpSession || isUpstream || drained
    if (!isExcluded && getPeerCoverage(service, endpoints, { clusterState: nonDraining, node: other }) === 'all') {
      return other
    }
  }
  return null
}

/** Returns the live speakers that may announce the Service, without computing their plans. */
function findCandidates(
  { externalTrafficPolicy }: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  { speakers }: ClusterState,
): ReadonlySet<string> {
  if (externalTrafficPolicy === 'Cluster') return speakers
  return new Set(endpoints.flatMap(({ nodeName }) => nodeName ?? [])).intersection(speakers)
}

type PeerCoverage = 'none' | 'some' | 'all'

/** Returns whether a node announces the Service to none, some or all of the peers with which it can have a session. */
function getPeerCoverage(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  context: PlanContext,
): PeerCoverage {
  const { clusterState, node } = context
  const plan = planBgp(service, endpoints, context)
  // A node that keeps only some last routes leaves the reports to the better nodes.
  if (!plan.announce || plan.lastRoutes) return 'none'

  const names = new Set(plan.routes.map(({ peer }) => peer))
  const peers = clusterState.model.peers.filter((peer) => findNodesThatMayPeerWith(peer, clusterState.model).has(node))
  const announcedCount = peers.filter(({ name }) => names.has(name)).length
  if (announcedCount === 0) return 'none'
  return announcedCount === peers.length ? 'all' : 'some'
}
