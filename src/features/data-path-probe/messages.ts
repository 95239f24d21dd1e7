// SPDX-License-Identifier: Apache-2.0
/** Words the results of data path probes, for Events and for the CLI. No text mentions another Service by name. */
import {
  DATA_PATH_PROBE_ANNOTATION,
  type DataPathFailure,
  type DataPathResult,
  type DataPathSkipReason,
} from '../../diagnostics/data-path-result.ts'
import { formatList } from '../../model/message-format.ts'
import { selectDataPathProbePorts } from '../../model/service/service.ts'
import type { ServicePort } from '../../model/service/service-types.ts'

export const DATA_PATH_FAILURE_LABELS: Readonly<Record<DataPathFailure, string>> = {
  timeout: 'timeout',
  reset: 'connection refused',
  unreachable: 'ICMP unreachable',
  intermittent: 'some probes fail',
}

const DATA_PATH_SKIP_LABELS: Readonly<Record<DataPathSkipReason, string>> = {
  noTcpPort: 'only TCP is probed, not UDP or SCTP',
  noPeerOnLink: 'no other node can probe the announcing node on a shared link',
  sourceRanges: 'loadBalancerSourceRanges exclude the probing node',
  noReadyEndpoints: 'there is no ready endpoint',
  turnedOff: 'probes are turned off',
  noReplyWithEbpf: 'the probe got no reply, which proves nothing on an eBPF data plane; test it from a client',
}

/** Says why a result with a skip reason is not checked. */
export function describeSkipReason(reason: DataPathSkipReason, networkPolicy?: string): string {
  if (networkPolicy === undefined) return DATA_PATH_SKIP_LABELS[reason]
  return `the NetworkPolicy ${networkPolicy} admits outside clients but not the probing node; ${DATA_PATH_PROBE_ANNOTATION}=false on the Service stops the Events and the alert about its probes`
}

/** What a successful probe does not prove. */
export const PROBE_LIMITS =
  'filters that treat outside clients differently, because the probes come from nodes; a fault of only some Pods may take minutes to show'

/** Names the ports that are not probed although others of the Service are. Returns null if there are none. */
export function describeUnprobedPorts(ports: readonly ServicePort[]): string | null {
  const probed = new Set(selectDataPathProbePorts(ports))
  const others = ports.filter((port) => !probed.has(port)).map(({ port, protocol }) => `${port}/${protocol}`)
  return probed.size === 0 || others.length === 0 ? null : `port${others.length === 1 ? '' : 's'} ${formatList(others)}`
}

export const UNPROBED_PORTS_REASON = 'UDP and SCTP ports, and TCP ports after the first four, are not probed'

/** The way out if a firewall, or a policy of a `Local` Service, rejects the probes on purpose. */
export const DATA_PATH_OPT_OUT_HINT = `if it admits only outside clients on purpose, annotate the Service with ${DATA_PATH_PROBE_ANNOTATION}=false`

/** The way out with `Cluster`. Admitting the nodes is none, because an overlay masquerades to the tunnel's address. */
export const MASQUERADING_HINT =
  "with externalTrafficPolicy Cluster, Pods on other nodes may see the address of a node or its tunnel instead of the client's; to admit clients by address, set externalTrafficPolicy: Local"

/** Describes a failure, such as `port 80 does not connect through node-3 (timeout, probed from node-1)`. */
export function describeDataPathFailure(
  { port, node }: Pick<DataPathResult, 'port' | 'node'>,
  failure: DataPathFailure,
  from: string,
): string {
  const verb = failure === 'intermittent' ? 'does not always connect' : 'does not connect'
  return `port ${port} ${verb} through ${node} (${DATA_PATH_FAILURE_LABELS[failure]}, probed from ${from})`
}

/** Describes the outcome `closed`. */
export function describeClosedPort(port: number): string {
  return `port ${port} refuses connections, but the Service has other ports`
}

/**
 * Lists the causes on an announcing node that can make a probe fail. `node` may be a name or a noun phrase. The API does
 * not tell whether a cluster has kube-proxy: k3s, for example, embeds it without a Pod or a ConfigMap.
 */
export function describeNodeCauses(node: string): string {
  return `check that kube-proxy or its replacement runs on ${node} and has its rules, that the Pod network (the CNI plugin) works, that no host firewall there drops forwarded packets, and that IP forwarding is on`
}

/** The cause to add if other Services connect through the same node. */
export const ENDPOINTS_HINT =
  'the last probes of other Services succeeded, so also check that the EndpointSlices have the right addresses and port names'

/** Lists the likely causes of a failure other than policies. */
export function describeLikelyCauses(failure: DataPathFailure, node: string): string {
  if (failure === 'intermittent')
    return `check that the selector matches only Pods that listen on the targetPort, and that ${node} reaches the Pods of all nodes (the routes of the Pod network, the CNI plugin)`
  if (failure === 'reset')
    return `check that the Pods listen on the targetPort, that kube-proxy or its replacement runs on ${node} and has its rules, that the Pod network (the CNI plugin) works, and that no firewall rejects the connection`
  return describeNodeCauses(node)
}
