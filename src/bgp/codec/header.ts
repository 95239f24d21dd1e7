// SPDX-License-Identifier: Apache-2.0
/** Encodes and validates the BGP message header (RFC 4271 §4.1, §6.1). */
import type { MalformedMessage } from './message-types.ts'

export const BGP_HEADER_BYTES = 19
const MARKER_BYTES = 16
const LENGTH_OFFSET = 16
export const BGP_TYPE_OFFSET = 18
/**
 * Maximum size of a BGP message in bytes without extended messages (RFC 8654). It always applies to OPEN and KEEPALIVE.
 */
export const MAX_STANDARD_MESSAGE_BYTES = 4096

export const BGP_MESSAGE_TYPES = { open: 1, update: 2, notification: 3, keepalive: 4, routeRefresh: 5 } as const
/** Minimum message size in bytes, indexed by message type code. 0 marks an undefined type. */
const MIN_BYTES_BY_TYPE: readonly number[] = [0, 29, 23, 21, 19, 23]

/** NOTIFICATION error codes that the BGP codec reports (RFC 4271 §4.5, RFC 7313 §5). */
export const NOTIFICATION_ERROR_CODES = { header: 1, open: 2, update: 3, routeRefresh: 7 } as const
const NOT_SYNCHRONIZED = 1
const BAD_LENGTH = 2
const BAD_TYPE = 3

/** Contents of the NOTIFICATION to send for a malformed message. */
type NotificationFields = Readonly<{ code: number; subcode: number; data?: Uint8Array }>

/** Builds the decode result for a malformed BGP message, which resets the session. `data` is copied. */
export function buildMalformedResult({ code, subcode, data }: NotificationFields, reason: string): MalformedMessage {
  return { malformed: { code, subcode, data: data?.slice() ?? new Uint8Array(0), reason } }
}

/** Builds a BGP Bad Message Length error, whose data is the length field of the message header. */
export function buildBadLengthError(bytes: Uint8Array, reason: string): MalformedMessage {
  return buildMalformedResult(
    {
      code: NOTIFICATION_ERROR_CODES.header,
      subcode: BAD_LENGTH,
      data: bytes.subarray(LENGTH_OFFSET, BGP_TYPE_OFFSET),
    },
    reason,
  )
}

/** Returns the length field of a BGP header, which counts the bytes of the whole message. */
export function readBgpMessageLength(bytes: Uint8Array): number {
  return ((bytes[LENGTH_OFFSET] ?? 0) << 8) | (bytes[LENGTH_OFFSET + 1] ?? 0)
}

/**
 * Validates the BGP header at the start of `bytes`, which must hold at least 19 bytes. Returns the error, or null if
 * the header is valid.
 */
export function validateBgpHeader(bytes: Uint8Array, maxBytes: number): MalformedMessage | null {
  for (let at = 0; at < MARKER_BYTES; at++) {
    if (bytes[at] !== 0xff) {
      return buildMalformedResult(
        { code: NOTIFICATION_ERROR_CODES.header, subcode: NOT_SYNCHRONIZED },
        'the marker is not all ones',
      )
    }
  }

  const length = readBgpMessageLength(bytes)
  const type = bytes[BGP_TYPE_OFFSET] ?? 0
  if (length < BGP_HEADER_BYTES || length > maxBytes) {
    return buildBadLengthError(bytes, `invalid message length ${length}`)
  }

  const minLength = MIN_BYTES_BY_TYPE[type] ?? 0
  const isUnknownType = minLength === 0
  if (isUnknownType) {
    const data = bytes.subarray(BGP_TYPE_OFFSET, BGP_HEADER_BYTES)
    return buildMalformedResult(
      { code: NOTIFICATION_ERROR_CODES.header, subcode: BAD_TYPE, data },
      `unknown message type ${type}`,
    )
  }

  // RFC 8654 §4: extended messages apply to all types except OPEN and KEEPALIVE.
  const isNeverExtended = type === BGP_MESSAGE_TYPES.open || type === BGP_MESSAGE_TYPES.keepalive
  const maxLength = isNeverExtended ? MAX_STANDARD_MESSAGE_BYTES : maxBytes
  if (length < minLength || length > maxLength) {
    return buildBadLengthError(bytes, `invalid length ${length} for message type ${type}`)
  }

  // RFC 4271 §4.4: a KEEPALIVE consists of the header only.
  if (type === BGP_MESSAGE_TYPES.keepalive && length !== BGP_HEADER_BYTES) {
    return buildBadLengthError(bytes, 'KEEPALIVE has a body')
  }
  return null
}

/** Returns a complete BGP message that consists of a header and the given body. */
export function prependBgpHeader(type: number, body: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(BGP_HEADER_BYTES + body.length)
  bytes.fill(0xff, 0, MARKER_BYTES)
  bytes[LENGTH_OFFSET] = bytes.length >> 8
  bytes[LENGTH_OFFSET + 1] = bytes.length & 0xff
  bytes[BGP_TYPE_OFFSET] = type
  bytes.set(body, BGP_HEADER_BYTES)
  return bytes
}
