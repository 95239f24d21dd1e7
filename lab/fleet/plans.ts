// SPDX-License-Identifier: Apache-2.0
/** Three clusters and two routers on one link, and a client behind the routers: names, numbers and addresses. */
import type { HostPlan } from '../host.ts'
import type { RouterPlan } from '../routers/router.ts'
import { forwardingLines, type UplinkKind, type UplinkPlan } from '../uplink-plans.ts'

export type NodePlan = Readonly<{
  name: string
  address: string
  /** Of the Pod that runs on it. */
  podAddress: string
}>

export type ClusterPlan = Readonly<{
  name: string
  asn: number
  /** The machine that has its API server and its controllers. */
  host: string
  address: string
  nodes: readonly NodePlan[]
}>

export const CLUSTERS: readonly ClusterPlan[] = [
  cluster('a', 1, 64_500),
  cluster('b', 2, 64_502),
  cluster('c', 3, 64_503),
]
/** Of the application's Service, on each node, and of its Pods. */
export const NODE_PORT = 30_080
export const POD_PORT = 5678
/** Of the Service that has another address in each cluster. */
export const SITE_NODE_PORT = 30_081
/** In both directions: routers and speakers notice after 750 ms that nothing comes from the other any more. */
export const BFD = { intervalMs: 250, multiplier: 3 }
/** What the routers and all speakers know. */
export const PASSWORD = 'secure-bgp-password'
export const ROUTER_AS = 64_501
export const ROUTERS: readonly UplinkPlan[] = [1, 2].map((number) => ({
  name: `router-${number}`,
  address: `10.0.0.${number}`,
  asn: ROUTER_AS,
  cable: {
    router: `10.9.${number}.1`,
    client: `10.9.${number}.2`,
    range: `10.9.${number}.0/24`,
    metric: number * 10,
  },
}))
/** Of the switch itself, where this process is. */
export const OWN_ADDRESS = '10.0.0.254'

/** Sends on what is for others, and never tells the sender a shorter way. */
const FORWARDING = { ip_forward: 1, 'conf/all/send_redirects': 0, 'conf/eth0/send_redirects': 0 }

function cluster(name: string, number: number, asn: number): ClusterPlan {
  const nodes = [1, 2].map((at) => ({
    name: `${name}-${at}`,
    address: `10.0.0.${number}${at}`,
    podAddress: `10.244.${number}${at}.2`,
  }))
  return { name, asn, host: `cluster-${name}`, address: `10.0.0.${number}0`, nodes }
}

/** The machines of a cluster; the first runs no Pods. */
export function clusterHosts({ host, address, nodes }: ClusterPlan): HostPlan[] {
  return [
    { ...machine(host, address), routes: [{ to: 'default', via: '10.0.0.1' }] },
    ...nodes.map((node) => ({
      ...machine(node.name, node.address),
      ownAddresses: [node.podAddress],
      settings: FORWARDING, // to what runs on other machines, as the balancer does
      // What the client sent by a router goes back by the same one.
      routes: [
        { to: 'default', via: '10.0.0.1' },
        ...ROUTERS.flatMap(({ address: via, cable }) => (cable ? { to: cable.range, via } : [])),
      ],
    })),
  ]
}

export const CLIENT: HostPlan = machine('client', '10.0.0.100')

/** The machine of a router, on the switch. */
export function routerHost({ name, address }: UplinkPlan): HostPlan {
  // Each connection may take another way, and a router stays in the way of all of them.
  return { ...machine(name, address), settings: { ...FORWARDING, fib_multipath_hash_policy: 1 } }
}

function machine(name: string, address: string): HostPlan {
  const last = Number(address.split('.').at(-1)).toString(16).padStart(2, '0')
  return { name, address, mac: `02:00:00:00:03:${last}`, ownAddresses: [], routes: [], settings: {} }
}

/** What a router is told: a neighbour on each node, with password and BFD. */
export function fleetRouterPlan(kind: UplinkKind, { address: localAddress, asn }: UplinkPlan): RouterPlan {
  const neighbors = CLUSTERS.flatMap(({ asn: remoteAs, nodes }) =>
    nodes.map(({ address }) => ({
      address,
      localAddress,
      remoteAs,
      password: PASSWORD,
      bfd: BFD,
      families: ['ipv4' as const],
    })),
  )
  return { asn, routerId: localAddress, neighbors, extra: forwardingLines(kind) }
}
