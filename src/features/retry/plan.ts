// SPDX-License-Identifier: Apache-2.0
/** Plans the ports for which conntrack forgets an unanswered SYN, so that kube-proxy chooses another endpoint. */
import type { ConfigModel } from '../../model/config/config-model.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { type SpeakerCachedService, selectConnectionForwardingPorts } from '../../model/service/service.ts'
import type { Ip } from '../../net/ip.ts'
import { resolveAssignedAddresses } from '../../plan/eligibility.ts'

/** How long retry lasts after a death. With its default timers, Kubernetes removes the node's endpoints within a minute. */
export const RETRY_PERIOD_MS = 90_000

/** A TCP port of a load-balancer address, and the Unix time at which its retry ends. */
export type RetryPort = Readonly<{ ip: Ip; port: number; untilMs: number }>

/** `deaths` maps each dead node to the time of its death. All times are Unix times. */
export type RetryPlanInput = Readonly<{
  model: ConfigModel
  deaths: ReadonlyMap<string, number>
  nowMs: number
  /** Whether retry is on for the Service. It goes on when the dead Pod becomes not ready, which kube-proxy applies later. */
  isActive?: boolean
}>

/**
 * Returns the ports of a Service that has ready endpoints both on a node that has just died and on a live one. Where
 * kube-proxy cannot choose a live endpoint, retry would only turn the client's quick error into a timeout.
 */
export function planRetry(
  service: SpeakerCachedService,
  endpoints: readonly Endpoint[],
  { model, deaths, nowMs, isActive = false }: RetryPlanInput,
): readonly RetryPort[] {
  if (deaths.size === 0 || service.externalTrafficPolicy === 'Local' || service.hasAffinity) return []
  let untilMs = 0
  let hasLiveEndpoint = false
  for (const { nodeName, canServe, isTerminating } of endpoints) {
    if (nodeName === null) continue
    const isReady = canServe && !isTerminating
    const diedMs = deaths.get(nodeName)
    if (diedMs === undefined) hasLiveEndpoint ||= isReady
    else if (isReady || isActive) untilMs = Math.max(untilMs, diedMs + RETRY_PERIOD_MS)
  }
  if (!hasLiveEndpoint || untilMs <= nowMs) return []
  const assigned = resolveAssignedAddresses(service, model)
  const ips = 'ips' in assigned ? [...assigned.ips.values()] : []
  return selectConnectionForwardingPorts(service.ports).flatMap(({ port }) => ips.map((ip) => ({ ip, port, untilMs })))
}
