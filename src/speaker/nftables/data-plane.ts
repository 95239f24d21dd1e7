// SPDX-License-Identifier: Apache-2.0
import type { Link } from '../../net/links.ts'

/** Interfaces that indicate a data plane in which conntrack does not track Service connections. */
const UNSUPPORTED_DATA_PLANES: ReadonlyMap<string, string> = new Map([
  ['kube-ipvs0', 'kube-proxy is in IPVS mode'],
  ['cilium_host', 'Cilium forwards with eBPF'],
  ['bpfin.cali', 'Calico forwards with eBPF'],
])

/**
 * Returns a message fragment such as "kube-proxy is in IPVS mode (there is an interface kube-ipvs0)" if this node does
 * not translate Service addresses with conntrack, on which the rules of the nftables agent depend. Otherwise returns null.
 */
export function findUnsupportedDataPlane(links: readonly Link[]): string | null {
  const name = links.find((link) => UNSUPPORTED_DATA_PLANES.has(link.name))?.name
  return name === undefined ? null : `${UNSUPPORTED_DATA_PLANES.get(name)} (there is an interface ${name})`
}
