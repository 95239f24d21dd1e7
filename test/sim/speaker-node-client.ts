// SPDX-License-Identifier: Apache-2.0
/** Simulated L2 client. It builds ARP requests and records which speakers would reply to them over time. */
import { BROADCAST_MAC, encode } from '../../src/l2/arp.ts'
import { parseIp } from '../../src/lib/ip.ts'
import type { SimClock } from './clock.ts'

const MAC = '02:00:00:00:ff:fe'
const requests = new Map<string, Uint8Array>()

/** Returns a broadcast ARP request for an address. */
export function requestFor(ip: string): Uint8Array {
  const known = requests.get(ip)
  if (known) return known
  const targetIp = Number(parseIp(ip)?.bits ?? 0n)
  const from = { source: MAC, senderMac: MAC, senderIp: 0x0a14_1efe }
  const to = { destination: BROADCAST_MAC, targetMac: '00:00:00:00:00:00', targetIp }
  const bytes = encode({ operation: 'request', ...from, ...to })
  requests.set(ip, bytes)
  return bytes
}

export type Answering = (ip: string) => readonly string[]
export type Sight = Readonly<{ atMs: number; names: readonly string[] }>

/** Samples which nodes reply to ARP for a set of addresses. Its measurements are accurate to the sampling interval. */
export class ClientRecord {
  readonly #clock: SimClock
  readonly #everyMs: number
  readonly #answering: Answering
  readonly #seen: ReadonlyMap<string, Sight[]>
  #endedMs: number | null = null

  constructor(options: Readonly<{ clock: SimClock; answering: Answering; ips: readonly string[]; everyMs: number }>) {
    this.#clock = options.clock
    this.#everyMs = options.everyMs
    this.#answering = options.answering
    this.#seen = new Map(options.ips.map((ip) => [ip, []]))
    this.#look()
  }

  end(): this {
    this.#endedMs = this.#clock.monotonicMs()
    return this
  }

  /** Longest time for which no node replied for one of the addresses. */
  get nobodyMs(): number {
    return this.#longest(({ names }) => names.length === 0)
  }

  /** Longest time for which more than one node replied for one of the addresses. */
  get severalMs(): number {
    return this.#longest(({ names }) => names.length > 1)
  }

  /** Number of times that the set of responders of an address changed, summed over all addresses. */
  get changes(): number {
    return [...this.#seen.values()].reduce((sum, sights) => sum + sights.length - 1, 0)
  }

  /** Returns the recorded responder changes of an address, for failure messages. */
  of(ip: string): readonly Sight[] {
    return this.#seen.get(ip) ?? []
  }

  #look(): void {
    if (this.#endedMs !== null) return
    const atMs = this.#clock.monotonicMs()
    for (const [ip, sights] of this.#seen) {
      const names = this.#answering(ip)
      if (names.join() !== sights.at(-1)?.names.join()) sights.push({ atMs, names })
    }
    this.#clock.after(this.#everyMs, () => this.#look())
  }

  #longest(counts: (sight: Sight) => boolean): number {
    const nowMs = this.#endedMs ?? this.#clock.monotonicMs()
    let longestMs = 0
    for (const sights of this.#seen.values()) {
      let sinceMs: number | null = null
      for (const sight of sights) {
        if (counts(sight)) sinceMs ??= sight.atMs
        else if (sinceMs !== null) {
          longestMs = Math.max(longestMs, sight.atMs - sinceMs)
          sinceMs = null
        }
      }
      if (sinceMs !== null) longestMs = Math.max(longestMs, nowMs - sinceMs)
    }
    return longestMs
  }
}
