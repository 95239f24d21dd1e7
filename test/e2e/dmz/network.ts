// SPDX-License-Identifier: Apache-2.0
/**
 * Adds a DMZ and a stateful firewall to a dual-stack e2e cluster. The nodes' default routes lead to the firewall
 * through the LAN, so replies to clients behind it leave by another interface than the requests arrived on.
 *
 * ```text
 * outside ── 198.51.100.0/24 ── firewall ─┬─ LAN 192.168.1.0/24 ── eth0 of each node, client
 *            2001:db8:e::/64              │      2001:db8:1::/64
 *                                         └─ DMZ 203.0.113.0/24 ── eth1 of each node, dmz-host
 *                                                2001:db8:d::/64
 * ```
 */
import assert from 'node:assert/strict'
import type { ClusterNode } from '../../framework/cluster/cluster-node.ts'
import type { E2eCluster } from '../../framework/cluster/e2e-cluster.ts'
import { addHosts } from '../../framework/netns/bridge-network.ts'
import { disableChecksumOffload } from '../../framework/netns/checksum-offload.ts'
import { formatEcmpHashSysctls } from '../../framework/netns/ecmp-hash.ts'
import { runIpBatch } from '../../framework/netns/ip-batch.ts'
import type { NetnsHost } from '../../framework/netns/netns-host.ts'
import { run } from '../../framework/netns/run-command.ts'
import { buildRouterHostPlan } from '../../framework/routers/router-hosts.ts'

export const DMZ_GATEWAYS = ['203.0.113.1', '2001:db8:d::1'] as const

/** Configuration of the nodes' interface in the DMZ. Without an address, it still has an IPv6 link-local one. */
export type DmzLink = Readonly<{ hasAddress: boolean; rpFilter: 0 | 1 | 2; mtu: number }>

/** Like pfSense and OPNsense, the firewall accepts on the LAN only sources of the LAN, and no packet without state. */
const FIREWALL_RULES = `
table inet firewall {
  counter forged {}
  counter oversized {}
  chain prerouting {
    type filter hook prerouting priority -450
    iifname dmz meta length > 1400 counter name oversized
  }
  chain forward {
    type filter hook forward priority 0
    iifname eth0 ip saddr != 192.168.1.0/24 counter name forged drop
    iifname eth0 ip6 saddr != 2001:db8:1::/64 counter name forged drop
    ct state invalid drop
    ct state new tcp flags & (syn | ack) != syn drop
  }
}`

const SILENT_GATEWAY_RULES = `
table netdev silent {
  chain ingress {
    type filter hook ingress device dmz priority 0
    arp operation request drop
    icmpv6 type nd-neighbor-solicit drop
  }
}`

const formatDmzPort = (host: string) => `${host}-dmz`
const getNodeSuffix = ({ host }: ClusterNode) => host.config.address.split('.').at(-1)
const formatDmzMac = (node: ClusterNode) => `02:00:00:00:0d:${getNodeSuffix(node)}`

/** Returns the IPv4 and the IPv6 address that a node has in the DMZ while `hasAddress` is set. */
export function getDmzAddresses(node: ClusterNode): readonly [string, string] {
  return [`203.0.113.${getNodeSuffix(node)}`, `2001:db8:d::${getNodeSuffix(node)}`]
}

function formatAddressCommands(device: string, [ipv4, ipv6]: readonly [string, string]): string[] {
  return [`address replace ${ipv4}/24 dev ${device}`, `address replace ${ipv6}/64 dev ${device} nodad`]
}

const formatDefaultRoutes = (...gateways: readonly string[]) => gateways.map((ip) => `route replace default via ${ip}`)

/** Builds the DMZ. The nodes' `eth1` is up and has no address. */
export async function buildDmzNetwork({ nodes, client }: E2eCluster): Promise<DmzNetwork> {
  const [firewall] = await addHosts([{ ...buildRouterHostPlan('192.168.1.1', 0), name: 'firewall' }])
  assert(firewall)
  for (const name of ['outside', 'dmz-host']) await run(['ip', 'netns', 'add', name])
  const ports = [
    { host: 'firewall', peer: 'dmz' },
    { host: 'dmz-host', peer: 'eth0' },
    ...nodes.map((node) => ({ host: node.name, peer: `eth1 address ${formatDmzMac(node)}` })),
  ]
  // Duplicate address detection would delay the link-local addresses, which IPv6 routers need for neighbor discovery.
  for (const name of ['firewall', 'outside', 'dmz-host']) {
    await run(['ip', 'netns', 'exec', name, 'sysctl', '-w', 'net.ipv6.conf.default.accept_dad=0'])
  }
  const links = ports.flatMap(({ host, peer }) => [
    `link add ${formatDmzPort(host)} type veth peer name ${peer} netns ${host}`,
    `link set ${formatDmzPort(host)} master dmz up`,
  ])
  await run(['ip', '-batch', '-'], ['link add dmz up type bridge mcast_snooping 0', ...links].join('\n'))
  await runIpBatch('firewall', [
    'link add wan up type veth peer name eth0 netns outside',
    'link set dmz up',
    'address add 2001:db8:1::1/64 dev eth0 nodad',
    ...formatAddressCommands('dmz', DMZ_GATEWAYS),
    ...formatAddressCommands('wan', ['198.51.100.1', '2001:db8:e::1']),
  ])
  await firewall.run(['sysctl', '-w', 'net.ipv6.conf.all.forwarding=1', ...formatEcmpHashSysctls('ipv6')])
  await firewall.run(['nft', '-f', '-'], FIREWALL_RULES)
  await runIpBatch('outside', [
    'link set eth0 up',
    ...formatAddressCommands('eth0', ['198.51.100.100', '2001:db8:e::100']),
    ...formatDefaultRoutes('198.51.100.1', '2001:db8:e::1'),
  ])
  await runIpBatch('dmz-host', [
    'link set eth0 up',
    ...formatAddressCommands('eth0', ['203.0.113.100', '2001:db8:d::100']),
    ...formatDefaultRoutes(...DMZ_GATEWAYS),
  ])
  for (const { name } of [client, ...nodes]) {
    await runIpBatch(name, formatDefaultRoutes('192.168.1.1', '2001:db8:1::1'))
  }
  for (const { name } of nodes) await runIpBatch(name, ['link set eth1 up'])
  await disableChecksumOffload()
  return new DmzNetwork(firewall, nodes)
}

export class DmzNetwork {
  readonly firewall: NetnsHost
  readonly #nodes: readonly ClusterNode[]

  constructor(firewall: NetnsHost, nodes: readonly ClusterNode[]) {
    this.firewall = firewall
    this.#nodes = nodes
  }

  /** Configures `eth1` of all nodes. The MTU also applies to the firewall's interface in the DMZ. */
  async configureLink({ hasAddress, rpFilter, mtu }: DmzLink): Promise<void> {
    await runIpBatch('firewall', [`link set dmz mtu ${mtu}`])
    for (const node of this.#nodes) {
      const addresses = hasAddress
        ? formatAddressCommands('eth1', getDmzAddresses(node))
        : ['address flush dev eth1 scope global']
      await runIpBatch(node.name, [`link set eth1 mtu ${mtu}`, ...addresses])
      await node.host.run(['sysctl', '-w', 'net.ipv4.conf.all.rp_filter=0', `net.ipv4.conf.eth1.rp_filter=${rpFilter}`])
    }
  }

  /** Connects or disconnects both cables of a node. The LAN is first, so that the node cannot tell the others. */
  async setCables(node: string, state: 'up' | 'down'): Promise<void> {
    await run(['ip', '-batch', '-'], [node, formatDmzPort(node)].map((port) => `link set ${port} ${state}`).join('\n'))
  }

  /** Makes the firewall ignore ARP requests and neighbor solicitations in the DMZ, while it still forwards packets. */
  async setGatewaySilent(isSilent: boolean): Promise<void> {
    await this.firewall.run(['nft', '-f', '-'], isSilent ? SILENT_GATEWAY_RULES : 'delete table netdev silent')
  }

  /**
   * Returns how many packets the firewall has seen with a forged source (`forged`), or from the DMZ with more than
   * 1,400 bytes (`oversized`).
   */
  async countPackets(counter: 'forged' | 'oversized'): Promise<number> {
    const text = await this.firewall.run(['nft', 'list', 'counter', 'inet', 'firewall', counter])
    return Number(/packets (\d+)/.exec(text)?.[1])
  }

  /** Returns the node to which the firewall sends the packets for a Layer 2 address, according to its neighbor cache. */
  async findNextHop(ip: string): Promise<ClusterNode | undefined> {
    const entry = await this.firewall.run(['ip', 'neighbor', 'show', ip])
    return this.#nodes.find((node) => entry.includes(formatDmzMac(node)) || entry.includes(node.host.config.mac))
  }
}
