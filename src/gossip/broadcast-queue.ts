// SPDX-License-Identifier: Apache-2.0
/**
 * Queue of membership updates to gossip (`TransmitLimitedQueue` in memberlist). Each message is piggybacked on a
 * limited number of packets to random members and then dropped; a higher `retransmitMult` raises the probability that
 * every member receives it. A new update about a member replaces the queued one. Messages with the fewest transmissions
 * are sent first, and among those the newest.
 */
type QueuedBroadcast = { readonly memberName: string; readonly bytes: Uint8Array; transmits: number; stale: boolean }

/**
 * Maximum number of messages skipped because they do not fit in the packet, before messages with more transmissions are
 * tried.
 */
const MAX_SKIPPED_MESSAGES = 32

/** Returns how many times a broadcast is transmitted: `retransmitMult × ⌈log10(members + 1)⌉`. */
export function computeRetransmitLimit(retransmitMult: number, members: number): number {
  return retransmitMult * Math.ceil(Math.log10(members + 1))
}

/** Queues membership updates until each has been gossiped the required number of times. */
export class BroadcastQueue {
  readonly #byName = new Map<string, QueuedBroadcast>()
  /** Queued messages, indexed by their number of transmissions. The newest is last in each tier. */
  readonly #tiers: QueuedBroadcast[][] = []

  get size(): number {
    return this.#byName.size
  }

  has(memberName: string): boolean {
    return this.#byName.has(memberName)
  }

  enqueue(memberName: string, bytes: Uint8Array): void {
    this.drop(memberName)

    const entry = { memberName, bytes, transmits: 0, stale: false }
    this.#byName.set(memberName, entry)
    this.#insert(entry)
  }

  drop(memberName: string): void {
    const entry = this.#byName.get(memberName)
    if (!entry) return

    entry.stale = true
    this.#byName.delete(memberName)
  }

  /**
   * Returns the messages for the next packet, within the budget's limits on count and total bytes, where each message
   * costs an extra `overheadBytes`. A message is dropped from the queue after `limit` transmissions.
   */
  takeBatch(
    budget: Readonly<{ budgetBytes: number; overheadBytes: number; maxMessages: number }>,
    limit: number,
  ): Uint8Array[] {
    const batch: QueuedBroadcast[] = []
    let free = budget.budgetBytes - budget.overheadBytes

    for (let tier = 0; tier < this.#tiers.length && free > 0; tier++) {
      const entries = this.#tiers[tier] ?? []
      let misses = 0
      for (let at = entries.length - 1; at >= 0 && free > 0 && misses < MAX_SKIPPED_MESSAGES; at--) {
        const entry = entries[at]
        if (!entry) continue
        if (!entry.stale && (entry.bytes.length > free || batch.length >= budget.maxMessages)) {
          misses++
          continue
        }
        entries.splice(at, 1)
        if (entry.stale) continue
        batch.push(entry)
        free -= entry.bytes.length + budget.overheadBytes
      }
    }

    for (const entry of batch.toReversed()) this.#recordTransmit(entry, limit)
    return batch.map(({ bytes }) => bytes)
  }

  #recordTransmit(entry: QueuedBroadcast, limit: number): void {
    entry.transmits++
    if (entry.transmits >= limit) this.#byName.delete(entry.memberName)
    else this.#insert(entry)
  }

  #insert(entry: QueuedBroadcast): void {
    const entries = (this.#tiers[entry.transmits] ??= [])
    entries.push(entry)
    // Compact the tier, because superseded updates would accumulate while nothing is sent.
    if (entries.length <= 2 * this.#byName.size + 16) return
    this.#tiers[entry.transmits] = entries.filter(({ stale }) => !stale)
  }
}
