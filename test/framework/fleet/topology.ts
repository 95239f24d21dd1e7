// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the multi-cluster test topology: three clusters and two routers on one link, and a client behind the routers.
 */
import type { HostConfig } from '../netns/netns-host.ts'
import { renderEcmpConfig, type UplinkRouterConfig, type UplinkRouterKind } from '../netns/uplink-router-config.ts'
import type { RouterConfig } from '../routers/router.ts'

export type FleetNodeConfig = Readonly<{
  name: string
  address: string
  /** Address of the application Pod on this node. */
  podAddress: string
}>

export type FleetClusterConfig = Readonly<{
  name: string
  asn: number
  /** Name of the host that runs the API server and the controllers. */
  host: string
  address: string
  nodes: readonly FleetNodeConfig[]
}>

export const CLUSTERS: readonly FleetClusterConfig[] = [
  buildClusterConfig('a', 1, 64_500),
  buildClusterConfig('b', 2, 64_502),
  buildClusterConfig('c', 3, 64_503),
]
/** Node port of the application's Service. */
export const NODE_PORT = 30_080
export const POD_PORT = 5678
/** Node port of the `site` Service, which has a different address in each cluster. */
export const SITE_NODE_PORT = 30_081
/** BFD timers of both routers and speakers, giving a detection time of 750 ms. */
export const BFD_TIMERS = { intervalMs: 250, multiplier: 3 }
/** TCP MD5 password shared by the routers and all speakers. */
export const BGP_PASSWORD = 'fleet-md5-key'
const ROUTER_ASN = 64_501
export const ROUTERS: readonly UplinkRouterConfig[] = [1, 2].map((number) => ({
  name: `router-${number}`,
  address: `10.0.0.${number}`,
  asn: ROUTER_ASN,
  clientLink: {
    router: `10.9.${number}.1`,
    client: `10.9.${number}.2`,
    range: `10.9.${number}.0/24`,
    metric: number * 10,
  },
}))
/** Address of the switch, in whose network namespace this process runs. */
export const SWITCH_ADDRESS = '10.0.0.254'

/** Sysctls that enable IP forwarding and disable ICMP redirects. */
const FORWARDING_SYSCTLS = { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 }

function buildClusterConfig(name: string, number: number, asn: number): FleetClusterConfig {
  const nodes = [1, 2].map((nodeNumber) => ({
    name: `${name}-${nodeNumber}`,
    address: `10.0.0.${number}${nodeNumber}`,
    podAddress: `10.244.${number}${nodeNumber}.2`,
  }))
  return { name, asn, host: `cluster-${name}`, address: `10.0.0.${number}0`, nodes }
}

/** Returns the host configurations of a cluster: first the control plane host, which runs no Pods, then the nodes. */
export function buildClusterHostConfigs({ host, address, nodes }: FleetClusterConfig): HostConfig[] {
  return [
    { ...buildHostConfig(host, address), routes: [{ to: 'default', via: '10.0.0.1' }] },
    ...nodes.map((node) => ({
      ...buildHostConfig(node.name, node.address),
      loopbackAddresses: [node.podAddress],
      sysctls: FORWARDING_SYSCTLS, // Nodes forward to backends on other hosts, such as the balancer.
      // Replies to the client return through the router that carried the request.
      routes: [
        { to: 'default', via: '10.0.0.1' },
        ...ROUTERS.flatMap(({ address: via, clientLink }) => (clientLink ? { to: clientLink.range, via } : [])),
      ],
    })),
  ]
}

export const CLIENT_HOST: HostConfig = buildHostConfig('client', '10.0.0.100')

/** Returns the configuration of the network namespace in which a router runs. */
export function buildRouterHostConfig({ name, address }: UplinkRouterConfig): HostConfig {
  // Each connection may use a different ECMP path. Redirects are disabled so that the router stays on the path.
  return { ...buildHostConfig(name, address), sysctls: { ...FORWARDING_SYSCTLS, fib_multipath_hash_policy: 1 } }
}

function buildHostConfig(name: string, address: string): HostConfig {
  const lastOctet = Number(address.split('.').at(-1))
  const mac = `02:00:00:00:03:${lastOctet.toString(16).padStart(2, '0')}`
  return { name, address, mac, loopbackAddresses: [], routes: [], sysctls: {} }
}

/** Returns a router's BGP configuration: one neighbor per node, with a password and BFD. */
export function buildFleetRouterConfig(
  kind: UplinkRouterKind,
  { address: localAddress, asn }: UplinkRouterConfig,
): RouterConfig {
  const neighbors = CLUSTERS.flatMap(({ asn: remoteAs, nodes }) =>
    nodes.map(({ address }) => ({
      address,
      localAddress,
      remoteAs,
      password: BGP_PASSWORD,
      bfd: BFD_TIMERS,
      families: ['ipv4' as const],
    })),
  )
  return { asn, routerId: localAddress, neighbors, extra: renderEcmpConfig(kind) }
}
