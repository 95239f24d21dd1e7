// SPDX-License-Identifier: Apache-2.0
/** Network namespaces, veth pairs and taps for packet-level tests, which run in a sandbox (enter-sandbox.ts). */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { decodeHex, encodeHex } from '../../../src/net/mac-and-hex.ts'
import { DEFAULT_TIMEOUT_MS, waitUntil } from './poll.ts'

const ROOT = join(import.meta.dirname, '../../..')

/** Builds the native addon and the C test programs unless they are up to date. */
export function buildNativePrograms(): void {
  for (const script of ['tools/build/build-native', 'tools/test/build-test-programs']) {
    execFileSync(join(ROOT, script), { stdio: ['ignore', 'ignore', 'inherit'] })
  }
}

/** Returns the path of the up-to-date program of a C file, which is named relative to the repository's root. */
export function buildNativeTestTool(source: string): string {
  buildNativePrograms()
  return join(ROOT, 'build', source.replace(/\.c$/, ''))
}

/** Returns the executable and arguments that run `command` as root in a new network namespace. */
export function buildUnshareCommand(command: readonly string[]): [string, string[]] {
  const flags = process.getuid?.() === 0 ? '-n' : '-Urn'
  return ['unshare', [flags, '--kill-child', '--fork', ...command]]
}

let withUptimePath: string | undefined

/** Returns a prefix that starts a command with this uptime, which its children inherit. It needs root. */
export function buildUptimeCommand(uptimeSeconds: number): string[] {
  withUptimePath ??= buildNativeTestTool('test/framework/netns/with-uptime.c')
  return [withUptimePath, uptimeSeconds.toFixed(3)]
}

/** Runs iproute2's `ip` in this process's network namespace. */
export function runIp(...args: string[]): void {
  execFileSync('ip', args, { stdio: ['ignore', 'pipe', 'pipe'] })
}

/** Returns the MAC address of an interface in this process's network namespace. */
export function readInterfaceMac(name: string): string {
  const [link] = JSON.parse(execFileSync('ip', ['-json', 'link', 'show', name], { encoding: 'utf8' }))
  return link.address
}

/** Creates a veth pair and brings it up with IPv6 disabled, so that the kernel sends no packets of its own. */
export function createVethPairWithoutIpv6(near: string, far: string): void {
  runIp('link', 'add', near, 'type', 'veth', 'peer', 'name', far)
  for (const name of [near, far]) {
    execFileSync('sysctl', ['-qw', `net.ipv6.conf.${name}.disable_ipv6=1`])
    runIp('link', 'set', name, 'up')
  }
}

/**
 * Enables IPv6 on an interface without duplicate address detection, so that its link-local address is usable
 * immediately.
 */
export function enableIpv6(name: string): void {
  for (const setting of ['accept_dad=0', 'router_solicitations=0', 'disable_ipv6=0']) {
    execFileSync('sysctl', ['-qw', `net.ipv6.conf.${name}.${setting}`])
  }
}

/** Captures every Ethernet frame that arrives on an interface, and can inject arbitrary frames. */
export class EthernetTap {
  readonly #process: ChildProcess
  readonly #frames: Uint8Array[] = []
  #unsent = 0
  readonly ready: Promise<void>

  /**
   * Opens a tap on the named interface. `wrapper` is a command prefix that enters another namespace; by default this
   * process's namespace is used.
   */
  constructor(name: string, wrapper: readonly string[] = []) {
    const command = [...wrapper, buildNativeTestTool('test/integration/netns/tap.c'), name]
    const child = spawn(command[0] ?? '', command.slice(1), { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#process = child

    const ready = Promise.withResolvers<void>()
    this.ready = ready.promise

    createInterface({ input: child.stdout }).on('line', (line) => {
      if (line === 'ready') ready.resolve()
      else if (line === 'sent') this.#unsent -= 1
      else this.#frames.push(decodeHex(line))
    })
  }

  send(frame: Uint8Array): void {
    this.#unsent += 1
    this.#process.stdin?.write(`${encodeHex(frame)}\n`)
  }

  /** Waits until all frames are sent. On a busy machine, a few hundred frames can take a second. */
  async waitUntilSent(): Promise<void> {
    await waitUntil(() => this.#unsent === 0, 'frames to be sent')
  }

  /** Removes and returns the frames captured since the last call. */
  drainFrames(): Uint8Array[] {
    return this.#frames.splice(0)
  }

  /**
   * Waits until all frames are sent and none has arrived for `quietMs`, then removes and returns the captured frames.
   */
  async drainWhenIdle(quietMs = 100): Promise<Uint8Array[]> {
    await this.waitUntilSent()

    let countBeforeWait: number
    do {
      countBeforeWait = this.#frames.length
      await sleep(quietMs)
    } while (this.#frames.length > countBeforeWait)

    return this.drainFrames()
  }

  /** Waits up to `timeoutMs` until `count` frames have arrived, then removes and returns all captured frames. */
  async waitForFrames(count: number, timeoutMs = DEFAULT_TIMEOUT_MS): Promise<Uint8Array[]> {
    await waitUntil(() => this.#frames.length >= count, `${count} frames`, timeoutMs)
    return this.drainFrames()
  }

  /** Waits until the captured frames satisfy the condition, then removes and returns them. */
  async drainWhen(condition: (frames: readonly Uint8Array[]) => boolean, description: string): Promise<Uint8Array[]> {
    await waitUntil(() => condition(this.#frames), description)
    return this.drainFrames()
  }

  async close(): Promise<void> {
    const exited = once(this.#process, 'exit')
    this.#process.stdin?.end()
    await exited
  }
}

/**
 * Sends SIGSTOP to a process and waits until all of its threads have stopped, because signal delivery is asynchronous.
 */
export async function suspendProcess(pid: number): Promise<void> {
  process.kill(pid, 'SIGSTOP')

  const threads = `/proc/${pid}/task`
  const isStopped = (thread: string) => /\) [Tt] /.test(readFileSync(join(threads, thread, 'stat'), 'utf8'))
  await waitUntil(() => readdirSync(threads).every(isStopped), `process ${pid} to stop`)
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms)
  })
}
