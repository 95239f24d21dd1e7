// SPDX-License-Identifier: Apache-2.0
/**
 * Configures the demo's routers: two eBGP routers between the nodes and the client, and one iBGP router in the
 * cluster's AS.
 */
import type { HostPlan } from './host.ts'
import type { NeighborPlan, RouterPlan } from './routers/router.ts'

/** Router implementations that install BGP routes in the kernel. The other test routers only receive routes. */
export const UPLINK_KINDS = ['frr', 'bird'] as const
export type UplinkKind = (typeof UPLINK_KINDS)[number]

/**
 * Point-to-point link between a router and the client, with the address of each end. The client prefers the link with
 * the lower metric.
 */
type Cable = Readonly<{ router: string; client: string; range: string; metric: number }>

export type UplinkPlan = Readonly<{
  name: string
  address: string
  asn: number
  /** Null if the router does not carry client traffic. */
  cable: Cable | null
  password?: string
}>

/** AS number of the cluster. */
export const OWN_AS = 64_500

export const UPLINK_PLANS: readonly UplinkPlan[] = [
  { name: 'router-1', address: '192.168.1.1', asn: 64_501, cable: cable(1) },
  { name: 'router-2', address: '192.168.1.2', asn: 64_501, cable: cable(2) },
  { name: 'router-3', address: '192.168.1.3', asn: OWN_AS, cable: null, password: 'bgp-shared-secret' },
]

function cable(number: number): Cable {
  return {
    router: `10.9.${number}.1`,
    client: `10.9.${number}.2`,
    range: `10.9.${number}.0/24`,
    metric: number * 10,
  }
}

/** Returns the configuration of the network namespace in which a router runs. */
export function uplinkHost({ name, address }: UplinkPlan): HostPlan {
  return {
    name,
    address,
    mac: `02:00:00:00:02:0${address.slice(-1)}`,
    ownAddresses: [],
    routes: [],
    settings: {
      ip_forward: 1,
      fib_multipath_hash_policy: 1, // Hash on ports too, so that each connection may use a different path.
      'conf/all/send_redirects': 0,
      'conf/eth0/send_redirects': 0,
    },
  }
}

/** Returns a router's BGP configuration: one neighbor with BFD per node, and ECMP routes in the kernel. */
export function routerPlan(kind: UplinkKind, plan: UplinkPlan, nodes: readonly HostPlan[]): RouterPlan {
  const addresses = nodes.map(({ address }) => address)
  return {
    asn: plan.asn,
    routerId: plan.address,
    neighbors: addresses.map((address) => neighbor(plan, address)),
    extra: [...bfdLines(kind, addresses), ...forwardingLines(kind)],
  }
}

function neighbor({ address: localAddress, password }: UplinkPlan, address: string): NeighborPlan {
  const secret = password === undefined ? {} : { password }
  return { address, localAddress, remoteAs: OWN_AS, families: ['ipv4'], ...secret }
}

function bfdLines(kind: UplinkKind, addresses: readonly string[]): string[] {
  if (kind === 'frr') return addresses.map((address) => ` neighbor ${address} bfd`)
  const neighbors = addresses.map((address) => `  neighbor ${address} dev "eth0";`)
  return ['protocol bfd {', '  interface "eth0" { interval 300 ms; multiplier 3; };', ...neighbors, '}']
}

/** Returns the configuration lines that make a router install ECMP routes in its kernel. */
export function forwardingLines(kind: UplinkKind): string[] {
  return kind === 'frr'
    ? [' address-family ipv4 unicast', '  maximum-paths 8', '  maximum-paths ibgp 8', ' exit-address-family']
    : ['protocol kernel { merge paths on limit 8; ipv4 { export all; import none; }; }']
}
