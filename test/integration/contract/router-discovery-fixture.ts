// SPDX-License-Identifier: Apache-2.0
/**
 * Fixture for router discovery tests: a veth pair into another namespace, router discovery on the local end, and ICMPv6
 * frames to inject.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { systemClock } from '../../../src/lib/clock.ts'
import type { LinkMonitor } from '../../../src/net/links.ts'
import { decodeHex, parseMac } from '../../../src/net/mac-and-hex.ts'
import type { RouterDiscovery } from '../../../src/net/router-discovery.ts'
import { startLinkMonitor } from '../../../src/os/link-monitor.ts'
import { createRouterDiscovery } from '../../../src/os/router-discovery.ts'
import { enableIpv6, runIp } from '../../framework/netns/network-namespace.ts'
import { waitUntil } from '../../framework/netns/poll.ts'

/**
 * Empty network namespace with its own PID namespace. Everything in it is killed by `close`, or when this process exits
 * for any reason.
 */
export class PeerNamespace {
  readonly #holder: ChildProcess
  readonly #children: ChildProcess[] = []

  /** `holder` is the process that created the namespaces and keeps them alive. */
  constructor(holder: ChildProcess) {
    this.#holder = holder
  }

  static async create(): Promise<PeerNamespace> {
    const unshareArgs = [
      'unshare',
      '-n',
      '-p',
      '--fork',
      '--kill-child',
      'sh',
      '-c',
      'echo ready; while :; do sleep 1000; done',
    ]
    const holder = spawn('setpriv', ['--pdeathsig', 'KILL', ...unshareArgs], { stdio: ['ignore', 'pipe', 'inherit'] })
    await once(holder.stdout, 'data')
    return new PeerNamespace(holder)
  }

  /** Moves a network interface into the namespace. */
  moveInterface(name: string): void {
    runIp('link', 'set', name, 'netns', String(this.#holder.pid))
  }

  command(...command: readonly string[]): [string, string[]] {
    const namespaces = `/proc/${this.#holder.pid}/ns`
    return ['nsenter', [`--net=${namespaces}/net`, `--pid=${namespaces}/pid_for_children`, ...command]]
  }

  run(...command: readonly string[]): string {
    const [executable, args] = this.command(...command)
    return execFileSync(executable, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] })
  }

  start(...command: readonly string[]): ChildProcess {
    const [executable, args] = this.command(...command)
    const child = spawn(executable, args, { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#children.push(child)
    return child
  }

  async close(): Promise<void> {
    const all = [this.#holder, ...this.#children].filter(({ exitCode, signalCode }) => exitCode === null && !signalCode)
    const exits = all.map((child) => once(child, 'exit'))
    this.#holder.kill('SIGKILL')
    await Promise.all(exits)
  }
}

/** Returns an array to which each line of the child's stdout is appended as it arrives. */
export function collectStdoutLines({ stdout }: ChildProcess): string[] {
  const lines: string[] = []
  if (stdout) createInterface({ input: stdout }).on('line', (line) => lines.push(line))
  return lines
}

export type RouterDiscoveryFixture = Readonly<{
  links: LinkMonitor
  routers: RouterDiscovery
  /** Space-separated neighbor addresses on `near`, one entry per change. */
  neighborChanges: string[]
  /** Messages of the errors that router discovery reported. */
  errors: string[]
  linkLocal(): string
  close(): void
}>

/** Creates router discovery in this namespace. No interface is watched yet. */
export function createRouterDiscoveryFixture({ isSpeaker = false } = {}): RouterDiscoveryFixture {
  const links = startLinkMonitor()
  const errors: string[] = []
  const neighborChanges: string[] = []
  const routers = createRouterDiscovery({
    links,
    clock: systemClock,
    random: Math.random,
    isSpeaker,
    onError: (error) => errors.push(error.message),
  })
  routers.onChange(() => neighborChanges.push(routers.listRouters('near').join(' ')))
  return {
    links,
    routers,
    neighborChanges,
    errors,
    linkLocal: () => links.list().find(({ name }) => name === 'near')?.linkLocal ?? '',
    close: () => {
      routers.close()
      links.close()
    },
  }
}

/**
 * Creates the veth pair `near` and `far` with IPv6. `far` is left down, because the caller may move it to another
 * namespace.
 */
export function createVethPair(): void {
  runIp('link', 'add', 'near', 'type', 'veth', 'peer', 'name', 'far')
  enableIpv6('near')
  runIp('link', 'set', 'near', 'up')
}

export async function waitForLinkLocal({ linkLocal }: RouterDiscoveryFixture): Promise<void> {
  await waitUntil(() => linkLocal() !== '', 'a link-local address')
}

export type Icmpv6MessageSpec = Readonly<{
  from: string
  hopLimit?: number
  message: string
  corruptChecksum?: boolean
}>

/**
 * Returns an Ethernet frame that carries an ICMPv6 message to all nodes. `from` is the IPv6 source address as 32 hex
 * digits.
 */
export function buildIcmpv6Frame({
  from,
  hopLimit = 255,
  message,
  corruptChecksum = false,
}: Icmpv6MessageSpec): Uint8Array {
  const icmp = decodeHex(message)
  const bytes = new Uint8Array(54 + icmp.length)
  const view = new DataView(bytes.buffer)
  bytes.set(decodeHex('333300000001'), 0)
  bytes.set(parseMac('02:00:00:00:00:ff') ?? [], 6)
  bytes.set(decodeHex('86dd 60000000'), 12)
  view.setUint16(18, icmp.length)
  bytes.set([58, hopLimit], 20)
  bytes.set(decodeHex(from), 22)
  bytes.set(decodeHex('ff020000000000000000000000000001'), 38)
  bytes.set(icmp, 54)
  view.setUint16(56, 0)
  view.setUint16(56, computeChecksum(bytes.subarray(22), icmp.length) ^ (corruptChecksum ? 1 : 0))
  return bytes
}

/** Computes the ICMPv6 checksum over the pseudo-header and the message (RFC 4443 §2.3). */
function computeChecksum(bytes: Uint8Array, length: number): number {
  let sum = length + 58
  for (let offset = 0; offset < bytes.length; offset++) sum += (bytes[offset] ?? 0) << (offset % 2 === 0 ? 8 : 0)
  while (sum > 0xffff) sum = (sum >>> 16) + (sum & 0xffff)
  return ~sum & 0xffff
}
