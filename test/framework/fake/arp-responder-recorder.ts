// SPDX-License-Identifier: Apache-2.0
/** Simulated L2 client. It builds ARP requests and records which speakers would reply to them over time. */
import { isDeepStrictEqual } from 'node:util'
import { BROADCAST_MAC, encodeArpFrame } from '../../../src/l2/arp.ts'
import { parseIp } from '../../../src/net/ip.ts'
import type { SimClock } from './clock.ts'

const MAC = '02:00:00:00:ff:fe'
/** 10.20.30.254 */
const SENDER_IP = 0x0a14_1efe
const requests = new Map<string, Uint8Array>()

/** Returns a broadcast ARP request for an address. */
export function buildArpRequest(ip: string): Uint8Array {
  const cached = requests.get(ip)
  if (cached) return cached

  const targetIp = Number(parseIp(ip)?.bits ?? 0n)
  const from = { source: MAC, senderMac: MAC, senderIp: SENDER_IP }
  const to = { destination: BROADCAST_MAC, targetMac: '00:00:00:00:00:00', targetIp }
  const bytes = encodeArpFrame({ operation: 'request', ...from, ...to })

  requests.set(ip, bytes)
  return bytes
}

export type ResponderLookup = (ip: string) => readonly string[]
export type ResponderSample = Readonly<{ atMs: number; names: readonly string[] }>

/** Samples which nodes reply to ARP for a set of addresses. Its measurements are accurate to the sampling interval. */
export class ArpResponderRecorder {
  readonly #clock: SimClock
  readonly #intervalMs: number
  readonly #listResponders: ResponderLookup
  readonly #samples: ReadonlyMap<string, ResponderSample[]>
  #endedMs: number | null = null

  constructor(
    options: Readonly<{ clock: SimClock; listResponders: ResponderLookup; ips: readonly string[]; intervalMs: number }>,
  ) {
    this.#clock = options.clock
    this.#intervalMs = options.intervalMs
    this.#listResponders = options.listResponders
    this.#samples = new Map(options.ips.map((ip) => [ip, []]))
    this.#sample()
  }

  stop(): this {
    this.#endedMs = this.#clock.monotonicMs()
    return this
  }

  /** Longest time for which no node replied for one of the addresses. */
  get maxUnansweredMs(): number {
    return this.#findLongestSpanMs(({ names }) => names.length === 0)
  }

  /** Longest time for which more than one node replied for one of the addresses. */
  get maxDuplicateMs(): number {
    return this.#findLongestSpanMs(({ names }) => names.length > 1)
  }

  /** Number of times that the set of responders of an address changed, summed over all addresses. */
  get changeCount(): number {
    return [...this.#samples.values()].reduce((sum, samples) => sum + samples.length - 1, 0)
  }

  /** Returns the recorded responder changes of an address, for failure messages. */
  listSamples(ip: string): readonly ResponderSample[] {
    return this.#samples.get(ip) ?? []
  }

  #sample(): void {
    if (this.#endedMs !== null) return

    const atMs = this.#clock.monotonicMs()
    for (const [ip, samples] of this.#samples) {
      const names = this.#listResponders(ip)
      if (!isDeepStrictEqual(names, samples.at(-1)?.names)) samples.push({ atMs, names })
    }

    this.#clock.after(this.#intervalMs, () => this.#sample())
  }

  #findLongestSpanMs(matches: (sample: ResponderSample) => boolean): number {
    const nowMs = this.#endedMs ?? this.#clock.monotonicMs()
    let longestMs = 0

    for (const samples of this.#samples.values()) {
      let sinceMs: number | null = null
      for (const sample of samples) {
        if (matches(sample)) sinceMs ??= sample.atMs
        else if (sinceMs !== null) {
          longestMs = Math.max(longestMs, sample.atMs - sinceMs)
          sinceMs = null
        }
      }
      if (sinceMs !== null) longestMs = Math.max(longestMs, nowMs - sinceMs)
    }

    return longestMs
  }
}
