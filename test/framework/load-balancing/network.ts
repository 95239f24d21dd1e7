// SPDX-License-Identifier: Apache-2.0
/**
 * Builds a dual-stack network for six nodes, which have strict rp_filter. The switches are in the test's own namespace.
 *
 *   remote ── router ─┬─ lan (eth0, default route) ── nodes, client, API server
 *                     └─ dmz (eth1) ───────────────── nodes
 */
import { spawn } from 'node:child_process'
import type { TestContext } from 'node:test'
import { createScratchDirectory } from '../apiserver/scratch-directory.ts'
import { disableChecksumOffload } from '../netns/checksum-offload.ts'
import { formatEcmpHashSysctls } from '../netns/ecmp-hash.ts'
import { NetnsHost } from '../netns/netns-host.ts'
import { waitUntil } from '../netns/poll.ts'
import { run } from '../netns/run-command.ts'
import { applyNftScript } from '../nftables/conn-forwarding-fixture.ts'
import { BirdRouter } from '../routers/bird.ts'

/** Subnet N is 10.0.N.0/24 and fd00:0:N::/64. The Pods of node N are in subnet N. */
export type Subnet = number
/** `routed` is on no link, and is announced with BGP. */
export const SUBNETS = { lan: 101, dmz: 102, remote: 103, routed: 104 } as const
export const POD_CIDRS = '10.0.0.0/21,fd00::/45'
export const NODE_NUMBERS = [1, 2, 3, 4, 5, 6] as const
export const POD_NUMBERS = [1, 2, 3, 4, 5, 6, 7, 8] as const
/** The host number of the gateway in each subnet. */
export const GATEWAY = 254
export const API_SERVER_ADDRESS = formatAddresses(SUBNETS.lan, 1)[0]
export const AS_NUMBERS = { myASN: 64_500, peerASN: 64_501 } as const

/** Returns the IPv4 and the IPv6 address of a host number. */
export function formatAddresses(subnet: Subnet, host: number): readonly [string, string] {
  return [`10.0.${subnet}.${host}`, `fd00:0:${subnet}::${host}`]
}

/** Returns the InternalIPs of a node. */
export function formatNodeAddresses(node: number): readonly [string, string] {
  return formatAddresses(SUBNETS.lan, 10 + node)
}

/** Runs shell commands in a network namespace, and returns their output. */
export async function runIn(host: string, ...commands: readonly string[]): Promise<string> {
  return await run(['ip', 'netns', 'exec', host, 'sh', '-ec', commands.join('\n')])
}

/** Adds the nftables table `inet test` to a host for the duration of a test. */
export async function addTable(t: TestContext, host: string, contents: string): Promise<void> {
  await applyNftScript(host, `table inet test {\n${contents}\n}`)
  t.after(() => runIn(host, 'nft delete table inet test'))
}

/** Makes the kernel reject the agent's writes to an IPv4 table for the duration of a test, as another process owns it. */
export async function occupyTable(t: TestContext, host: string, table: string): Promise<void> {
  const owner = spawn('ip', ['netns', 'exec', host, 'nft', '--interactive'], { stdio: ['pipe', 'ignore', 'inherit'] })
  t.after(() => owner.kill())
  owner.stdin.write(`add table ip ${table}; delete table ip ${table}; add table ip ${table} { flags owner; }\n`)
  const isOwned = async () => (await runIn(host, 'nft list ruleset')).includes('flags owner')
  await waitUntil(isOwned, `an owner of the table ${table} on ${host}`, { timeoutMs: 30_000, intervalMs: 200 })
}

/** Adds the addresses of the host numbers to a link, and brings it up. */
export async function addAddresses(host: string, link: string, subnet: Subnet, numbers: readonly number[]) {
  const commands = numbers
    .map((number) => formatAddresses(subnet, number))
    .flatMap(([ipv4, ipv6]) => [`address add ${ipv4}/24 dev ${link}`, `address add ${ipv6}/64 dev ${link} nodad`])
  await run(['ip', '-n', host, '-batch', '-'], [...commands, `link set ${link} up`].join('\n'))
}

/** Selects the header fields of the router's ECMP hash (fib_multipath_hash_fields). A change moves most flows. */
export async function setEcmpHashFields(mask: number): Promise<void> {
  const settings = [...formatEcmpHashSysctls('ipv4', mask), ...formatEcmpHashSysctls('ipv6', mask)]
  await runIn('router', `sysctl ${settings.join(' ')}`)
}

/** Creates all hosts, and starts BIRD on the router. The port of a host on a switch is named `SWITCH-HOST`. */
export async function createNetwork(): Promise<void> {
  for (const name of ['lan', 'dmz']) await run(`ip link add ${name} up type bridge mcast_snooping 0`.split(' '))
  await run(`ip link set lan address 02:00:00:00:00:01`.split(' '))
  await run(`ip address add ${API_SERVER_ADDRESS}/24 dev lan`.split(' '))
  await createHost('router')
  await attachToSwitch('router', 'lan', GATEWAY)
  await attachToSwitch('router', 'dmz', GATEWAY)
  await createHostBehind('router', 'remote', SUBNETS.remote, [2])
  await setEcmpHashFields(0x37)
  await createHost('client')
  await attachToSwitch('client', 'lan', 2)
  await Promise.all(NODE_NUMBERS.map(createNode))
  await disableChecksumOffload()
  await startRouter()
}

async function createHost(host: string): Promise<void> {
  await run(['ip', 'netns', 'add', host])
  await runIn(
    host,
    'ip link set lo up',
    'sysctl net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv6.conf.default.accept_dad=0',
    'sysctl net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.default.rp_filter=0',
  )
}

async function attachToSwitch(host: string, name: 'lan' | 'dmz', number: number): Promise<void> {
  const link = name === 'lan' ? 'eth0' : 'eth1'
  await run(`ip link add ${name}-${host} up master ${name} type veth peer name ${link} netns ${host}`.split(' '))
  await addAddresses(host, link, SUBNETS[name], [number])
}

async function addDefaultRoutes(host: string, subnet: Subnet): Promise<void> {
  await runIn(host, ...formatAddresses(subnet, GATEWAY).map((ip) => `ip route add default via ${ip}`))
}

async function createHostBehind(gateway: string, host: string, subnet: Subnet, numbers: readonly number[]) {
  await createHost(host)
  await runIn(gateway, `ip link add veth0 type veth peer name eth0 netns ${host}`)
  await addAddresses(gateway, 'veth0', subnet, [GATEWAY])
  await addAddresses(host, 'eth0', subnet, numbers)
  await addDefaultRoutes(host, subnet)
}

async function createNode(node: number): Promise<void> {
  const host = `node-${node}`
  await createHost(host)
  await attachToSwitch(host, 'lan', 10 + node)
  await attachToSwitch(host, 'dmz', 10 + node)
  await addDefaultRoutes(host, SUBNETS.lan)
  await createHostBehind(host, `pods-${node}`, node, POD_NUMBERS)
  const podRoutes = NODE_NUMBERS.filter((other) => other !== node).flatMap((other) => {
    const [network, via] = [formatAddresses(other, 0), formatNodeAddresses(other)]
    return [`ip route add ${network[0]}/24 via ${via[0]}`, `ip route add ${network[1]}/64 via ${via[1]}`]
  })
  await runIn(host, ...podRoutes, 'sysctl net.ipv4.conf.all.rp_filter=1')
}

async function startRouter(): Promise<void> {
  const own = formatAddresses(SUBNETS.lan, GATEWAY)
  const host = new NetnsHost({
    name: 'router',
    address: own[0],
    mac: '',
    loopbackAddresses: [],
    routes: [],
    sysctls: {},
  })
  const session = { remoteAs: AS_NUMBERS.myASN, isPassive: true }
  const neighbors = NODE_NUMBERS.map(formatNodeAddresses).flatMap(([ipv4, ipv6]) => [
    { ...session, address: ipv4, localAddress: own[0], families: ['ipv4'] as const },
    { ...session, address: ipv6, localAddress: own[1], families: ['ipv6'] as const },
  ])
  const extra = ['ipv4', 'ipv6'].map((family) => `protocol kernel { merge paths on; ${family} { export all; }; }`)
  const router = new BirdRouter({ host, name: 'router', directory: createScratchDirectory('router') })
  await router.start({ asn: AS_NUMBERS.peerASN, routerId: own[0], neighbors, extra })
}
