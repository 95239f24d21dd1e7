// SPDX-License-Identifier: Apache-2.0
/** Recognizes the data plane that handles Services on a node by its interfaces, which needs no privileges. */
import type { Link } from './links.ts'

/** Interfaces that indicate tc programs, which translate Service addresses before netfilter sees a packet. */
const EBPF_DATA_PLANES: ReadonlyMap<string, string> = new Map([
  ['cilium_host', 'Cilium forwards with eBPF'],
  ['bpfin.cali', 'Calico forwards with eBPF'],
])

/** Interfaces that indicate a data plane in which conntrack does not track Service connections. */
const UNSUPPORTED_DATA_PLANES = new Map([['kube-ipvs0', 'kube-proxy is in IPVS mode'], ...EBPF_DATA_PLANES])

/** Reports whether the node has an eBPF data plane. `links` must include the interfaces that are excluded or down. */
export function hasEbpfDataPlane(links: readonly Link[]): boolean {
  return links.some(({ name }) => EBPF_DATA_PLANES.has(name))
}

/**
 * Returns a message fragment such as "kube-proxy is in IPVS mode (there is an interface kube-ipvs0)" if this node does
 * not translate Service addresses with conntrack, and null otherwise. The rules of the nftables agent depend on
 * conntrack.
 */
export function findUnsupportedDataPlane(links: readonly Link[]): string | null {
  const name = links.find((link) => UNSUPPORTED_DATA_PLANES.has(link.name))?.name
  return name === undefined ? null : `${UNSUPPORTED_DATA_PLANES.get(name)} (there is an interface ${name})`
}
