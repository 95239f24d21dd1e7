// SPDX-License-Identifier: Apache-2.0
/**
 * Sandbox fixture that runs the nftables agent on real links. This process acts as the client and sends
 * the agents their forwarding lists.
 *
 *   client ── router ══ switch ══ node-1 … node-4, each with an echo Pod
 *
 * A few nftables rules stand in for kube-proxy, which the end-to-end tests run for real. Port 80 leads to the node's
 * local Pod, as with `externalTrafficPolicy: Local`. Port 81 leads to node-4's Pod, as with `Cluster`.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { join } from 'node:path'
import { awaitWithTimeout, systemClock } from '../../../src/lib/clock.ts'
import { type IpFamily } from '../../../src/net/ip.ts'
import { NftablesAgentClient } from '../../../src/nftables-agent/agent-client.ts'
import type { ForwardingCounters, ServiceForwardingRules } from '../../../src/nftables-agent/agent-protocol.ts'
import { mustParseIp } from '../builders/must-parse-ip.ts'
import { mention } from '../mention.ts'
import { disableChecksumOffload } from '../netns/checksum-offload.ts'
import { runIpBatch } from '../netns/ip-batch.ts'
import { LoggedProcess } from '../netns/logged-process.ts'
import { buildNativeTestTool } from '../netns/network-namespace.ts'
import { waitUntil } from '../netns/poll.ts'
import { run } from '../netns/run-command.ts'
import { getSandboxDirectory, initSandbox } from '../netns/sandbox.ts'

export const AGENT_BINARY = join(import.meta.dirname, '../../../build/native/nftables-agent')
/** The agent logs a warning about a table only when it restores what another program has changed. */
export const RESTORE_WARNING = /"level":"warn".*"table":/
export const PEER_TOOL = buildNativeTestTool('test/integration/netns/connections-peer.c')
export const SERVICE_IPS = ['192.0.2.80', '2001:db8:80::80'] as const
export const NODES = [1, 2, 3, 4] as const
/** In QEMU on a loaded machine, installing the first rules takes a minute, because the kernel loads ten modules. */
export const TIMEOUT_MS = process.env['METALLB_EMULATED'] ? 300_000 : 30_000
const DIRECTORY = getSandboxDirectory() ?? ''

export const getNodeAddress = (node: number, family: IpFamily) =>
  mustParseIp(family === 'ipv4' ? `10.0.0.${node}` : `fd00::${node}`)
export const buildNetnsCommand = (host: string, ...command: readonly string[]) => [
  'ip',
  'netns',
  'exec',
  host,
  ...command,
]
export const applyNftScript = (host: string, script: string) => run(buildNetnsCommand(host, 'nft', '-f', '-'), script)
export const listNftObjects = (host: string, ...args: readonly string[]) =>
  run(buildNetnsCommand(host, 'nft', 'list', ...args))

/** Compiles the agent with sanitizers unless it is up to date, and returns the path of the binary. */
export async function buildSanitizedAgent(): Promise<string> {
  const root = join(import.meta.dirname, '../../..')
  await run([join(root, 'tools/test/build-test-programs'), 'sanitized'])
  return join(root, 'build/test/nftables-agent')
}

const cleanups: (() => void)[] = []

/** Starts a process on a host. `stopForwardingFixture` kills it. */
export function startOnHost(host: string, command: readonly string[], name = host): LoggedProcess {
  const child = new LoggedProcess({ name, command: buildNetnsCommand(host, ...command) }, DIRECTORY)
  cleanups.push(() => child.signal('SIGKILL'))
  return child
}

/**
 * Returns a node's default forwarding list. Each node forwards to the next, so the eighth hop returns a packet to the
 * node where it arrived.
 */
export function buildForwardingList(node: number): ServiceForwardingRules {
  const next = (node % NODES.length) + 1
  const links = [{ name: 'uplink', role: 'ingress' }] as const
  const finds = [`10.0.0.${next}`, `fd00::${next}`].flatMap((target, family) =>
    [80, 81].map((port) => ({
      ip: mustParseIp(SERVICE_IPS[family] ?? ''),
      port,
      targets: [target, target].map(mustParseIp),
      links,
    })),
  )
  return { forwards: finds, rejects: SERVICE_IPS.map(mustParseIp) }
}

/** One node's nftables agent process, together with the client that its speaker would use. */
export class NftablesAgentFixture {
  readonly host: string
  readonly socketPath: string
  readonly #list: ServiceForwardingRules
  #process: LoggedProcess | undefined
  #rules: NftablesAgentClient | undefined

  constructor(node: number) {
    this.host = `node-${node}`
    this.socketPath = join(DIRECTORY, `${node}.sock`)
    this.#list = buildForwardingList(node)
    cleanups.push(() => this.#rules?.close())
  }

  get process(): LoggedProcess {
    return this.#process ?? assert.fail('the agent was not started')
  }

  get rules(): NftablesAgentClient {
    return this.#rules ?? assert.fail('no speaker is connected')
  }

  /** Kills the agent if it is running, and starts `command` with the capabilities of the agent's container. */
  async restart(command: readonly string[] = [AGENT_BINARY], capabilities = '-all,+net_admin'): Promise<void> {
    this.#process?.signal('SIGKILL')
    await this.#process?.waitForExit()
    this.#process = startOnHost(this.host, [
      'setpriv',
      '--bounding-set',
      capabilities,
      ...command,
      `--socket=${this.socketPath}`,
    ])
    await this.#process.waitForLog(mention('waiting for', 'list'), TIMEOUT_MS)
  }

  /** Restarts the agent without tables, and thus with full token buckets and a closed circuit breaker. */
  async reset(packetsPerSecond: number): Promise<void> {
    await this.#rules?.remove()
    this.#rules?.close()
    await this.restart([AGENT_BINARY, `--packets-per-second=${packetsPerSecond}`])
  }

  /** Returns the counter `limited` of one IP family. Unlike `readCounters`, it keeps the current list. */
  async countLimitedPackets(family: IpFamily): Promise<number> {
    const listing = await listNftObjects(this.host, 'counter', family === 'ipv4' ? 'ip' : 'ip6', 'metallb', 'limited')
    return Number(/packets (\d+)/.exec(listing)?.[1])
  }

  /** Connects as a new speaker, sends the forwarding list and waits for the acknowledgement. */
  async sendList(list = this.#list): Promise<void> {
    this.#rules?.close()
    this.#rules = new NftablesAgentClient({
      socketPath: this.socketPath,
      tables: ['forwarding'],
      clock: systemClock,
      onChange: () => {},
    })
    this.#rules.set('default/echo', list)
    this.#rules.start()
    await this.waitForCommit()
  }

  async waitForCommit(): Promise<void> {
    const acknowledged = await awaitWithTimeout(
      systemClock,
      TIMEOUT_MS,
      this.rules.waitUntilWritten().then(() => true),
    )
    assert.ok(acknowledged, this.process.describe())
  }

  /** Returns the agent's current counters. It resends the list, because the agent replies to a commit immediately. */
  async readCounters(): Promise<ForwardingCounters> {
    await this.sendList()
    assert.deepEqual(this.rules.state, { code: 'writing' })
    return this.rules.counters
  }

  async listTableFamilies(): Promise<string[]> {
    return (await listNftObjects(this.host, 'tables')).match(/\w+(?= metallb)/g) ?? []
  }

  /** Stops the agent with SIGTERM, and fails if the agent or a sanitizer exits with an error. */
  async stop(): Promise<void> {
    this.process.signal('SIGTERM')
    this.#rules?.close()
    assert.equal(await this.process.waitForExit(), 0, this.process.log)
  }
}

/** `ip` commands, by uplink type, that build a node's interface `uplink` from eth0 and eth1. */
const UPLINKS: Readonly<Record<string, string>> = {
  cable: 'link set eth0 name uplink',
  vlan: 'link set eth0 up\nlink add link eth0 name uplink type vlan id 7',
  bond: 'link add uplink type bond mode active-backup\nlink set eth0 master uplink\nlink set eth1 master uplink',
}

type Agents = [NftablesAgentFixture, NftablesAgentFixture, NftablesAgentFixture, NftablesAgentFixture]

/**
 * Builds the network and returns the four agents, not yet started. The nodes get the uplink types round-robin, and the
 * router bridges them all.
 */
export async function buildForwardingNetwork(uplinks?: readonly string[]): Promise<Agents> {
  const agents = await buildNetworkWithOffload(uplinks)
  await disableChecksumOffload()
  return agents
}

/** Like `buildForwardingNetwork`, but keeps segmentation and checksum offload, for benchmarks and packet counts. */
export async function buildNetworkWithOffload(uplinks: readonly string[] = ['cable']): Promise<Agents> {
  initSandbox()
  const hosts = ['router', ...NODES.flatMap((node) => [`node-${node}`, `pod-${node}`])]
  const settings = ['ipv6/conf/all/forwarding=1', 'ipv6/conf/default/accept_dad=0', 'ipv4/ip_forward=1']
  const writes = settings.map((setting) => setting.replace(/(.*)=(.)/, 'echo $2 >/proc/sys/net/$1')).join('; ')
  await run(['sh', '-c', writes])
  await run(['ip', '-batch', '-'], hosts.map((host) => `netns add ${host}`).join('\n'))
  await run(['ip', '-all', 'netns', 'exec', 'sh', '-c', writes])
  const client = [
    'link add out type veth peer name outside netns router',
    ...buildAddressCommands('out', '198.51.100.7/24', 'fd01::7'),
  ]
  // A delayed ACK would be sent 40 ms after `countBrokenConnections` returns, when a test may already have removed the
  // rules.
  const routes = buildDefaultRoutes('198.51.100.1', 'fd01::1').map((route) => `${route} quickack 1`)
  await run(['ip', '-batch', '-'], [...client, ...routes].join('\n'))
  const pickUplink = (node: number) => uplinks[(node - 1) % uplinks.length] ?? ''
  await runIpBatch('router', [
    'link add switch type bridge mcast_snooping 0',
    ...buildAddressCommands('switch', '10.0.0.254/24', 'fd00::254'),
    ...buildAddressCommands('outside', '198.51.100.1/24', 'fd01::1'),
    'route add blackhole 198.18.0.0/15', // Without it, the resets for a flood would cause ICMP errors, which are forwarded too.
    'route add blackhole 2001:2::/48',
    ...NODES.flatMap((node) => buildSwitchPortCommands(node, pickUplink(node))),
  ])
  await Promise.all(NODES.map((node) => buildNode(node, pickUplink(node))))
  return [
    new NftablesAgentFixture(1),
    new NftablesAgentFixture(2),
    new NftablesAgentFixture(3),
    new NftablesAgentFixture(4),
  ]
}

const buildDefaultRoutes = (ipv4: string, ipv6: string) => [
  `route add default via ${ipv4}`,
  `route add ::/0 via ${ipv6}`,
]

export function buildAddressCommands(link: string, ipv4: string, ipv6: string): string[] {
  return [`address add ${ipv4} dev ${link}`, `address add ${ipv6}/64 dev ${link} nodad`, `link set ${link} up`]
}

function buildSwitchPortCommands(node: number, uplink: string): string[] {
  return (uplink === 'bond' ? [0, 1] : [0]).flatMap((cable) => {
    const port = `port${node}${cable}`
    const tagged = [`link set ${port} up`, `link add link ${port} name v${port} type vlan id 7`]
    return [
      `link add ${port} type veth peer name eth${cable} netns node-${node}`,
      ...(uplink === 'vlan'
        ? [...tagged, `link set v${port} master switch up`]
        : [`link set ${port} master switch up`]),
    ]
  })
}

async function buildNode(node: number, uplink: string): Promise<void> {
  await runIpBatch(`node-${node}`, [
    UPLINKS[uplink] ?? assert.fail(`there is no uplink ${uplink}`),
    'link set lo up',
    ...buildAddressCommands('uplink', `10.0.0.${node}/24`, `fd00::${node}`),
    `link add cali1 type veth peer name eth0 netns pod-${node}`,
    ...buildAddressCommands('cali1', `10.244.${node}.1/24`, `fd02:${node}::1`),
    ...buildDefaultRoutes('10.0.0.254', 'fd00::254'),
    ...(node === 4 ? [] : ['route add 10.244.4.0/24 via 10.0.0.4', 'route add fd02:4::/64 via fd00::4']),
  ])
  const podAddresses = buildAddressCommands('eth0', `10.244.${node}.2/24`, `fd02:${node}::2`)
  await runIpBatch(`pod-${node}`, [...podAddresses, ...buildDefaultRoutes(`10.244.${node}.1`, `fd02:${node}::1`)])
  await applyNftScript(`node-${node}`, buildKubeProxyRules(node))
  await startOnHost(`pod-${node}`, [PEER_TOOL, 'echo']).waitForLog('ready', TIMEOUT_MS)
}

/** Returns the nftables rules that stand in for kube-proxy on a node. */
export function buildKubeProxyRules(node: number): string {
  return `table inet proxy {
    chain services {
      ip daddr ${SERVICE_IPS[0]} meta l4proto { tcp, udp } th dport 80 dnat ip to 10.244.${node}.2
      ip6 daddr ${SERVICE_IPS[1]} tcp dport 80 dnat ip6 to fd02:${node}::2
      ip daddr ${SERVICE_IPS[0]} tcp dport 81 meta mark set 0x4000 dnat ip to 10.244.4.2:80
      ip6 daddr ${SERVICE_IPS[1]} tcp dport 81 meta mark set 0x4000 dnat ip6 to [fd02:4::2]:80
    }
    chain in { type nat hook prerouting priority -100; jump services; }
    chain own { type nat hook output priority -100; jump services; }
    chain out { type nat hook postrouting priority 100; meta mark & 0x4000 != 0 masquerade; }
    chain through { type filter hook forward priority 0; ct state invalid drop; }
  }`
}

/** Makes the router send both Service addresses to the node. */
export async function routeServicesToNode(node: number): Promise<void> {
  const [ipv4, ipv6] = SERVICE_IPS
  await runIpBatch('router', [`route replace ${ipv4} via 10.0.0.${node}`, `route replace ${ipv6} via fd00::${node}`])
}

/** Opens `each` connections per address and port through the node, and asserts that each gets an echo. */
export async function openConnectionsViaNode(
  node: number,
  each: number,
  addresses: readonly string[] = SERVICE_IPS,
): Promise<Socket[]> {
  await routeServicesToNode(node)
  const ends = addresses.flatMap((host) => [80, 81].map((port) => ({ host, port, noDelay: true })))
  const sockets = ends.flatMap((end) => Array.from({ length: each }, () => connect(end).on('error', () => {})))
  cleanups.push(() => destroySockets(sockets))
  assert.equal(await countBrokenConnections(sockets), 0)
  return sockets
}

/** Sends a byte on each connection and returns how many are reset. Throws if one gets neither an echo nor a reset. */
export async function countBrokenConnections(sockets: readonly Socket[]): Promise<number> {
  const signal = AbortSignal.timeout(TIMEOUT_MS)
  const results = sockets.map(async (socket) => {
    if (socket.destroyed) return false
    socket.write('?')
    return await once(socket, 'data', { signal: AbortSignal.any([signal]) }).then(
      () => true,
      () => (signal.aborted ? assert.fail(`a connection to ${socket.remoteAddress} hangs`) : false),
    )
  })
  return (await Promise.all(results)).filter((acknowledged) => !acknowledged).length
}

export function destroySockets(sockets: readonly Socket[]): void {
  for (const socket of sockets) socket.destroy()
}

/** Polls until the condition holds, for changes that the kernel or an agent makes asynchronously. */
export async function waitForCondition(
  description: string,
  condition: () => boolean | Promise<boolean>,
): Promise<void> {
  await waitUntil(condition, description, TIMEOUT_MS)
}

/** Kills all processes and closes all sockets, so that this process can exit with the result of its tests. */
export function stopForwardingFixture(): void {
  for (const cleanup of cleanups.splice(0)) cleanup()
  process.channel?.unref() // This is the IPC channel to the sandbox launcher.
}
