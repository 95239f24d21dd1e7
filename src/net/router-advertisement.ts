// SPDX-License-Identifier: Apache-2.0
/**
 * Codec for IPv6 router solicitations and advertisements (RFC 4861 §4.1, §4.2), starting at the ICMPv6 header. The
 * kernel computes and verifies the checksum. Offsets are in bytes:
 *
 *   0    1    2        4         5      6          8           12          16
 *   +----+----+--------+---------+------+----------+-----------+-----------+----------+
 *   |134 |code|checksum|hop limit|M O … |lifetime s|reachable  |retransmit |options   |   advertisement
 *   +----+----+--------+---------+------+----------+-----------+-----------+----------+
 *   |133 |code|checksum|reserved                   |options                             solicitation
 *   +----+----+--------+---------------------------+----------
 *   option: type (1: source link-layer address) · length in units of 8 bytes · value
 */

import { parseIp } from './ip.ts'
import { formatMac, parseMac } from './mac-and-hex.ts'
import { isLinkLocal } from './prefix.ts'

/** An IPv6 router solicitation. `linkLayer` is the sender's MAC address, or null if the message omits it. */
export type RouterSolicitation = Readonly<{ type: 'solicitation'; linkLayer: string | null }>
export type RouterAdvertisement = Readonly<{
  type: 'advertisement'
  /** Router lifetime in seconds. With 0, the sender is not a default router but can still be a BGP peer. */
  lifetimeS: number
  linkLayer: string | null
}>
export type RouterDiscoveryMessage = RouterSolicitation | RouterAdvertisement

/** An ICMPv6 message received from a socket. `from` is the source address in canonical text form without a zone. */
export type ReceivedIcmpv6Message = Readonly<{ bytes: Uint8Array; from: string; hopLimit: number }>

/** Reasons for dropping an invalid router solicitation or advertisement (RFC 4861 §6.1). */
export const ROUTER_MESSAGE_DROP_REASONS = ['truncated', 'type', 'code', 'hopLimit', 'source', 'option'] as const
export type MalformedRouterMessage = Readonly<{ malformed: (typeof ROUTER_MESSAGE_DROP_REASONS)[number] }>

const ICMPV6_TYPES = { solicitation: 133, advertisement: 134 } as const
const OPTIONS_OFFSET = { solicitation: 8, advertisement: 16 } as const
const LIFETIME_OFFSET = 6
const SOURCE_LINK_LAYER = 1
const OPTION_UNIT_BYTES = 8
/**
 * Hop limit required of Neighbor Discovery messages. Routers decrement it, so a lower value shows that the sender is
 * not on this link.
 */
export const NEIGHBOR_DISCOVERY_HOP_LIMIT = 255

/**
 * Decodes and validates a router solicitation or advertisement (RFC 4861 §6.1). Returns the drop reason for an invalid
 * message and never throws.
 */
export function decodeRouterMessage({
  bytes,
  from,
  hopLimit,
}: ReceivedIcmpv6Message): RouterDiscoveryMessage | MalformedRouterMessage {
  if (hopLimit !== NEIGHBOR_DISCOVERY_HOP_LIMIT) return { malformed: 'hopLimit' }
  const type = parseMessageType(bytes[0])
  if (!type) return { malformed: bytes.length === 0 ? 'truncated' : 'type' }
  if (bytes.length < OPTIONS_OFFSET[type]) return { malformed: 'truncated' }
  if (bytes[1] !== 0) return { malformed: 'code' }
  const ip = parseIp(from)
  if (!ip || (type === 'advertisement' && !isLinkLocal(ip))) return { malformed: 'source' }
  const linkLayer = readLinkLayer(bytes.subarray(OPTIONS_OFFSET[type]))
  if (linkLayer === undefined) return { malformed: 'option' }
  if (type === 'advertisement')
    return { type, lifetimeS: 256 * (bytes[LIFETIME_OFFSET] ?? 0) + (bytes[LIFETIME_OFFSET + 1] ?? 0), linkLayer }
  // A solicitation from the unspecified address must not carry a link-layer address (RFC 4861 §6.1.1).
  return ip.bits === 0n && linkLayer !== null ? { malformed: 'option' } : { type, linkLayer }
}

/**
 * Encodes a router solicitation or advertisement, leaving all host configuration parameters unspecified. Throws
 * TypeError if `linkLayer` is not a MAC address.
 */
export function encodeRouterMessage(message: RouterDiscoveryMessage): Uint8Array {
  const optionsOffset = OPTIONS_OFFSET[message.type]
  const bytes = new Uint8Array(optionsOffset + (message.linkLayer === null ? 0 : OPTION_UNIT_BYTES))
  bytes[0] = ICMPV6_TYPES[message.type]
  if (message.type === 'advertisement') {
    bytes[LIFETIME_OFFSET] = message.lifetimeS >> 8
    bytes[LIFETIME_OFFSET + 1] = message.lifetimeS & 0xff
  }
  if (message.linkLayer === null) return bytes
  const mac = parseMac(message.linkLayer)
  if (!mac) throw new TypeError(`'${message.linkLayer}' is not a MAC address`)
  bytes.set([SOURCE_LINK_LAYER, 1, ...mac], optionsOffset)
  return bytes
}

function parseMessageType(byte: number | undefined): RouterDiscoveryMessage['type'] | null {
  if (byte === ICMPV6_TYPES.advertisement) return 'advertisement'
  return byte === ICMPV6_TYPES.solicitation ? 'solicitation' : null
}

/**
 * Returns the MAC address in the source link-layer address option of a router solicitation or advertisement. Returns
 * null if there is none, or undefined if an option is truncated or has length 0.
 */
function readLinkLayer(options: Uint8Array): string | null | undefined {
  let linkLayer: string | null = null
  for (let at = 0; at < options.length; ) {
    const bytes = (options[at + 1] ?? 0) * OPTION_UNIT_BYTES
    if (bytes === 0 || at + bytes > options.length) return undefined
    if (options[at] === SOURCE_LINK_LAYER && bytes === OPTION_UNIT_BYTES)
      linkLayer ??= formatMac(options.subarray(at + 2, at + OPTION_UNIT_BYTES))
    at += bytes
  }
  return linkLayer
}
