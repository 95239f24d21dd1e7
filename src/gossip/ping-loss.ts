// SPDX-License-Identifier: Apache-2.0
/**
 * Measures packet loss from the failure detector's direct pings. A ping counts as lost if the member acked the same
 * probe through a relay or over TCP, but never directly. A member that is stalled acks late, and a member that is down
 * acks on no path, so neither case counts as loss.
 */
import { setEvictingOldest } from '../lib/bounded-map.ts'

/** How many of the recent direct pings to a member were acked, and how many were lost. */
export type PingCounts = Readonly<{ acked: number; lost: number }>

type Ping = { readonly name: string; readonly sentMs: number; result?: keyof PingCounts }

/** With the default settings, these are the pings of the last minute. */
const MAX_PINGS = 60
/** Age at which a result expires. Otherwise a member that has nobody left to ping would keep its results forever. */
const MAX_AGE_MS = 120_000

export class PingLossTracker {
  /** The recent pings by sequence number. */
  readonly #pings = new Map<number, Ping>()

  recordPing(sequence: number, name: string, nowMs: number): void {
    setEvictingOldest(this.#pings, { key: sequence, value: { name, sentMs: nowMs }, maxSize: MAX_PINGS })
  }

  /** Records an ack, however late. `isDirect` is called with the name of the member that was pinged. */
  recordAck(sequence: number, isDirect: (name: string) => boolean): void {
    const ping = this.#pings.get(sequence)
    if (ping && ping.result !== 'acked') ping.result = isDirect(ping.name) ? 'acked' : 'lost'
  }

  /** Forgets the unanswered pings to a member that has changed, because it may have been restarting. */
  discardPending(name: string): void {
    for (const [sequence, ping] of this.#pings) {
      if (ping.name === name && !ping.result) this.#pings.delete(sequence)
    }
  }

  /** Returns the results by member name. */
  count(nowMs: number): ReadonlyMap<string, PingCounts> {
    const counts = new Map<string, PingCounts>()
    for (const { name, sentMs, result } of this.#pings.values()) {
      if (!result || nowMs - sentMs >= MAX_AGE_MS) continue

      const sum = counts.get(name) ?? { acked: 0, lost: 0 }
      counts.set(name, { ...sum, [result]: sum[result] + 1 })
    }
    return counts
  }
}
