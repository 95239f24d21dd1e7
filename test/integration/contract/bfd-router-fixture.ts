// SPDX-License-Identifier: Apache-2.0
/** Fixture with two veth pairs to a separate network namespace, in which a child process runs the far BFD fast path. */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { startBfdFastPath } from '../../../src/os/bfd-fast-path.ts'
import { waitUntil } from '../../framework/netns/poll.ts'
import type { BfdRouterFixture, RemoteBfdFastPath } from './bfd-router-suite.ts'

const PEER_SCRIPT = join(import.meta.dirname, 'bfd-router-peer-process.ts')
const TIMEOUT_MS = 10_000

/** Raw UDP datagrams to send, bypassing the fast path. */
type RawDatagramSpec = Readonly<{
  to: string
  port: number
  from: string
  ttl: number
  bytes: Uint8Array
  times: number
}>

export type KernelBfdFixture = BfdRouterFixture &
  Readonly<{
    /** Enables or disables IPv4 forwarding on one side. */
    setForwarding(side: 'near' | 'far', forwards: boolean): void
    sendRaw(spec: RawDatagramSpec): Promise<void>
    /** Deletes the first veth pair and recreates it with the same names and addresses. */
    recreateLink(): Promise<void>
  }>

type RpcCall = (method: string, ...args: readonly unknown[]) => Promise<unknown>

/** Child process that runs the far fast path. It exits when its stdin closes. */
class PeerProcess {
  readonly process: ChildProcess
  readonly #pendingReplies: ((line: string) => void)[] = []

  constructor() {
    this.process = spawn('unshare', ['-n', process.execPath, PEER_SCRIPT], { stdio: ['pipe', 'pipe', 'inherit'] })
    assert.ok(this.process.stdout)
    createInterface({ input: this.process.stdout }).on('line', (line) => this.#pendingReplies.shift()?.(line))
  }

  readonly call: RpcCall = async (...call) => {
    const text = JSON.stringify(call, (_, value) =>
      value instanceof Uint8Array || value?.type === 'Buffer'
        ? { hex: Buffer.from(value.data ?? value).toString('hex') }
        : value,
    )
    const reply = new Promise<string>((resolve) => this.#pendingReplies.push(resolve))
    this.process.stdin?.write(`${text}\n`)
    return JSON.parse(await reply, (_, value) => (value?.hex === undefined ? value : Buffer.from(value.hex, 'hex')))
  }

  run(...command: readonly string[]): void {
    const args = ['-t', String(this.process.pid), '-n', ...command]
    execFileSync('nsenter', args, { stdio: ['ignore', 'pipe', 'inherit'] })
  }

  async stop(): Promise<void> {
    this.process.stdin?.end()
    if (this.process.exitCode === null) await once(this.process, 'exit')
  }
}

/** Returns a proxy that turns each method call into an RPC of the same name to the far fast path. */
function createRemoteProxy(call: RpcCall): RemoteBfdFastPath {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- the border: bfd-router-peer-process.ts answers to these names
  return new Proxy(
    {},
    {
      get:
        (_, name) =>
        (...args: readonly unknown[]) =>
          call(String(name), ...args),
    },
  ) as RemoteBfdFastPath
}

/**
 * Connects `near` to `far` and `near2` to `far2`. Both far ends have the same link-local address, and `far` has a
 * second address per IP family.
 */
function createVethPairs(peer: PeerProcess, suffixes: readonly string[]): void {
  const pid = String(peer.process.pid)
  const commands = suffixes.flatMap((suffix) => [
    `link add near${suffix} type veth peer name far${suffix}`,
    `link set far${suffix} netns ${pid}`,
  ])
  const second = ['address add 198.51.0.9/24 dev far', 'address add fd51::9/64 dev far nodad']
  runIpBatch([...commands, 'link set lo up', ...buildAddressCommands('near', 1, suffixes)].join('\n'))
  runIpBatch([...buildAddressCommands('far', 2, suffixes), ...second].join('\n'), pid)
}

/**
 * Runs the commands in a single `ip -batch` process, because one process per command would dominate the test's run
 * time.
 */
function runIpBatch(commands: string, pid = String(process.pid)): void {
  execFileSync('nsenter', ['-t', pid, '-n', 'ip', '-batch', '-'], {
    input: commands,
    stdio: ['pipe', 'pipe', 'inherit'],
  })
}

function buildAddressCommands(name: 'near' | 'far', host: number, suffixes: readonly string[]): readonly string[] {
  return suffixes.flatMap((suffix, at) => [
    `link set ${name}${suffix} addrgenmode none`,
    `link set ${name}${suffix} up`,
    `address add 198.51.${at}.${host}/24 dev ${name}${suffix}`,
    `address add fd51:${at}::${host}/64 dev ${name}${suffix} nodad`,
    `address add fe80::${host}/64 dev ${name}${suffix} nodad`,
  ])
}

/** Waits until both ends of every link are up. Before that, the kernel drops packets. */
async function waitForLinksUp(pid: string): Promise<void> {
  await waitUntil(() => areLinksUp(String(process.pid)) && areLinksUp(pid), 'both ends of each link are up')
}

function areLinksUp(pid: string): boolean {
  const text = execFileSync('nsenter', ['-t', pid, '-n', 'ip', '-json', 'link'], { encoding: 'utf8' })
  const links: { ifname: string; operstate: string }[] = JSON.parse(text)
  return links.every(({ ifname, operstate }) => !/^(near|far)/.test(ifname) || operstate === 'UP')
}

/**
 * Starts the child process and waits for its first reply, which proves that it has entered its new network namespace.
 */
async function startPeerProcess(): Promise<PeerProcess> {
  const peer = new PeerProcess()
  await peer.call('listReceived')
  return peer
}

export async function createKernelBfdFixture(at: Readonly<Record<'near' | 'far', string>>): Promise<KernelBfdFixture> {
  const peer = await startPeerProcess()
  createVethPairs(peer, ['', '2'])
  await waitForLinksUp(String(peer.process.pid))
  const setForwarding = (side: 'near' | 'far', forwards: boolean): void => {
    const setting = ['sysctl', '-qw', `net.ipv4.ip_forward=${forwards ? 1 : 0}`] as const
    if (side === 'far') peer.run(...setting)
    else execFileSync(setting[0], setting.slice(1))
  }
  setForwarding('near', false)
  setForwarding('far', false)
  // Stall detection is disabled because threads are delayed on a loaded machine. It has separate tests.
  const near = startBfdFastPath({ lateMs: 0 })
  return {
    near,
    far: createRemoteProxy(peer.call),
    addresses: at,
    setForwarding,
    async recreateLink() {
      runIpBatch('link del near')
      createVethPairs(peer, [''])
      await waitForLinksUp(String(peer.process.pid))
    },
    sendRaw: async (spec) => {
      await peer.call('sendRaw', spec)
    },
    nowMs: () => performance.now(),
    advance: (ms) => sleep(ms),
    async waitUntil(condition) {
      const endMs = performance.now() + TIMEOUT_MS
      while (!(await condition()) && performance.now() < endMs) await sleep(5)
      return condition()
    },
    async close() {
      near.close()
      runIpBatch('link del near\nlink del near2')
      await peer.stop()
    },
  }
}
