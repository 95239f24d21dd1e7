// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes BGP NOTIFICATION messages (RFC 4271 §4.5): code, subcode and data. For some Cease subcodes the
 * data is a shutdown communication (RFC 9003).
 */
import { BGP_HEADER_BYTES, BGP_MESSAGE_TYPES, prependBgpHeader } from './header.ts'
import type { CodecOptions, NotificationMessage } from './message-types.ts'
import { decodeSanitizedText, encodeLengthPrefixedText } from './text-fields.ts'

/** Error code and subcodes of the BGP Cease NOTIFICATION (RFC 4486, RFC 8538, RFC 9384). */
export const CEASE = {
  code: 6,
  shutdown: 2,
  deconfigured: 3,
  reset: 4,
  rejected: 5,
  otherChange: 6,
  collision: 7,
  hardReset: 9,
  bfdDown: 10,
} as const
const SUBCODES_WITH_COMMUNICATION: ReadonlySet<number> = new Set([CEASE.shutdown, CEASE.reset])
/** Size of the error code and subcode fields, which precede the data. */
const ERROR_CODES_BYTES = 2
/** Maximum length of a BGP shutdown communication in bytes (RFC 9003 §2). */
export const MAX_SHUTDOWN_COMMUNICATION_BYTES = 255

/** Decodes a NOTIFICATION message whose header is already validated, so that it has at least 21 bytes. */
export function decodeNotification(bytes: Uint8Array): NotificationMessage {
  const [code = 0, subcode = 0] = bytes.subarray(BGP_HEADER_BYTES)
  const data = bytes.slice(BGP_HEADER_BYTES + ERROR_CODES_BYTES)
  return { type: 'notification', code, subcode, data, reason: decodeShutdownCommunication(code, subcode, data) }
}

/**
 * Returns the shutdown communication in the data of a NOTIFICATION, which is a length byte followed by UTF-8 text (RFC
 * 9003 §2). Returns '' if there is none.
 */
function decodeShutdownCommunication(code: number, subcode: number, data: Uint8Array): string {
  if (code !== CEASE.code) return ''

  // A Hard Reset wraps another NOTIFICATION, which may carry the text (RFC 8538 §3.1). Only one level is unwrapped.
  if (subcode === CEASE.hardReset) {
    const inner = decodeHardResetCause(data)
    if (inner === null || inner.subcode === CEASE.hardReset) return ''
    return decodeShutdownCommunication(inner.code, inner.subcode, data.subarray(ERROR_CODES_BYTES))
  }

  if (!SUBCODES_WITH_COMMUNICATION.has(subcode)) return ''

  const length = data[0] ?? 0
  // A shutdown communication with an invalid length is ignored.
  if (length >= data.length) return ''
  return decodeSanitizedText(data.subarray(1, 1 + length))
}

/**
 * Returns the code and subcode encapsulated in the data of a Hard Reset (RFC 8538 §3.1), or null if the data is too
 * short.
 */
export function decodeHardResetCause(data: Uint8Array): Readonly<{ code: number; subcode: number }> | null {
  const [code, subcode] = data
  return code === undefined || subcode === undefined ? null : { code, subcode }
}

/**
 * Encodes a NOTIFICATION message, truncating `data` to the maximum message size. If `data` is empty and the subcode
 * allows it, `reason` is sent as a shutdown communication.
 */
export function encodeNotification(notification: NotificationMessage, { maxBytes }: CodecOptions): Uint8Array {
  const { code, subcode, data, reason } = notification
  const allowsCommunication = code === CEASE.code && SUBCODES_WITH_COMMUNICATION.has(subcode)
  const sendsCommunication = allowsCommunication && data.length === 0 && reason !== ''

  const payload = sendsCommunication
    ? encodeLengthPrefixedText(reason, MAX_SHUTDOWN_COMMUNICATION_BYTES)
    : data.subarray(0, maxBytes - BGP_HEADER_BYTES - ERROR_CODES_BYTES)
  return prependBgpHeader(BGP_MESSAGE_TYPES.notification, Uint8Array.of(code, subcode, ...payload))
}
