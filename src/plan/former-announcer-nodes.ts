// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the nodes that announced an address while it pointed to other Pods. After `kubectl metallb move`, or a change
 * of the selector or the traffic policy, those Pods still run, and their nodes still hold connections.
 */
import type { SpeakerCachedService } from '../model/service/service.ts'

export type CurrentAndFormerAnnouncerNodes = Readonly<{
  /** The Service and traffic policy that `current` belongs to. */
  source: string
  /** The nodes that may announce the address, most likely first, truncated to the size limit. */
  current: readonly string[]
  /** The nodes that could announce the address before but no longer can, most recent first. */
  former: readonly string[]
}>

/** Maximum number of nodes per list. A forwarded packet visits at most eight nodes, so more would never be used. */
const MAX_NODES = 8

/**
 * Returns the updated lists of the current and former announcing nodes of an address, given the `nodes` that may now
 * announce it for `service`.
 *
 * A node that drops out counts as former only if it may still hold connections. That is so if the address now points to
 * other Pods altogether, or if the node still `hasPods` and was merely excluded or deselected. A rolling update, which
 * replaces the nodes one at a time, adds no former node, because a deleted Pod leaves no connections.
 */
export function updateFormerAnnouncerNodes(
  before: CurrentAndFormerAnnouncerNodes | undefined,
  service: Pick<SpeakerCachedService, 'key' | 'externalTrafficPolicy'>,
  nodes: readonly string[],
  hasPods?: (name: string) => boolean,
): CurrentAndFormerAnnouncerNodes | undefined {
  // The EndpointSlices of a deleted Service may disappear before the Service does.
  if (nodes.length === 0) return before

  const source = `${service.key} ${service.externalTrafficPolicy}`
  const hasDroppedOut = (name: string) => !nodes.includes(name)
  const pointsToOtherPods = before !== undefined && (before.source !== source || before.current.every(hasDroppedOut))

  const withConnections = before?.current.filter((name) => pointsToOtherPods || hasPods?.(name)) ?? []
  const mostRecentFirst = new Set([...withConnections, ...(before?.former ?? [])])
  const former = [...mostRecentFirst].filter(hasDroppedOut)
  return { source, current: nodes.slice(0, MAX_NODES), former: former.slice(0, MAX_NODES) }
}
