// SPDX-License-Identifier: Apache-2.0
/**
 * Queue of membership updates to gossip (`TransmitLimitedQueue` in memberlist). Each message is piggybacked on a
 * limited number of packets to random members and then dropped; a higher `retransmitMult` raises the probability that
 * every member receives it. A new update about a member replaces the queued one. Messages with the fewest transmissions
 * are sent first, and among those the newest.
 */
type Entry = { readonly about: string; readonly bytes: Uint8Array; transmits: number; stale: boolean }

/**
 * Maximum number of messages skipped because they do not fit in the packet, before messages with more transmissions are
 * tried.
 */
const MOST_MISSES = 32

/** Returns how many times a broadcast is transmitted: `retransmitMult × ⌈log10(members + 1)⌉`. */
export function retransmitLimit(retransmitMult: number, members: number): number {
  return retransmitMult * Math.ceil(Math.log10(members + 1))
}

/** Queues membership updates until each has been gossiped the required number of times. */
export class Broadcasts {
  readonly #byName = new Map<string, Entry>()
  /** Queued messages, indexed by their number of transmissions. The newest is last in each tier. */
  readonly #tiers: Entry[][] = []

  get size(): number {
    return this.#byName.size
  }

  has(about: string): boolean {
    return this.#byName.has(about)
  }

  queue(about: string, bytes: Uint8Array): void {
    this.drop(about)
    const entry = { about, bytes, transmits: 0, stale: false }
    this.#byName.set(about, entry)
    this.#put(entry)
  }

  drop(about: string): void {
    const entry = this.#byName.get(about)
    if (!entry) return
    entry.stale = true
    this.#byName.delete(about)
  }

  /**
   * Returns the messages for the next packet, within the budget's limits on count and total bytes, where each message
   * costs an extra `overheadBytes`. A message is dropped from the queue after `limit` transmissions.
   */
  take(room: Readonly<{ roomBytes: number; overheadBytes: number; most: number }>, limit: number): Uint8Array[] {
    const taken: Entry[] = []
    let free = room.roomBytes - room.overheadBytes
    for (let tier = 0; tier < this.#tiers.length && free > 0; tier++) {
      const entries = this.#tiers[tier] ?? []
      let misses = 0
      for (let at = entries.length - 1; at >= 0 && free > 0 && misses < MOST_MISSES; at--) {
        const entry = entries[at]
        if (!entry) continue
        if (!entry.stale && (entry.bytes.length > free || taken.length >= room.most)) {
          misses++
          continue
        }
        entries.splice(at, 1)
        if (entry.stale) continue
        taken.push(entry)
        free -= entry.bytes.length + room.overheadBytes
      }
    }
    for (const entry of taken.toReversed()) this.#told(entry, limit)
    return taken.map(({ bytes }) => bytes)
  }

  #told(entry: Entry, limit: number): void {
    entry.transmits++
    if (entry.transmits >= limit) this.#byName.delete(entry.about)
    else this.#put(entry)
  }

  #put(entry: Entry): void {
    const entries = (this.#tiers[entry.transmits] ??= [])
    entries.push(entry)
    // Compact the tier, because superseded updates would accumulate while nothing is sent.
    if (entries.length <= 2 * this.#byName.size + 16) return
    this.#tiers[entry.transmits] = entries.filter(({ stale }) => !stale)
  }
}
