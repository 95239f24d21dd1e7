// SPDX-License-Identifier: Apache-2.0
/** Reads the NetworkPolicies of the Services whose probes have failed, and applies them to the results. */

import * as v from 'valibot'
import type { StatusSources } from '../../../cluster-state/status-sources.ts'
import type { ClusterOverview, ObservedDataPathResult } from '../../../diagnostics/status-response.ts'
import { isDataPathFailure } from '../../../findings/data-path-result.ts'
import type { ServiceBackends, TargetPortProbe } from '../../../findings/service-backends.ts'
import { getTenantOfKey } from '../../../lib/tenant-fair-share.ts'
import { parseReportedNetworks } from '../../../model/node/node-network.ts'
import { ServiceSpecFields } from '../../../model/object-schemas.ts'
import { type Ip, parseIp } from '../../../net/ip.ts'
import { isIpInCidrPrefix, parseCidr } from '../../../net/prefix.ts'
import { evaluateNetworkPolicies, type PolicyVerdict } from '../policies.ts'
import { MAX_DATA_PATH_REPORT_AGE_MS } from '../report.ts'

export type PolicyEvaluation = Readonly<{
  /** Returns the verdict for a failed probe, or undefined if the policies of its namespace are unknown. */
  getVerdict(result: ObservedDataPathResult): PolicyVerdict | undefined
  /** The controller's checks of the Pods, without the refusals that prove nothing about a targetPort. */
  backends: ReadonlyMap<string, ServiceBackends>
}>

/** Bounds the requests for NetworkPolicies. The policies of further namespaces are unknown. */
const MAX_POLICY_NAMESPACES = 16

/** Evaluates the NetworkPolicies for the failures in `listed`, and for the Pods that have refused the controller. */
export async function evaluatePolicies(
  listed: readonly ObservedDataPathResult[],
  overview: ClusterOverview,
  sources: StatusSources,
): Promise<PolicyEvaluation> {
  const { view, cluster, nowMs } = sources
  const suspectServices = [
    ...listed.filter(mayBeFiltered).map(({ service }) => service),
    ...[...cluster.backends].flatMap(([service, { ports }]) => (ports.some(isRefused) ? service : [])),
  ]
  const namespaces = [...new Set(suspectServices.map(getTenantOfKey))].slice(0, MAX_POLICY_NAMESPACES)
  const policyLists = await Promise.all(namespaces.map((namespace) => sources.listNetworkPolicies(namespace)))

  const evaluate = (service: string, targetPort: number | string, from: readonly Ip[]) => {
    const namespace = getTenantOfKey(service)
    const policies = policyLists[namespaces.indexOf(namespace)]
    const podLabels = view.services.get(service)?.service.podSelector ?? {}
    return policies ? evaluateNetworkPolicies(policies, { podLabels, targetPort, sources: from }) : undefined
  }

  // The controller connects to the Pods directly, and takes a refusal to mean that the targetPort is closed. But some
  // network plugins enforce a policy by refusing connections. If a speaker has recently reached the port, or a policy
  // may apply to it, the refusal is therefore replaced by a timeout, which proves nothing.
  const discountRefusal = (service: string, probe: TargetPortProbe): TargetPortProbe => {
    if (!isRefused(probe)) return probe

    const { target } = probe
    const connects = (result: ObservedDataPathResult) =>
      result.service === service &&
      result.outcome === 'ok' &&
      nowMs - result.probedAtMs < MAX_DATA_PATH_REPORT_AGE_MS &&
      findTargetPort(result, view) === target

    const unknownSources: readonly Ip[] = []
    const isInconclusive = listed.some(connects) || evaluate(service, target, unknownSources)?.policy !== undefined
    return isInconclusive ? { target, result: 'timeout' } : probe
  }

  const backends = new Map<string, ServiceBackends>()
  for (const [service, pods] of cluster.backends) {
    backends.set(service, { ...pods, ports: pods.ports.map((probe) => discountRefusal(service, probe)) })
  }

  return {
    getVerdict: (result) =>
      evaluate(result.service, findTargetPort(result, view), listProbeSources(result, overview, sources)),
    backends,
  }
}

/** Reports whether a probe has failed or was refused, as it would be by a policy. */
export function mayBeFiltered({ outcome }: ObservedDataPathResult): boolean {
  return outcome === 'closed' || isDataPathFailure(outcome)
}

function isRefused({ result }: TargetPortProbe): boolean {
  return result === 'refused'
}

function findTargetPort({ service, port }: ObservedDataPathResult, view: StatusSources['view']): number | string {
  const { ports } = v.parse(ServiceSpecFields, view.services.get(service)?.object.spec)
  const servicePort = ports.find((candidate) => candidate.port === port && (candidate.protocol || 'TCP') === 'TCP')
  return servicePort?.targetPort ?? port
}

/**
 * Returns the possible source addresses of a probe. These are the probing node's addresses in the network of the
 * target. If it has none there, they are the addresses in its Node object.
 */
function listProbeSources(
  { address, from }: ObservedDataPathResult,
  { nodes }: ClusterOverview,
  { cluster }: StatusSources,
): readonly Ip[] {
  const target = parseIp(address)
  const state = cluster.states?.find(({ node }) => node === from)

  const onLink = parseReportedNetworks(state?.status).flatMap(({ prefix, nodeAddresses = [] }) => {
    const network = parseCidr(prefix)
    return target && network && isIpInCidrPrefix(network, target) ? nodeAddresses : []
  })

  const addresses = onLink.length > 0 ? onLink : (nodes.find(({ name }) => name === from)?.addresses ?? [])
  return addresses.flatMap((text) => parseIp(text) ?? []).filter(({ family }) => family === target?.family)
}
