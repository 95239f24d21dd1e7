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
/** A tier is compacted when it is this many entries longer than twice the number of queued messages. */
const COMPACTION_SLACK = 16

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
   *
   * Tier n holds the messages that have been sent n times, with the newest last. The search therefore goes up through
   * the tiers and backwards through each. It also removes the stale (replaced or dropped) entries that it passes.
   */
  takeBatch(
    budget: Readonly<{ budgetBytes: number; overheadBytes: number; maxMessages: number }>,
    limit: number,
  ): Uint8Array[] {
    const batch: QueuedBroadcast[] = []
    let freeBytes = budget.budgetBytes - budget.overheadBytes

    for (let tier = 0; tier < this.#tiers.length && freeBytes > 0; tier++) {
      const entries = this.#tiers[tier] ?? []
      let skipped = 0
      for (let index = entries.length - 1; index >= 0 && freeBytes > 0 && skipped < MAX_SKIPPED_MESSAGES; index--) {
        const entry = entries[index]
        if (!entry) continue

        const fits = entry.bytes.length <= freeBytes && batch.length < budget.maxMessages
        if (entry.stale) {
          entries.splice(index, 1)
        } else if (fits) {
          entries.splice(index, 1)
          batch.push(entry)
          freeBytes -= entry.bytes.length + budget.overheadBytes
        } else {
          skipped++
        }
      }
    }

    // Each message moves up one tier. The batch has the newest first, so reversing it keeps the newest last in that
    // tier.
    for (const entry of batch.toReversed()) this.#recordTransmit(entry, limit)
    return batch.map(({ bytes }) => bytes)
  }

  #recordTransmit(entry: QueuedBroadcast, limit: number): void {
    entry.transmits++
    if (entry.transmits >= limit) this.#byName.delete(entry.memberName)
    else this.#insert(entry)
  }

  #insert(entry: QueuedBroadcast): void {
    const entries = this.#tiers[entry.transmits] ?? []
    entries.push(entry)

    // Compact the tier, because superseded updates would accumulate while nothing is sent.
    const needsCompaction = entries.length > 2 * this.#byName.size + COMPACTION_SLACK
    this.#tiers[entry.transmits] = needsCompaction ? entries.filter(({ stale }) => !stale) : entries
  }
}
