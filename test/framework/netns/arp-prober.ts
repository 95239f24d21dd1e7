// SPDX-License-Identifier: Apache-2.0
/**
 * Test client that continuously sends ARP requests for a set of addresses and records the replies and announcements.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { ArpClaimLog, monotonicMs, parseArpClaim } from './arp-claim-log.ts'
import type { NetnsHost } from './netns-host.ts'
import { buildNativeTestTool } from './network-namespace.ts'
import { pollUntil } from './poll.ts'

const INTERVAL_US = 5000
/** Maximum delay between a frame's arrival and the reading of its output line, unless the machine is overloaded. */
const READ_DELAY_MS = 50

export class ArpProber {
  readonly record = new ArpClaimLog()
  readonly ips: readonly string[]
  readonly #child: ChildProcess
  readonly #ready = Promise.withResolvers<void>()

  /** Starts sending an ARP request for each address, every 5 ms by default. */
  constructor(host: NetnsHost, ips: readonly string[], intervalUs: number = INTERVAL_US) {
    this.ips = ips
    const command = [
      'netns',
      'exec',
      host.name,
      buildNativeTestTool('test/bench/arp-prober.c'),
      'eth0',
      String(intervalUs),
    ]
    this.#child = spawn('ip', [...command, ...ips], { stdio: ['ignore', 'pipe', 'inherit'] })
    assert(this.#child.stdout)
    createInterface({ input: this.#child.stdout }).on('line', (line) => {
      const claim = parseArpClaim(line)
      if (claim) this.record.add(claim)
      else this.#ready.resolve()
    })
  }

  /** Resolves once the prober is sending requests. */
  async waitUntilReady(): Promise<void> {
    await this.#ready.promise
  }

  /** Waits until the given MAC address, and no other, has claimed each address during the last `quietMs`. */
  async waitForSoleOwner(mac: string, quietMs = 300, timeoutMs = 10_000): Promise<void> {
    const isSettled = (ip: string) => {
      const now = monotonicMs()
      const recent = this.record.listClaimants(ip, { fromMs: now - quietMs, toMs: now })
      return recent.size === 1 && recent.has(mac)
    }
    await pollUntil(
      () => (this.ips.every(isSettled) ? true : undefined),
      () => `${this.ips.length} addresses should be announced only by ${mac}. ${this.#describeLatestReplies()}`,
      timeoutMs,
    )
  }

  /**
   * Waits until a MAC address other than `mac` has claimed each address since `sinceMs`. Returns the monotonic time of
   * each takeover.
   */
  async waitForTakeoverTimes(mac: string, sinceMs: number, timeoutMs = 10_000): Promise<readonly number[]> {
    const findFirstTakeover = (ip: string) => this.record.findFirstReplyFromOther(ip, mac, sinceMs)
    await pollUntil(
      () => (this.ips.every(findFirstTakeover) ? true : undefined),
      () =>
        `${this.ips.length} addresses should be announced by a node other than ${mac}. ${this.#describeLatestReplies()}`,
      timeoutMs,
    )
    return this.ips.map((ip) => findFirstTakeover(ip)?.atMs ?? Number.NaN)
  }

  /**
   * Waits until a MAC address other than `mac` has claimed each address since `sinceMs`. Returns the monotonic time of
   * the last takeover.
   */
  async waitForTakeover(mac: string, sinceMs: number): Promise<number> {
    return Math.max(...(await this.waitForTakeoverTimes(mac, sinceMs)))
  }

  /** Waits until all frames received so far are in the record. */
  async flush(): Promise<void> {
    await new Promise((resolve) => {
      setTimeout(resolve, READ_DELAY_MS)
    })
  }

  async stop(): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return
    const exited = once(this.#child, 'exit')
    this.#child.kill('SIGKILL')
    await exited
  }

  #describeLatestReplies(): string {
    const now = monotonicMs()
    const lines = this.ips.slice(0, 5).map((ip) => {
      const latest = this.record.findLastReply(ip)
      return `${ip}: ${latest ? `${latest.mac} ${(now - latest.atMs).toFixed(0)} ms ago` : 'nobody'}`
    })
    return `Last replies: ${lines.join(', ')}`
  }
}
