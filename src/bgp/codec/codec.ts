// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes BGP-4 messages without I/O. The state machine decides what a message means for the session.
 *
 * Implemented: RFC 4271 §4 and §6 (formats and errors), 7606 (UPDATE error handling), 4760 and 2545 (IPv6), 8950 (IPv4
 * with IPv6 next hops), 6793 (4-octet AS numbers, with AS4_PATH in both directions), 7607 (AS 0), 5492 and 9072
 * (capabilities, extended optional parameters), 6286 (router ID), 2918 and 7313 (route refresh), 4724 and 8538
 * (graceful restart, End-of-RIB, Hard Reset), 8654 (extended messages), 9003 (shutdown communication), 1997 and 8092
 * (communities), 4456 (route reflection, as a client).
 *
 * Not implemented, because received routes are never used or propagated:
 * - 5291 (outbound route filtering) and 7911 (ADD-PATH) are never negotiated.
 * - Only the length of extended communities (4360, 5701) is validated.
 * - Attributes 23, 26, 35, 40 and other optional ones are not decoded.
 * - The first AS of a path is not compared with the peer's AS (4271 §6.3).
 * - MP_REACH_NLRI for a family that was not negotiated is ignored.
 * - A path with more than 2,048 AS numbers is treated as withdrawn.
 *
 * `BgpMessageFramer` splits the stream into messages, `decodeBgpMessage` and `encodeBgpMessage` convert single
 * messages, and `packAnnouncements` and `packWithdrawals` fill UPDATEs up to the size limit.
 */
import assert from 'node:assert/strict'
import {
  BGP_HEADER_BYTES,
  BGP_MESSAGE_TYPES,
  BGP_TYPE_OFFSET,
  buildBadLengthError,
  prependBgpHeader,
  readBgpMessageLength,
  validateBgpHeader,
} from './header.ts'
import type { BgpMessage, CodecOptions, MalformedMessage } from './message-types.ts'
import { decodeNotification, encodeNotification } from './notification.ts'
import { decodeOpen, encodeOpen } from './open.ts'
import { decodeRouteRefresh, encodeRouteRefresh } from './route-refresh.ts'
import { decodeUpdate } from './update-decode.ts'
import { encodeUpdate } from './update-encode.ts'

/**
 * Decodes one complete BGP message including its header, or returns the NOTIFICATION contents if it is malformed. Never
 * throws, and the result does not alias the input.
 */
export function decodeBgpMessage(bytes: Uint8Array, codecOptions: CodecOptions): BgpMessage | MalformedMessage {
  if (bytes.length < BGP_HEADER_BYTES) return buildBadLengthError(bytes, `invalid message length ${bytes.length}`)
  const malformed = validateBgpHeader(bytes, codecOptions.maxBytes)
  if (malformed !== null) return malformed

  const length = readBgpMessageLength(bytes)
  if (length !== bytes.length) {
    return buildBadLengthError(bytes, `message has ${bytes.length} bytes, but its header specifies ${length}`)
  }

  switch (bytes[BGP_TYPE_OFFSET]) {
    case BGP_MESSAGE_TYPES.open:
      return decodeOpen(bytes)
    case BGP_MESSAGE_TYPES.update:
      return decodeUpdate(bytes, codecOptions)
    case BGP_MESSAGE_TYPES.notification:
      return decodeNotification(bytes)
    case BGP_MESSAGE_TYPES.routeRefresh:
      return decodeRouteRefresh(bytes)
    default:
      return { type: 'keepalive' } // `validateBgpHeader` has rejected all other types.
  }
}

/**
 * Encodes a BGP message including its header. Fails an assertion if the result exceeds `codecOptions.maxBytes`; use
 * `packAnnouncements` and `packWithdrawals` to split long UPDATEs.
 */
export function encodeBgpMessage(message: BgpMessage, codecOptions: CodecOptions): Uint8Array {
  const bytes = encodeByType(message, codecOptions)
  assert(bytes.length <= codecOptions.maxBytes, `message of ${bytes.length} bytes exceeds the negotiated maximum`)
  return bytes
}

function encodeByType(message: BgpMessage, codecOptions: CodecOptions): Uint8Array {
  switch (message.type) {
    case 'open':
      return encodeOpen(message)
    case 'update':
      return encodeUpdate(message, codecOptions)
    case 'notification':
      return encodeNotification(message, codecOptions)
    case 'keepalive':
      return prependBgpHeader(BGP_MESSAGE_TYPES.keepalive, new Uint8Array(0))
    case 'routeRefresh':
      return encodeRouteRefresh(message)
  }
}
