// SPDX-License-Identifier: Apache-2.0
/** Words the results of data path probes, for Events and for the CLI. No text mentions another Service by name. */
import {
  DATA_PATH_PROBE_ANNOTATION,
  type DataPathFailure,
  type DataPathResult,
  type DataPathSkipReason,
} from '../../findings/data-path-result.ts'
import { formatList } from '../../model/message-format.ts'
import { selectDataPathProbePorts } from '../../model/service/service.ts'
import type { ServicePort } from '../../model/service/service-types.ts'

export const DATA_PATH_FAILURE_LABELS: Readonly<Record<DataPathFailure, string>> = {
  timeout: 'timeout',
  reset: 'connection refused',
  unreachable: 'ICMP unreachable',
  intermittent: 'intermittent',
}

const DATA_PATH_SKIP_LABELS: Readonly<Record<DataPathSkipReason, string>> = {
  noTcpPort: 'it has no TCP port',
  // This also happens on a shared link, while the speakers have not found each other yet.
  noPeerOnLink: 'no other speaker has reached the announcing node by ARP or NDP',
  sourceRanges: 'loadBalancerSourceRanges exclude the probing node',
  noReadyEndpoints: 'there is no ready endpoint',
  turnedOff: 'probes are turned off',
  noReplyWithEbpf: 'no reply, which is inconclusive with eBPF (test it from a client)',
}

/** Says why a result with a skip reason is not checked. */
export function describeSkipReason(reason: DataPathSkipReason, networkPolicy?: string): string {
  if (networkPolicy === undefined) return DATA_PATH_SKIP_LABELS[reason]
  return `the NetworkPolicy ${networkPolicy} admits outside clients, but not the probes (${DATA_PATH_PROBE_ANNOTATION}=false silences them)`
}

/** What a successful probe does not prove. */
export const PROBE_LIMITS = [
  'filters that treat outside clients differently, because the probes come from nodes',
  'a fault of only some Pods, which may take minutes to show',
]

/** Names the ports that are not probed although others of the Service are. Returns null if there are none. */
export function describeUnprobedPorts(ports: readonly ServicePort[]): string | null {
  const probed = new Set(selectDataPathProbePorts(ports))
  const others = ports.filter((port) => !probed.has(port)).map(({ port, protocol }) => `${port}/${protocol}`)
  if (probed.size === 0 || others.length === 0) return null

  return `port${others.length === 1 ? '' : 's'} ${formatList(others)}`
}

export const UNPROBED_PORTS_REASON = 'probes cover only the first four TCP ports, and no UDP'

/** The remedy if a firewall, or a policy of a `Local` Service, rejects the probes on purpose. */
export const DATA_PATH_OPT_OUT_HINT = `If it admits only outside clients on purpose, annotate the Service with ${DATA_PATH_PROBE_ANNOTATION}=false.`

/**
 * The remedy for a NetworkPolicy that admits clients by address, if the Service has `externalTrafficPolicy: Cluster`.
 * Admitting the addresses of the nodes would not help, because an overlay network masquerades to the address of its
 * tunnel.
 */
export const MASQUERADING_HINT =
  "With externalTrafficPolicy: Cluster, Pods may see the address of a node or its tunnel instead of the client's. To admit clients by address, set externalTrafficPolicy: Local."

/** Describes a failure as a table cell, such as `probes of port 80 fail through node-3 (timeout, probed from node-1)`. */
export function describeDataPathFailure(
  { port, node }: Pick<DataPathResult, 'port' | 'node'>,
  failure: DataPathFailure,
  from: string,
): string {
  const probes = failure === 'intermittent' ? 'some probes' : 'probes'
  return `${probes} of port ${port} fail through ${node} (${DATA_PATH_FAILURE_LABELS[failure]}, probed from ${from})`
}

/** Describes a failure in a sentence that includes the address. */
export function describeFailedPath(
  result: Pick<DataPathResult, 'address' | 'port' | 'node'>,
  failure: DataPathFailure,
  from: string,
): string {
  return `At ${result.address}, ${describeDataPathFailure(result, failure, from)}.`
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
  return `${describeProxyCauses(node)} Check that no host firewall there drops forwarded packets, and that IP forwarding is on.`
}

function describeProxyCauses(node: string): string {
  return `Check that kube-proxy or its replacement runs on ${node} and has its rules. Check that the Pod network (the CNI plugin) works.`
}

/** The cause to add if other Services connect through the same node. */
export const ENDPOINTS_HINT =
  'Other Services passed their last probes, so also check that the EndpointSlices have the right addresses and port names.'

/** Lists the likely causes of a failure other than policies. */
export function describeLikelyCauses(failure: DataPathFailure, node: string): string {
  if (failure === 'intermittent') {
    return `Check that the selector matches only Pods that listen on the targetPort. Check that ${node} reaches the Pods of all nodes through the Pod network (the CNI plugin).`
  }
  if (failure === 'reset') {
    return `Check that the Pods listen on the targetPort, and not only on 127.0.0.1. ${describeProxyCauses(node)} Check that no firewall rejects the connection.`
  }
  return describeNodeCauses(node)
}
