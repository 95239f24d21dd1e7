// SPDX-License-Identifier: Apache-2.0
/** Builders for the BFD configuration of nodes and routers in the BFD interoperability tests. */
import type { RouterBfdConfig, RouterNeighborConfig } from '../routers/router.ts'
import type { Manifest } from './bgp-manifest-builders.ts'

/** AS numbers of the cluster's nodes and of all routers. */
export const [NODE_ASN, ROUTER_ASN] = [64_500, 64_501]

export function buildBfdProfile(name: string, spec: object = {}): Manifest {
  const metadata = { name, namespace: 'metallb-system' }
  return { apiVersion: 'metallb.io/v1beta1', kind: 'BFDProfile', metadata, spec }
}

/** Returns the interval and multiplier fields of a BFDProfile spec. */
export function buildBfdTimers(intervalMs: number, multiplier = 3): object {
  return { receiveInterval: intervalMs, transmitInterval: intervalMs, detectMultiplier: multiplier }
}

/** Returns a router's BFD settings with the given interval and multiplier. */
export function buildRouterBfdConfig(
  intervalMs: number,
  multiplier = 3,
  overrides: Partial<RouterBfdConfig> = {},
): RouterBfdConfig {
  return { intervalMs, multiplier, ...overrides }
}

/** Returns a router's BGP neighbor configuration for a cluster node. */
export function buildNodeNeighbor(
  addresses: Pick<RouterNeighborConfig, 'address' | 'localAddress'>,
  overrides: Partial<RouterNeighborConfig> = {},
): RouterNeighborConfig {
  return {
    remoteAs: NODE_ASN,
    families: [addresses.address.includes(':') ? 'ipv6' : 'ipv4'],
    ...addresses,
    ...overrides,
  }
}
