// SPDX-License-Identifier: Apache-2.0
/** Counts the messages and state changes of a BGP session, and records its most recent errors. */
import { BGP_TYPE_OFFSET, NOTIFICATION_ERROR_CODES } from './codec/header.ts'
import type { BgpMessage, MalformedMessage } from './codec/message-types.ts'
import type { BgpMessageCounts, BgpSessionCounts, TimestampedError } from './session-status.ts'

/**
 * Callback for every BGP message of a session. Received messages are passed decoded, and sent messages as their
 * complete encoded bytes.
 */
export type BgpMessageObserver = (
  direction: 'sent' | 'received',
  message: BgpMessage | MalformedMessage | Uint8Array,
) => void

type Writable = { -readonly [Name in keyof BgpSessionCounts]: BgpSessionCounts[Name] }

/** BGP message types in the order of their type codes, starting at 1 (RFC 4271 §4.1). */
const MESSAGE_TYPES_BY_CODE: readonly BgpMessage['type'][] = [
  'open',
  'update',
  'notification',
  'keepalive',
  'routeRefresh',
]

export class BgpSessionCounters {
  readonly counters: Writable = {
    sent: createZeroCounts(),
    received: createZeroCounts(),
    ups: 0,
    downs: 0,
    failures: 0,
    malformed: 0,
    updateErrors: 0,
  }

  lastError: TimestampedError | null = null
  /** Most recent error that ended an Established session. */
  lastDown: TimestampedError | null = null
  readonly #onMessage: BgpMessageObserver | null
  #wasLastMessageNotification = false
  /** Why the peer ended the last established session, or '' if it sent no NOTIFICATION. */
  #peerReason = ''
  /** Whether either side has rejected an OPEN in the current attempt. */
  #isOpenRejected = false
  /** Why an OPEN was last rejected since that session, or '' if none was. */
  #rejectionReason = ''

  constructor(onMessage: BgpMessageObserver | null = null) {
    this.#onMessage = onMessage
  }

  recordUp(): void {
    this.counters.ups++
  }

  /** Records that an established session went `down`, or that a connection attempt `failed`. */
  recordEnd(type: 'down' | 'failed', error: TimestampedError): void {
    if (type === 'down') {
      this.counters.downs++
      this.lastDown = error
      this.#peerReason = this.#wasLastMessageNotification ? error.reason : ''
      this.#rejectionReason = ''
    } else {
      this.counters.failures++
      if (this.#isOpenRejected) this.#rejectionReason = error.reason
    }
    this.#isOpenRejected = false

    // After a NOTIFICATION, a router refuses further attempts without repeating why. The reason is therefore attached to
    // later errors, unless an error already gives the same reason.
    const earlier = [this.#rejectionReason, this.#peerReason].find((reason) => reason !== '' && reason !== error.reason)
    this.lastError = earlier ? { ...error, afterNotification: earlier } : error
  }

  received(message: BgpMessage | MalformedMessage): void {
    const isNotification = !('malformed' in message) && message.type === 'notification'
    this.#wasLastMessageNotification = isNotification
    if (isNotification && message.code === NOTIFICATION_ERROR_CODES.open) this.#isOpenRejected = true

    if ('malformed' in message) this.counters.malformed++
    else this.counters.received[message.type]++
    if ('updateError' in message && message.updateError !== null) this.counters.updateErrors++

    this.#onMessage?.('received', message)
  }

  /** Counts one complete encoded message as sent. */
  sent(bytes: Uint8Array): void {
    const typeCode = bytes[BGP_TYPE_OFFSET] ?? 0
    const type = MESSAGE_TYPES_BY_CODE[typeCode - 1]
    if (type !== undefined) this.counters.sent[type]++

    const errorCode = type === 'notification' ? bytes[BGP_TYPE_OFFSET + 1] : undefined
    if (errorCode === NOTIFICATION_ERROR_CODES.open) this.#isOpenRejected = true

    this.#onMessage?.('sent', bytes)
  }
}

function createZeroCounts(): BgpMessageCounts {
  return { open: 0, update: 0, notification: 0, keepalive: 0, routeRefresh: 0 }
}
