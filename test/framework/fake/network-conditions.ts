// SPDX-License-Identifier: Apache-2.0
/** Models delay, packet loss and partitions between simulated hosts, which are identified by number. */
import { createSeededRandom } from '../seeded-random.ts'

/** Wildcard host ID that matches all hosts. */
export const ANY_HOST = 0
const DEFAULT_DELAY_MS: DelayRangeMs = [0.5, 0.5]
const MAX_HOSTS = 2 ** 20

export type DelayRangeMs = readonly [least: number, most: number]

export class NetworkConditions {
  readonly #random: () => number
  readonly #loss = new Map<number, number>()
  readonly #delay = new Map<number, DelayRangeMs>()
  readonly #partitions: (readonly [ReadonlySet<number>, ReadonlySet<number>])[] = []

  constructor(seed: number) {
    this.#random = createSeededRandom(seed)
  }

  /**
   * Sets the packet loss probability. The most specific setting wins: the pair, then the source, then the destination,
   * then the global one.
   */
  setLoss(from: number, to: number, probability: number): void {
    this.#loss.set(toPairKey(from, to), probability)
  }

  setDelay(from: number, to: number, delayMs: DelayRangeMs): void {
    this.#delay.set(toPairKey(from, to), delayMs)
  }

  partition(a: Iterable<number>, b: Iterable<number>): void {
    this.#partitions.push([new Set(a), new Set(b)])
  }

  heal(): void {
    this.#partitions.length = 0
  }

  isPartitioned(from: number, to: number): boolean {
    return this.#partitions.some(([a, b]) => (a.has(from) && b.has(to)) || (a.has(to) && b.has(from)))
  }

  /** Returns the delay of one packet, or null if it is lost. Packets within a host are never lost or delayed. */
  sampleDelayMs(from: number, to: number): number | null {
    if (from === to) return 0
    if (this.isPartitioned(from, to)) return null

    const loss = findMostSpecific(this.#loss, from, to) ?? 0
    if (loss > 0 && this.#random() < loss) return null

    const [min, max] = findMostSpecific(this.#delay, from, to) ?? DEFAULT_DELAY_MS
    return min === max ? min : min + (max - min) * this.#random()
  }
}

/** Combines two host IDs into a numeric map key. */
function toPairKey(from: number, to: number): number {
  return from * MAX_HOSTS + to
}

function findMostSpecific<Value>(settings: ReadonlyMap<number, Value>, from: number, to: number): Value | undefined {
  if (settings.size === 0) return undefined
  return (
    settings.get(toPairKey(from, to)) ??
    settings.get(toPairKey(from, ANY_HOST)) ??
    settings.get(toPairKey(ANY_HOST, to)) ??
    settings.get(toPairKey(ANY_HOST, ANY_HOST))
  )
}
