// SPDX-License-Identifier: Apache-2.0
/**
 * Configures the demo's routers: two eBGP routers between the nodes and the client, and one iBGP router in the
 * cluster's AS.
 */

import type { RouterConfig, RouterNeighborConfig } from '../routers/router.ts'
import type { HostConfig } from './netns-host.ts'

/** Router implementations that install BGP routes in the kernel. The other test routers only receive routes. */
export const UPLINK_ROUTER_KINDS = ['frr', 'bird'] as const
export type UplinkRouterKind = (typeof UPLINK_ROUTER_KINDS)[number]

/**
 * Point-to-point link between a router and the client, with the address of each end. The client prefers the link with
 * the lower metric.
 */
type ClientLink = Readonly<{ router: string; client: string; range: string; metric: number }>

export type UplinkRouterConfig = Readonly<{
  name: string
  address: string
  asn: number
  /** Null if the router does not carry client traffic. */
  clientLink: ClientLink | null
  password?: string
}>

/** AS number of the cluster. */
export const CLUSTER_ASN = 64_500

export const UPLINK_ROUTER_CONFIGS: readonly UplinkRouterConfig[] = [
  { name: 'router-1', address: '192.168.1.1', asn: 64_501, clientLink: buildClientLink(1) },
  { name: 'router-2', address: '192.168.1.2', asn: 64_501, clientLink: buildClientLink(2) },
  { name: 'router-3', address: '192.168.1.3', asn: CLUSTER_ASN, clientLink: null, password: 'replace-me' },
]

function buildClientLink(number: number): ClientLink {
  return {
    router: `10.9.${number}.1`,
    client: `10.9.${number}.2`,
    range: `10.9.${number}.0/24`,
    metric: number * 10,
  }
}

/** Returns the configuration of the network namespace in which a router runs. */
export function buildUplinkHostConfig({ name, address }: UplinkRouterConfig): HostConfig {
  return {
    name,
    address,
    mac: `02:00:00:00:02:0${address.slice(-1)}`,
    loopbackAddresses: [],
    routes: [],
    sysctls: {
      ip_forward: 1,
      fib_multipath_hash_policy: 1, // Hash on ports too, so that each connection may use a different path.
      'conf/all/send_redirects': 0,
      'conf/eth0/send_redirects': 0,
    },
  }
}

/** Returns a router's BGP configuration: one neighbor with BFD per node, and ECMP routes in the kernel. */
export function buildRouterConfig(
  kind: UplinkRouterKind,
  uplink: UplinkRouterConfig,
  nodes: readonly HostConfig[],
): RouterConfig {
  const addresses = nodes.map(({ address }) => address)
  return {
    asn: uplink.asn,
    routerId: uplink.address,
    neighbors: addresses.map((address) => buildNeighborConfig(uplink, address)),
    extra: [...renderBfdConfig(kind, addresses), ...renderEcmpConfig(kind)],
  }
}

function buildNeighborConfig(
  { address: localAddress, password }: UplinkRouterConfig,
  address: string,
): RouterNeighborConfig {
  const secret = password === undefined ? {} : { password }
  return { address, localAddress, remoteAs: CLUSTER_ASN, families: ['ipv4'], ...secret }
}

function renderBfdConfig(kind: UplinkRouterKind, addresses: readonly string[]): string[] {
  if (kind === 'frr') return addresses.map((address) => ` neighbor ${address} bfd`)
  const neighbors = addresses.map((address) => `  neighbor ${address} dev "eth0";`)
  return ['protocol bfd {', '  interface "eth0" { interval 300 ms; multiplier 3; };', ...neighbors, '}']
}

/** Returns the configuration lines that make a router install ECMP routes in its kernel. */
export function renderEcmpConfig(kind: UplinkRouterKind): string[] {
  return kind === 'frr'
    ? [' address-family ipv4 unicast', '  maximum-paths 8', '  maximum-paths ibgp 8', ' exit-address-family']
    : ['protocol kernel { merge paths on limit 8; ipv4 { export all; import none; }; }']
}
