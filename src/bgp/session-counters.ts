// SPDX-License-Identifier: Apache-2.0
/** Counts the messages and state changes of a BGP session, and records its most recent errors. */
import type { Malformed, Message } from './codec/message.ts'
import type { Counters, LastError, MessageCounts } from './view.ts'

/**
 * Callback for every BGP message of a session. Received messages are passed decoded, and sent messages as their
 * complete encoded bytes.
 */
export type OnMessage = (direction: 'sent' | 'received', message: Message | Malformed | Uint8Array) => void

type Writable = { -readonly [Name in keyof Counters]: Counters[Name] }

/** BGP message types in the order of their type codes, starting at 1 (RFC 4271 §4.1). */
const TYPES: readonly Message['type'][] = ['open', 'update', 'notification', 'keepalive', 'routeRefresh']

export class Counting {
  readonly counters: Writable = {
    sent: none(),
    received: none(),
    ups: 0,
    downs: 0,
    failures: 0,
    malformed: 0,
    flaws: 0,
  }

  lastError: LastError | null = null
  /** Most recent error that ended an Established session. */
  lastDown: LastError | null = null
  readonly #onMessage: OnMessage | null

  constructor(onMessage: OnMessage | null = null) {
    this.#onMessage = onMessage
  }

  up(): void {
    this.counters.ups++
  }

  ended(type: 'down' | 'failed', error: LastError): void {
    this.counters[type === 'down' ? 'downs' : 'failures']++
    this.lastError = error
    if (type === 'down') this.lastDown = error
  }

  received(message: Message | Malformed): void {
    if ('malformed' in message) this.counters.malformed++
    else this.counters.received[message.type]++
    if ('flaw' in message && message.flaw !== null) this.counters.flaws++
    this.#onMessage?.('received', message)
  }

  /** Counts one complete encoded message as sent. */
  sent(bytes: Uint8Array): void {
    const type = TYPES[(bytes[18] ?? 0) - 1]
    if (type !== undefined) this.counters.sent[type]++
    this.#onMessage?.('sent', bytes)
  }
}

function none(): MessageCounts {
  return { open: 0, update: 0, notification: 0, keepalive: 0, routeRefresh: 0 }
}
