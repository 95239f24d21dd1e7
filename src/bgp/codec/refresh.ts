// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes BGP ROUTE-REFRESH messages (RFC 2918 §3): a 2-byte AFI, a 1-byte subtype (RFC 7313 §3.2) and a
 * 1-byte SAFI.
 */
import { familyOf } from './family.ts'
import { ERROR_CODES, HEADER_BYTES, MESSAGE_TYPES, malformed, withHeader } from './header.ts'
import type { Malformed, RouteRefresh } from './message.ts'

const BODY_BYTES = 4
const INVALID_LENGTH = 1
/** ROUTE-REFRESH subtypes of RFC 7313. `begin` and `end` mark the start and end of a refresh. */
export const REFRESH_SUBTYPES = { normal: 0, begin: 1, end: 2 } as const

/**
 * Decodes a ROUTE-REFRESH message whose header is already validated, so that it has at least 23 bytes. Outbound route
 * filters after a normal request (RFC 5291) are ignored, because they are never negotiated.
 */
export function decodeRouteRefresh(bytes: Uint8Array): RouteRefresh | Malformed {
  const view = new DataView(bytes.buffer, bytes.byteOffset + HEADER_BYTES, bytes.byteLength - HEADER_BYTES)
  const [afi, subtype, safi] = [view.getUint16(0), view.getUint8(2), view.getUint8(3)]
  const marks = subtype === REFRESH_SUBTYPES.begin || subtype === REFRESH_SUBTYPES.end
  // RFC 7313 §5: the NOTIFICATION data is the complete message.
  if (marks && view.byteLength !== BODY_BYTES) {
    const complaint = { code: ERROR_CODES.routeRefresh, subcode: INVALID_LENGTH, data: bytes }
    return malformed(complaint, `a ROUTE-REFRESH of subtype ${subtype} with ${bytes.length} bytes`)
  }
  return { type: 'routeRefresh', afi, safi, family: familyOf(afi, safi), subtype }
}

/** Encodes a ROUTE-REFRESH message from `afi`, `safi` and `subtype`. The `family` field is ignored. */
export function encodeRouteRefresh({ afi, safi, subtype }: RouteRefresh): Uint8Array {
  return withHeader(MESSAGE_TYPES.routeRefresh, Uint8Array.of(afi >> 8, afi & 0xff, subtype, safi))
}
