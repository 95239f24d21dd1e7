// SPDX-License-Identifier: Apache-2.0
/**
 * Remembers what the other speakers have said in the roll call. A *caller* is one speaker process, as heard on one link.
 *
 * Anybody can replay a frame, so a listed address counts from the time at which the frame was sent, and not from its
 * arrival. The clocks are not synchronized, but an echo proves that a frame was sent after the one that it echoes. That
 * relates the caller's monotonic clock to the local one, and dates the caller's later frames too.
 */
import { setEvictingOldest } from '../../lib/bounded-map.ts'
import type { RollCallMessage } from './codec.ts'

/** Frames of any number of earlier processes can be replayed. */
const MAX_CALLERS = 4096
/** The highest bit of an echo says that its sender counts the asker as a contact. */
const CONTACT_BIT = 2 ** 47
/** The bound of `instance`, which leaves room for `sentMs` below that bit. */
export const MAX_INSTANCE = 2 ** 46

type Listing = Readonly<{ provenMs: number; weight: number }>

export type Caller = Pick<RollCallMessage, 'sender' | 'instance' | 'sentMs' | 'weight' | 'askMs'> &
  Readonly<{
    /** Identifies the process and the link. */
    key: string
    link: string
    mac: string
    /** When its latest frame arrived. */
    heardMs: number
    /** The earliest local time at which that frame can have been sent, or -Infinity if nothing dates it. */
    provenMs: number
    /** Whether it counts this node as a contact, according to its latest round. */
    countsThisNode: boolean
    /** The addresses that it has listed, each as of the latest frame that did so. */
    listed: Map<string, Listing>
  }>

type Arrival = Readonly<{ link: string; mac: string; nowMs: number }>

/** Returns the echo of a caller's latest frame. */
export function buildEcho({ instance, sentMs }: Caller, { isContact }: Readonly<{ isContact: boolean }>): number {
  return ((instance + sentMs) % CONTACT_BIT) + (isContact ? CONTACT_BIT : 0)
}

export class CallerTable {
  readonly #instance: number
  readonly #callers = new Map<string, Caller>()

  /** `instance` is that of the local process. */
  constructor(instance: number) {
    this.#instance = instance
  }

  list(): readonly Caller[] {
    return [...this.#callers.values()]
  }

  /** Records a frame. Returns whether it says anything that the caller's previous frames have not. */
  record(message: RollCallMessage, arrival: Arrival): boolean {
    const { sender, instance, sentMs, weight } = message
    const { link, nowMs } = arrival
    const key = `${link} ${instance}`
    const before = this.#callers.get(key)
    if (before && sentMs < before.sentMs) return false

    // A caller with two cards on this link sends each round on both, but asks only on the one that serves the clients.
    const isFromOtherCard = before?.sentMs === sentMs && before.mac !== arrival.mac
    const isFromSpareCard = isFromOtherCard && before.askMs > 0 && message.askMs === 0
    const { askMs, mac } = isFromSpareCard ? before : { askMs: message.askMs, mac: arrival.mac }

    // The echoes for other speakers yield times far outside the life of this process.
    const readTimeMs = (echo: number) => (echo % CONTACT_BIT) - this.#instance
    const ownEchoes = message.echoes.filter((echo) => readTimeMs(echo) >= 0 && readTimeMs(echo) <= nowMs)
    const extrapolatedMs = before ? Math.min(nowMs, before.provenMs + sentMs - before.sentMs) : -Infinity
    const provenMs = Math.max(extrapolatedMs, ...ownEchoes.map(readTimeMs))

    // Only the first frames of a long list have echoes.
    const hasContactEcho = ownEchoes.some((echo) => echo >= CONTACT_BIT)
    const countsThisNode = hasContactEcho || (before?.sentMs === sentMs && before.countsThisNode)

    // A caller that has gained weight, and now plans with this node, may have given addresses back to it.
    const mayHaveReleased = weight > (before?.weight ?? 0) && hasContactEcho
    const listed = before && !mayHaveReleased ? before.listed : new Map<string, Listing>()
    const countBefore = listed.size
    const listing = { provenMs, weight }
    for (const ip of message.addresses) listed.set(ip, listing)

    const value = {
      key,
      sender,
      instance,
      sentMs,
      weight,
      askMs,
      link,
      mac,
      heardMs: nowMs,
      provenMs,
      countsThisNode,
      listed,
    }
    setEvictingOldest(this.#callers, { key, value, maxSize: MAX_CALLERS })

    const isNewlyDated = provenMs > extrapolatedMs && extrapolatedMs === -Infinity
    return before?.weight !== weight || before.askMs !== askMs || listed.size > countBefore || isNewlyDated
  }

  /** Forgets the addresses that these speakers have listed. */
  forgetListings(senders: ReadonlySet<string>): void {
    for (const { sender, listed } of this.#callers.values()) {
      if (senders.has(sender)) listed.clear()
    }
  }

  /** Forgets the callers that were last heard before `heardMs`, and the addresses last listed before `listedMs`. */
  expire({ heardMs, listedMs }: Readonly<{ heardMs: number; listedMs: number }>): void {
    for (const [key, caller] of this.#callers) {
      if (caller.heardMs < heardMs) this.#callers.delete(key)

      for (const [ip, { provenMs }] of caller.listed) {
        if (provenMs < listedMs) caller.listed.delete(ip)
      }
    }
  }
}
