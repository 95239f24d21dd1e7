// SPDX-License-Identifier: Apache-2.0
/**
 * The hosts and addresses of the search. Two nodes have a Pod each, and a third node is dead.
 *
 *   clients ── uplink ── node-1, node-2 ── internal ── the other nodes
 *                             │
 *                           cali1 ── pod-1, pod-2
 *
 * All interfaces are ports of one switch that floods nothing, so the destination MAC address of a frame selects the
 * interface on which it arrives. The cluster exists twice: with our tables, and without them as the reference.
 */
import { disableChecksumOffload } from '../../../framework/netns/checksum-offload.ts'
import { runIpBatch } from '../../../framework/netns/ip-batch.ts'
import { run } from '../../../framework/netns/run-command.ts'
import { buildNetnsCommand } from '../../../framework/nftables/conn-forwarding-fixture.ts'

export const FAMILIES = ['ipv4', 'ipv6'] as const
export const NODES = [1, 2] as const
export const LINKS = ['uplink', 'internal', 'cali1'] as const

export type Family = (typeof FAMILIES)[number]
export type NodeNumber = (typeof NODES)[number]
export type Link = (typeof LINKS)[number]
export type ClusterName = 'tested' | 'reference'
/** The interface on which a packet enters the cluster. */
export type Ingress = Readonly<{ node: NodeNumber; link: Link }>

const ADDRESSES = {
  client: ['198.51.100.7', 'fd01::7'],
  otherClient: ['203.0.113.7', 'fd03::7'],
  gateway: ['10.0.0.254', 'fd00::254'],
  loadBalancer: ['192.0.2.80', '2001:db8::80'],
  /** A load balancer address with direct server return. */
  balanced: ['192.0.2.81', '2001:db8::81'],
  clusterIp: ['10.96.0.10', 'fd96::10'],
  loopback: ['127.0.0.1', '::1'],
  'node-1/uplink': ['10.0.0.1', 'fd00::1'],
  'node-2/uplink': ['10.0.0.2', 'fd00::2'],
  'node-1/internal': ['10.1.0.1', 'fd10::1'],
  'node-2/internal': ['10.1.0.2', 'fd10::2'],
  deadNode: ['10.1.0.3', 'fd10::3'],
  'node-1/cali1': ['10.244.1.1', 'fd02:1::1'],
  'node-2/cali1': ['10.244.2.1', 'fd02:2::1'],
  'pod-1': ['10.244.1.2', 'fd02:1::2'],
  'pod-2': ['10.244.2.2', 'fd02:2::2'],
  deadPod: ['10.244.3.2', 'fd02:3::2'],
} as const

export type AddressName = keyof typeof ADDRESSES

/** The Pods of each Service. The last is in the host's network. */
export const ENDPOINTS = ['deadPod', 'pod-1', 'pod-2', 'node-1/uplink'] as const satisfies readonly AddressName[]
export type Endpoint = (typeof ENDPOINTS)[number]

export const LOAD_BALANCER_ADDRESSES = ['loadBalancer', 'balanced'] as const satisfies readonly AddressName[]
/** The Services' port for TCP and UDP. */
export const SERVICE_PORT = 53
/** Another port of the Services, whose loadBalancerSourceRanges admit only `client`. */
export const RESTRICTED_PORT = 443
export const POD_PORT = 8080
/** A port that no Service has. */
export const PRIVATE_PORT = 9999

/** The MAC address of all hosts that do not exist. The switch drops their frames. */
export const ABSENT_MAC = '02:00:00:00:00:01'

export const getAddress = (name: AddressName, family: Family): string => ADDRESSES[name][FAMILIES.indexOf(family)] ?? ''
export const getOtherNode = (node: NodeNumber): NodeNumber => (node === 1 ? 2 : 1)

/** Returns the network namespace of a host. Those of the tested cluster have the names that the agents expect. */
export function getNamespace(cluster: ClusterName, host: string): string {
  return cluster === 'tested' ? host : `reference-${host}`
}

export function listHosts(cluster: ClusterName): readonly string[] {
  return NODES.flatMap((node) => [`node-${node}`, `pod-${node}`]).map((host) => getNamespace(cluster, host))
}

/** Returns the MAC address of a node's interface, or with `eth0` that of its Pod. */
export function getMac(cluster: ClusterName, node: NodeNumber, link: Link | 'eth0'): string {
  const linkNumber = [...LINKS, 'eth0'].indexOf(link)
  return `02:00:00:0${cluster === 'tested' ? 1 : 2}:0${node}:0${linkNumber}`
}

/** Builds the switch and both clusters. The interface `driver` receives the frames of packet-driver.c. */
export async function buildTopology(): Promise<void> {
  const clusters = ['tested', 'reference'] as const
  const commands = [
    'link add switch up type bridge mcast_snooping 0',
    'link add driver up master switch type vxlan id 1 dstport 4789 nolearning',
    'link set driver type bridge_slave learning off flood off mcast_flood off',
    ...clusters.flatMap(listHosts).map((host) => `netns add ${host}`),
  ]
  await run(['ip', '-batch', '-'], commands.join('\n'))

  // Where br_netfilter is loaded, the switch would drop malformed packets.
  await run(['sysctl', '--ignore', 'net.bridge.bridge-nf-call-iptables=0', 'net.bridge.bridge-nf-call-ip6tables=0'])

  for (const cluster of clusters) {
    for (const node of NODES) {
      await connectToSwitch(cluster, node)
      await configureNode(cluster, node)
      await configurePod(cluster, node)
    }
  }

  await disableChecksumOffload()
}

async function connectToSwitch(cluster: ClusterName, node: NodeNumber): Promise<void> {
  const ports = ([...LINKS, 'eth0'] as const).map((link) => {
    const mac = getMac(cluster, node, link)
    const host = getNamespace(cluster, link === 'eth0' ? `pod-${node}` : `node-${node}`)
    return { link, mac, host, name: `p${mac.replaceAll(':', '')}` }
  })

  const linkCommands = ports.flatMap(({ link, mac, host, name }) => [
    `link add ${name} up master switch type veth peer name ${link} address ${mac} netns ${host}`,
    `link set ${name} type bridge_slave learning off flood off mcast_flood off`,
  ])
  await run(['ip', '-batch', '-'], linkCommands.join('\n'))

  const fdbCommands = ports.map(({ mac, name }) => `fdb add ${mac} dev ${name} master static`)
  await run(['bridge', '-batch', '-'], fdbCommands.join('\n'))
}

async function configureNode(cluster: ClusterName, node: NodeNumber): Promise<void> {
  const host = getNamespace(cluster, `node-${node}`)
  const other = getOtherNode(node)
  const neighbors = [
    { name: 'gateway', link: 'uplink', mac: ABSENT_MAC },
    { name: 'deadNode', link: 'internal', mac: ABSENT_MAC },
    { name: `node-${other}/uplink`, link: 'uplink', mac: getMac(cluster, other, 'uplink') },
    { name: `node-${other}/internal`, link: 'internal', mac: getMac(cluster, other, 'internal') },
    { name: `pod-${node}`, link: 'cali1', mac: getMac(cluster, node, 'eth0') },
  ] as const

  const commands = FAMILIES.flatMap((family) => {
    const address = (name: AddressName) => getAddress(name, family)
    const suffix = family === 'ipv4' ? '/24' : '/64 nodad'

    return [
      ...LINKS.map((link) => `address add ${address(`node-${node}/${link}`)}${suffix} dev ${link}`),
      ...neighbors.map(({ name, link, mac }) => `neighbor add ${address(name)} lladdr ${mac} dev ${link}`),
      `route add default via ${address('gateway')}`,
      `route add ${address(`pod-${other}`)} via ${address(`node-${other}/internal`)}`,
      `route add ${address('deadPod')} via ${address('deadNode')}`,
    ]
  })

  await runIpBatch(host, [...['lo', ...LINKS].map((link) => `link set ${link} up`), ...commands])
  await run(buildNetnsCommand(host, 'sysctl', 'net.ipv4.ip_forward=1', 'net.ipv6.conf.all.forwarding=1'))
}

/** A Pod has no routes, so it sends nothing. The traffic contains its replies instead. */
async function configurePod(cluster: ClusterName, node: NodeNumber): Promise<void> {
  const host = getNamespace(cluster, `pod-${node}`)

  await runIpBatch(host, [
    'link set eth0 up',
    `address add ${getAddress(`pod-${node}`, 'ipv4')} dev eth0`,
    `address add ${getAddress(`pod-${node}`, 'ipv6')} dev eth0 nodad`,
  ])
  await run(buildNetnsCommand(host, 'sysctl', 'net.ipv4.conf.all.rp_filter=0', 'net.ipv4.conf.eth0.rp_filter=0'))
}
