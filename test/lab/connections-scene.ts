// SPDX-License-Identifier: Apache-2.0
/**
 * Sandbox fixture that runs the connection forwarding agent on real links. This process acts as the client and sends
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
import { run } from '../../lab/command.ts'
import { Program } from '../../lab/program.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { until } from '../../lab/wait.ts'
import { ConnectionRules } from '../../src/connections/client.ts'
import type { ConnectionCounters, ConnectionList } from '../../src/connections/codec.ts'
import { systemClock, within } from '../../src/lib/clock.ts'
import { type Ip, parseIp } from '../../src/lib/ip.ts'
import { buildTool } from './wire-namespace.ts'

export const PROGRAM = join(import.meta.dirname, '../../build/native/connections')
export const PEER = buildTool('test/lab/connections-peer.c')
export const ADDRESSES = ['192.0.2.80', '2001:db8:80::80'] as const
export const NODES = [1, 2, 3, 4] as const
/** In QEMU on a loaded machine, installing the first rules takes a minute, because the kernel loads ten modules. */
export const PATIENCE_MS = process.env['METALLB_EMULATED'] ? 300_000 : 30_000
const DIRECTORY = sandboxDirectory() ?? ''

export const ip = (text: string): Ip => parseIp(text) ?? assert.fail(text)
export const inside = (host: string, ...command: readonly string[]) => ['ip', 'netns', 'exec', host, ...command]
export const nft = (host: string, script: string) => run(inside(host, 'nft', '-f', '-'), script)
export const listed = (host: string, ...what: readonly string[]) => run(inside(host, 'nft', 'list', ...what))

const endings: (() => void)[] = []

/** Starts a process on a host. `stopForwardingFixture` kills it. */
export function start(host: string, command: readonly string[], name = host): Program {
  const program = new Program({ name, command: inside(host, ...command) }, DIRECTORY)
  endings.push(() => program.signal('SIGKILL'))
  return program
}

/**
 * Returns a node's default forwarding list. Each node forwards to the next, so the fourth hop returns a packet to the
 * node where it arrived.
 */
export function listOf(node: number): ConnectionList {
  const next = (node % NODES.length) + 1
  const links = [{ name: 'uplink', role: 'ingress' }] as const
  const finds = [`10.0.0.${next}`, `fd00::${next}`].flatMap((asked, family) =>
    [80, 81].map((port) => ({ ip: ip(ADDRESSES[family] ?? ''), port, ask: NODES.map(() => ip(asked)), links })),
  )
  return { finds, rejects: ADDRESSES.map(ip) }
}

/** One node's forwarding agent process, together with the client that its speaker would use. */
export class Writer {
  readonly host: string
  readonly socketPath: string
  readonly #list: ConnectionList
  #program: Program | undefined
  #rules: ConnectionRules | undefined

  constructor(node: number) {
    this.host = `node-${node}`
    this.socketPath = join(DIRECTORY, `${node}.sock`)
    this.#list = listOf(node)
    endings.push(() => this.#rules?.close())
  }

  get program(): Program {
    return this.#program ?? assert.fail('the agent was not started')
  }

  get rules(): ConnectionRules {
    return this.#rules ?? assert.fail('no speaker is connected')
  }

  /** Kills the agent if it is running, and starts `command` with the capabilities of the agent's container. */
  async restart(command: readonly string[] = [PROGRAM], rights = '-all,+net_admin'): Promise<void> {
    this.#program?.signal('SIGKILL')
    await this.#program?.ended()
    this.#program = start(this.host, ['setpriv', '--bounding-set', rights, ...command, `--socket=${this.socketPath}`])
    await this.#program.said('waiting for the list', PATIENCE_MS)
  }

  /** Connects as a new speaker, sends the forwarding list and waits for the acknowledgement. */
  async tell(list = this.#list): Promise<void> {
    this.#rules?.close()
    this.#rules = new ConnectionRules({ socketPath: this.socketPath, clock: systemClock, onChange: () => {} })
    this.#rules.set('default/echo', list)
    this.#rules.begin()
    await this.written()
  }

  async written(): Promise<void> {
    const answered = await within(
      systemClock,
      PATIENCE_MS,
      this.rules.written().then(() => true),
    )
    assert.ok(answered, this.program.describe())
  }

  /** Returns the agent's current counters. It resends the list, because the agent replies to a commit immediately. */
  async count(): Promise<ConnectionCounters> {
    await this.tell()
    assert.deepEqual(this.rules.state, { code: 'writing' })
    return this.rules.counters
  }

  async tables(): Promise<string[]> {
    return (await listed(this.host, 'tables')).match(/\w+(?= metallb)/g) ?? []
  }

  /** Stops the agent with SIGTERM, and fails if the agent or a sanitizer exits with an error. */
  async stop(): Promise<void> {
    this.program.signal('SIGTERM')
    this.#rules?.close()
    assert.equal(await this.program.ended(), 0, this.program.log)
  }
}

/** `ip` commands, by uplink type, that build a node's interface `uplink` from eth0 and eth1. */
const UPLINKS: Readonly<Record<string, string>> = {
  cable: 'link set eth0 name uplink',
  vlan: 'link set eth0 up\nlink add link eth0 name uplink type vlan id 7',
  bond: 'link add uplink type bond mode active-backup\nlink set eth0 master uplink\nlink set eth1 master uplink',
}

/**
 * Builds the network and returns the four agents, not yet started. The nodes get the uplink types round-robin, and the
 * router bridges them all.
 */
export async function buildScene(uplinks: readonly string[] = ['cable']): Promise<[Writer, Writer, Writer, Writer]> {
  await settleIn()
  const hosts = ['router', ...NODES.flatMap((node) => [`node-${node}`, `pod-${node}`])]
  const settings = ['ipv6/conf/all/forwarding=1', 'ipv6/conf/default/accept_dad=0', 'ipv4/ip_forward=1']
  const writes = settings.map((setting) => setting.replace(/(.*)=(.)/, 'echo $2 >/proc/sys/net/$1')).join('; ')
  await run(['sh', '-c', writes])
  await run(['ip', '-batch', '-'], hosts.map((host) => `netns add ${host}`).join('\n'))
  await run(['ip', '-all', 'netns', 'exec', 'sh', '-c', writes])
  const client = [
    'link add out type veth peer name outside netns router',
    ...addressed('out', '198.51.100.7/24', 'fd01::7'),
  ]
  // A delayed ACK would be sent 40 ms after `countBrokenConnections` returns, when a test may already have removed the
  // rules.
  const routes = routed('198.51.100.1', 'fd01::1').map((route) => `${route} quickack 1`)
  await run(['ip', '-batch', '-'], [...client, ...routes].join('\n'))
  const uplinkOf = (node: number) => uplinks[(node - 1) % uplinks.length] ?? ''
  await configure('router', [
    'link add switch type bridge mcast_snooping 0',
    ...addressed('switch', '10.0.0.254/24', 'fd00::254'),
    ...addressed('outside', '198.51.100.1/24', 'fd01::1'),
    'route add blackhole 198.18.0.0/15', // Without it, the resets for a flood would cause ICMP errors, which are forwarded too.
    ...NODES.flatMap((node) => plugged(node, uplinkOf(node))),
  ])
  await Promise.all(NODES.map((node) => buildNode(node, uplinkOf(node))))
  return [new Writer(1), new Writer(2), new Writer(3), new Writer(4)]
}

export const configure = (host: string, lines: readonly string[]) =>
  run(['ip', '-n', host, '-batch', '-'], lines.join('\n'))
const routed = (ipv4: string, ipv6: string) => [`route add default via ${ipv4}`, `route add ::/0 via ${ipv6}`]

export function addressed(link: string, ipv4: string, ipv6: string): string[] {
  return [`address add ${ipv4} dev ${link}`, `address add ${ipv6}/64 dev ${link} nodad`, `link set ${link} up`]
}

function plugged(node: number, uplink: string): string[] {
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
  await configure(`node-${node}`, [
    UPLINKS[uplink] ?? assert.fail(`there is no uplink ${uplink}`),
    'link set lo up',
    ...addressed('uplink', `10.0.0.${node}/24`, `fd00::${node}`),
    `link add cali1 type veth peer name eth0 netns pod-${node}`,
    ...addressed('cali1', `10.244.${node}.1/24`, `fd02:${node}::1`),
    ...routed('10.0.0.254', 'fd00::254'),
    ...(node === 4 ? [] : ['route add 10.244.4.0/24 via 10.0.0.4', 'route add fd02:4::/64 via fd00::4']),
  ])
  const own = addressed('eth0', `10.244.${node}.2/24`, `fd02:${node}::2`)
  await configure(`pod-${node}`, [...own, ...routed(`10.244.${node}.1`, `fd02:${node}::1`)])
  await nft(`node-${node}`, proxyRules(node))
  await start(`pod-${node}`, [PEER, 'echo']).said('ready', PATIENCE_MS)
}

/** Returns the nftables rules that stand in for kube-proxy on a node. */
export function proxyRules(node: number): string {
  return `table inet proxy {
    chain services {
      ip daddr ${ADDRESSES[0]} meta l4proto { tcp, udp } th dport 80 dnat ip to 10.244.${node}.2
      ip6 daddr ${ADDRESSES[1]} tcp dport 80 dnat ip6 to fd02:${node}::2
      ip daddr ${ADDRESSES[0]} tcp dport 81 meta mark set 0x4000 dnat ip to 10.244.4.2:80
      ip6 daddr ${ADDRESSES[1]} tcp dport 81 meta mark set 0x4000 dnat ip6 to [fd02:4::2]:80
    }
    chain in { type nat hook prerouting priority -100; jump services; }
    chain own { type nat hook output priority -100; jump services; }
    chain out { type nat hook postrouting priority 100; meta mark & 0x4000 != 0 masquerade; }
    chain through { type filter hook forward priority 0; ct state invalid drop; }
  }`
}

/** Makes the router send both Service addresses to the node. */
export async function moveTo(node: number): Promise<void> {
  const [ipv4, ipv6] = ADDRESSES
  await configure('router', [`route replace ${ipv4} via 10.0.0.${node}`, `route replace ${ipv6} via fd00::${node}`])
}

/** Opens `each` connections per address and port through the node, and asserts that each gets an echo. */
export async function openAt(node: number, each: number, addresses: readonly string[] = ADDRESSES): Promise<Socket[]> {
  await moveTo(node)
  const ends = addresses.flatMap((host) => [80, 81].map((port) => ({ host, port, noDelay: true })))
  const sockets = ends.flatMap((end) => Array.from({ length: each }, () => connect(end).on('error', () => {})))
  endings.push(() => close(sockets))
  assert.equal(await broken(sockets), 0)
  return sockets
}

/** Sends a byte on each connection and returns how many are reset. Throws if one gets neither an echo nor a reset. */
export async function broken(sockets: readonly Socket[]): Promise<number> {
  const signal = AbortSignal.timeout(PATIENCE_MS)
  const answers = sockets.map(async (socket) => {
    if (socket.destroyed) return false
    socket.write('?')
    return await once(socket, 'data', { signal: AbortSignal.any([signal]) }).then(
      () => true,
      () => (signal.aborted ? assert.fail(`a connection to ${socket.remoteAddress} hangs`) : false),
    )
  })
  return (await Promise.all(answers)).filter((answered) => !answered).length
}

export function close(sockets: readonly Socket[]): void {
  for (const socket of sockets) socket.destroy()
}

/** Polls until the condition holds, for changes that the kernel or an agent makes asynchronously. */
export async function eventually(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  await until(
    async () => (await holds()) || undefined,
    () => `timed out waiting until ${what}`,
    PATIENCE_MS,
  )
}

/** Kills all processes and closes all sockets, so that this process can exit with the result of its tests. */
export function leave(): void {
  for (const end of endings.splice(0)) end()
  process.channel?.unref() // This is the IPC channel to the sandbox launcher.
}
