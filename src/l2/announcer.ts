// SPDX-License-Identifier: Apache-2.0
/** Sends scheduled gratuitous ARP frames and unsolicited neighbour advertisements, and counts them. */
import type { Clock, Timer } from '../lib/clock.ts'
import type { Log } from '../lib/log.ts'
import { protocolOf } from '../lib/neighbors.ts'
import type { Port, Ports } from './ports.ts'

/**
 * Maximum number of rounds sent before yielding to the event loop, which takes about 2 ms. While thousands of Services
 * are being planned, the frames for the first ones must not delay the replies for the others.
 */
const ROUNDS_PER_TURN = 64

/** Maximum number of addresses listed in a log line. For more, only their count is logged. */
const MOST_NAMED = 4

export class Announcer {
  readonly #ports: readonly Ports[]
  readonly #clock: Clock
  readonly #log: Log
  /** Addresses whose announcement starts with the next `run`. */
  readonly #beginning = new Set<string>()
  readonly #sent = new Map<string, number>()
  #timer: Timer | undefined
  #isStopped = false

  constructor(ports: readonly Ports[], { clock, log }: Readonly<{ clock: Clock; log: Log }>) {
    this.#ports = ports
    this.#clock = clock
    this.#log = log
  }

  /** Schedules the announcement rounds of an address on the given interfaces. The next `run` sends the first round. */
  announce(ip: string, ports: Iterable<Port>): void {
    for (const port of ports) {
      port.burst.announce(ip, this.#clock.monotonicMs())
      this.#beginning.add(ip)
    }
  }

  /** Schedules one additional round for an address on the given interfaces, unless rounds are still pending. */
  repeat(ip: string, ports: Iterable<Port>): void {
    for (const port of ports) port.burst.repeat(ip, this.#clock.monotonicMs())
  }

  /** Returns the number of gratuitous frames sent for an address since it was claimed. */
  sent(ip: string): number {
    return this.#sent.get(ip) ?? 0
  }

  forget(ip: string): void {
    this.#sent.delete(ip)
  }

  /** Sends the rounds that are due and arms the timer for the next one. A long list is sent in batches. */
  run(): void {
    if (this.#isStopped) return
    this.#timer?.cancel()
    this.#timer = undefined
    this.#say()
    const nowMs = this.#clock.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    let left = ROUNDS_PER_TURN
    for (const ports of this.#ports) {
      for (const port of ports.all()) {
        const due = port.burst.take(nowMs, left)
        left -= due.length
        for (const ip of due) this.#sent.set(ip, this.sent(ip) + ports.sendRound(port, ip))
        nextMs = Math.min(nextMs, port.burst.nextMs() ?? nextMs)
      }
    }
    if (nextMs === Number.POSITIVE_INFINITY) return
    this.#timer = this.#clock.after(Math.max(0, nextMs - nowMs), () => this.run())
  }

  /**
   * Logs one line for all addresses whose announcement starts together. Which node announces which Service is logged by
   * the election code.
   */
  #say(): void {
    if (this.#beginning.size === 0) return
    const ips = [...this.#beginning]
    this.#beginning.clear()
    const what = ips.length > MOST_NAMED ? `${ips.length} addresses` : ips.join(', ')
    const protocols = [...new Set(ips.map(protocolOf))].toSorted()
    this.#log.debug?.(`announce ${what} by gratuitous ${protocols.join(', ')}`, { event: 'gratuitousBurst' })
  }

  /** Permanently stops sending announcements. */
  stop(): void {
    this.#isStopped = true
    this.#timer?.cancel()
  }
}
