// SPDX-License-Identifier: Apache-2.0
/** Decides which Pods count as dead during and after the outage of their node, so that their open flows can end. */
import { setEvictingOldest } from '../../lib/bounded-map.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { type Ip, parseIp } from '../../net/ip.ts'
import { listAddresses, type ServiceWithPods } from './plan.ts'

/**
 * The phase of a node's latest outage.
 *
 * - `silent`: the node's kernel does not answer, but this may be a short network gap.
 * - `lost`: the silence has outlasted such a gap, and the node's speaker is not back.
 * - `recovering`: the gap has ended, but clients may not have retransmitted yet what it has lost.
 * - `over`: the node is back, but Pods may have died with it.
 */
export type OutagePhase = 'silent' | 'lost' | 'recovering' | 'over'

/**
 * What the nftables agent does for a Pod, in the order of `enum dead_pod_type` in its records.h. Each verdict includes
 * those before it.
 *
 * - `suspect`: it times the data that the Pod leaves unanswered on each TCP connection.
 * - `dead`: it resets a connection when that time has run out.
 * - `replaceable`: it moves the Pod's UDP flows on request, unless the Pod still sends replies. kube-proxy must have
 *   another Pod to choose.
 */
export const POD_VERDICTS = ['suspect', 'dead', 'replaceable'] as const

/** The verdict about a Pod, for the flows that reach it through a load balancer address. */
export type PodWithVerdict = Readonly<{ ip: Ip; pod: Ip; verdict: (typeof POD_VERDICTS)[number] }>

/** The Pods of a Service that were on a node during its outage. It maps the address of each to the node's name. */
export type AffectedPods = ReadonlyMap<string, string>

/** A tenant can list any number of addresses for a node. */
const MAX_AFFECTED_PODS = 4096

/** Returns whether a node in this phase cannot be reached. */
export function isUnreachable(phase: OutagePhase | undefined): boolean {
  return phase === 'silent' || phase === 'lost'
}

/**
 * Returns the Pods of a Service that are on unreachable nodes, and the `earlier` ones whose node still has a phase. A
 * Pod must be remembered after it has left its Service, because an idle client may send much later.
 */
export function findAffectedPods(
  { endpoints, listPodAddresses }: ServiceWithPods,
  phases: ReadonlyMap<string, OutagePhase>,
  earlier: AffectedPods = new Map(),
): AffectedPods {
  const affected = new Map(earlier.entries().filter(([, node]) => phases.has(node)))

  let podAddresses: readonly string[] | undefined
  for (const [index, { nodeName }] of endpoints.entries()) {
    if (nodeName === null || !isUnreachable(phases.get(nodeName))) continue

    podAddresses ??= listPodAddresses?.() ?? []
    setEvictingOldest(affected, { key: podAddresses[index] ?? '', value: nodeName, maxSize: MAX_AFFECTED_PODS })
  }
  return affected
}

/** Returns the verdicts about the `affected` Pods of a Service. A Pod that serves on a reachable node gets none. */
export function planDeadPods(
  { service, endpoints, listPodAddresses }: ServiceWithPods,
  model: ConfigModel,
  phases: ReadonlyMap<string, OutagePhase>,
  affected: AffectedPods,
): readonly PodWithVerdict[] {
  if (affected.size === 0) return []

  const isHealthy = endpoints.map(({ canServe, nodeName }) => canServe && !isUnreachable(phases.get(nodeName ?? '')))
  const healthyPods = new Set(listPodAddresses?.().filter((_, index) => isHealthy[index]))
  const healthyFamilies = new Set(healthyPods.values().map((address) => parseIp(address)?.family))
  const ips = listAddresses(service, model)

  return [...affected].flatMap(([address, node]) => {
    // The agent would reject the whole list for an unspecified address.
    const pod = parseIp(address)
    const phase = phases.get(node)
    if (!pod || pod.bits === 0n || healthyPods.has(address) || phase === 'recovering') return []

    // With session affinity, kube-proxy would choose the same Pod again.
    const isReplaceable = phase === 'lost' && healthyFamilies.has(pod.family) && !service.hasAffinity
    const finalVerdict = isReplaceable ? 'replaceable' : 'dead'
    const verdict = phase === 'silent' ? 'suspect' : finalVerdict
    return ips.filter(({ family }) => family === pod.family).map((ip) => ({ ip, pod, verdict }) as const)
  })
}
