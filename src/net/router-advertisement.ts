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
 *   option: type (1: source link-layer address, 14: nonce) · length in units of 8 bytes · value
 */

import { parseIp } from './ip.ts'
import { formatMac, parseMac } from './mac-and-hex.ts'
import { isLinkLocal } from './prefix.ts'

/** An IPv6 router solicitation. `linkLayer` is the sender's MAC address, or null if the message omits it. */
type RouterSolicitation = Readonly<{ type: 'solicitation'; linkLayer: string | null; isFromSpeaker?: true }>
type RouterAdvertisement = Readonly<{
  type: 'advertisement'
  /** Router lifetime in seconds. With 0, the sender is not a default router but can still be a BGP peer. */
  lifetimeS: number
  linkLayer: string | null
  /** Whether the message has the option by which speakers recognize each other. */
  isFromSpeaker?: true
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
 * A Nonce option (RFC 3971 §5.3.2) with a fixed value. Speakers send advertisements too, and would otherwise take each
 * other for routers. Other receivers ignore the option (RFC 4861 §4.2).
 */
const SPEAKER_OPTION = [14, 1, ...new TextEncoder().encode('metalb')]
/**
 * Hop limit required of Neighbor Discovery messages. Routers decrement it, so a lower value shows that the sender is
 * not on this link.
 */
const NEIGHBOR_DISCOVERY_HOP_LIMIT = 255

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

  const options = readOptions(bytes.subarray(OPTIONS_OFFSET[type]))
  if (options === null) return { malformed: 'option' }

  if (type === 'advertisement') {
    const lifetimeS = 256 * (bytes[LIFETIME_OFFSET] ?? 0) + (bytes[LIFETIME_OFFSET + 1] ?? 0)
    return { type, lifetimeS, ...options }
  }

  // A solicitation from the unspecified address must not carry a link-layer address (RFC 4861 §6.1.1).
  if (ip.bits === 0n && options.linkLayer !== null) return { malformed: 'option' }
  return { type, ...options }
}

/**
 * Encodes a router solicitation or advertisement, leaving all host configuration parameters unspecified. Throws
 * TypeError if `linkLayer` is not a MAC address.
 */
export function encodeRouterMessage(message: RouterDiscoveryMessage): Uint8Array {
  const mac = message.linkLayer === null ? null : parseMac(message.linkLayer)
  if (message.linkLayer !== null && !mac) throw new TypeError(`'${message.linkLayer}' is not a MAC address`)

  const linkLayerOption = mac ? [SOURCE_LINK_LAYER, 1, ...mac] : []
  const speakerOption = message.isFromSpeaker ? SPEAKER_OPTION : []
  const options = [...linkLayerOption, ...speakerOption]

  const bytes = new Uint8Array(OPTIONS_OFFSET[message.type] + options.length)
  bytes[0] = ICMPV6_TYPES[message.type]
  if (message.type === 'advertisement') {
    bytes[LIFETIME_OFFSET] = message.lifetimeS >> 8
    bytes[LIFETIME_OFFSET + 1] = message.lifetimeS & 0xff
  }
  bytes.set(options, OPTIONS_OFFSET[message.type])
  return bytes
}

function parseMessageType(byte: number | undefined): RouterDiscoveryMessage['type'] | null {
  if (byte === ICMPV6_TYPES.advertisement) return 'advertisement'
  return byte === ICMPV6_TYPES.solicitation ? 'solicitation' : null
}

/** Reads the options of a router solicitation or advertisement. Returns null if one is truncated or has length 0. */
function readOptions(options: Uint8Array): Omit<RouterSolicitation, 'type'> | null {
  let linkLayer: string | null = null
  let isFromSpeaker = false

  let at = 0
  while (at < options.length) {
    // An option consists of a type byte, a length byte in units of 8 bytes, and the value.
    const optionBytes = (options[at + 1] ?? 0) * OPTION_UNIT_BYTES
    if (optionBytes === 0 || at + optionBytes > options.length) return null
    const option = options.subarray(at, at + optionBytes)

    const holdsSourceMac = option[0] === SOURCE_LINK_LAYER && optionBytes === OPTION_UNIT_BYTES
    if (holdsSourceMac) linkLayer ??= formatMac(option.subarray(2))

    const isSpeakerOption = SPEAKER_OPTION.every((byte, index) => option[index] === byte)
    if (isSpeakerOption) isFromSpeaker = true

    at += optionBytes
  }

  return { linkLayer, ...(isFromSpeaker && { isFromSpeaker }) }
}
