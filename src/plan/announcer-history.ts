// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the nodes that announced an address for other Pods than the present ones. After `kubectl metallb move`, or a
 * change of the selector or the traffic policy, those Pods still run, and their nodes still hold connections.
 */
import type { AnnouncedService } from '../model/service.ts'

export type AnnouncerHistory = Readonly<{
  /** The Service and traffic policy that `current` belongs to. */
  source: string
  /** The nodes that may announce the address, as far as they fit; the likeliest first. */
  current: readonly string[]
  /** The nodes that could announce it before and cannot now, the latest first. */
  former: readonly string[]
}>

/** A packet visits four nodes at most, so more names would never be used. */
const MAX_NODES = 4

/**
 * Returns the history after a plan in which `nodes` may announce the address for `service`. A rolling update, which replaces
 * the nodes one by one, adds no former node: a Pod that has gone leaves no connections.
 */
export function updateAnnouncerHistory(
  before: AnnouncerHistory | undefined,
  service: Pick<AnnouncedService, 'key' | 'externalTrafficPolicy'>,
  nodes: readonly string[],
): AnnouncerHistory | undefined {
  // The EndpointSlices of a deleted Service may disappear before the Service does.
  if (nodes.length === 0) return before
  const source = `${service.key} ${service.externalTrafficPolicy}`
  const isGone = (name: string) => !nodes.includes(name)
  const isReplaced = before !== undefined && (before.source !== source || before.current.every(isGone))
  const former = new Set([...(isReplaced ? before.current : []), ...(before?.former ?? [])])
  return { source, current: nodes.slice(0, MAX_NODES), former: [...former].filter(isGone).slice(0, MAX_NODES) }
}
