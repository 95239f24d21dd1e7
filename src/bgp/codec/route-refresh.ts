// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes BGP ROUTE-REFRESH messages (RFC 2918 §3): a 2-byte AFI, a 1-byte subtype (RFC 7313 §3.2) and a
 * 1-byte SAFI.
 */
import { toAddressFamily } from './address-family.ts'
import {
  BGP_HEADER_BYTES,
  BGP_MESSAGE_TYPES,
  buildMalformedResult,
  NOTIFICATION_ERROR_CODES,
  prependBgpHeader,
} from './header.ts'
import type { MalformedMessage, RouteRefreshMessage } from './message-types.ts'

const BODY_BYTES = 4
const INVALID_LENGTH = 1
/** ROUTE-REFRESH subtypes of RFC 7313. `begin` and `end` mark the start and end of a refresh. */
const ROUTE_REFRESH_SUBTYPES = { normal: 0, begin: 1, end: 2 } as const

/**
 * Decodes a ROUTE-REFRESH message whose header is already validated, so that it has at least 23 bytes. Outbound route
 * filters after a normal request (RFC 5291) are ignored, because they are never negotiated.
 */
export function decodeRouteRefresh(bytes: Uint8Array): RouteRefreshMessage | MalformedMessage {
  const view = new DataView(bytes.buffer, bytes.byteOffset + BGP_HEADER_BYTES, bytes.byteLength - BGP_HEADER_BYTES)
  const afi = view.getUint16(0)
  const subtype = view.getUint8(2)
  const safi = view.getUint8(3)
  const isMarker = subtype === ROUTE_REFRESH_SUBTYPES.begin || subtype === ROUTE_REFRESH_SUBTYPES.end

  // RFC 7313 §5: the NOTIFICATION data is the complete message.
  if (isMarker && view.byteLength !== BODY_BYTES) {
    const errorFields = { code: NOTIFICATION_ERROR_CODES.routeRefresh, subcode: INVALID_LENGTH, data: bytes }
    return buildMalformedResult(errorFields, `a ROUTE-REFRESH of subtype ${subtype} with ${bytes.length} bytes`)
  }
  return { type: 'routeRefresh', afi, safi, family: toAddressFamily(afi, safi), subtype }
}

/** Encodes a ROUTE-REFRESH message from `afi`, `safi` and `subtype`. The `family` field is ignored. */
export function encodeRouteRefresh({ afi, safi, subtype }: RouteRefreshMessage): Uint8Array {
  return prependBgpHeader(BGP_MESSAGE_TYPES.routeRefresh, Uint8Array.of(afi >> 8, afi & 0xff, subtype, safi))
}
