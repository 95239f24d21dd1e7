// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes neighbor solicitations and advertisements over Ethernet (RFC 4861 §4.3, §4.4). The native fast
 * path replies to solicitations; this codec builds unsolicited advertisements and probes, and parses frames. Offsets in
 * bytes:
 *
 *   0        6        12    14      18    20   21   22      38      54    55   56       58     62      78
 *   +--------+--------+-----+-------+-----+----+----+-------+-------+-----+----+--------+------+-------+---------+
 *   |eth dst |eth src |86dd |6, flow|bytes|next|hop |source |desti- |type |code|checksum|flags |target |options  |
 *   |        |        |     |       |below| 58 |255 |       |nation |135/6| 0  |        |R,S,O |       |         |
 *   +--------+--------+-----+-------+-----+----+----+-------+-------+-----+----+--------+------+-------+---------+
 *   option: type (1: source, 2: target link-layer address) · its length in units of 8 bytes · value
 */

import { formatIp, parseIp } from '../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes, IPV6_UNSPECIFIED, mapToIpv6 } from '../net/ip-bytes.ts'
import { formatMac, parseMac } from '../net/mac-and-hex.ts'

type NdpAddresses = Readonly<{
  /** MAC addresses of the Ethernet header. */
  destination: string
  source: string
  /** IPv6 addresses in canonical form. */
  destinationIp: string
  sourceIp: string
  target: string
  /**
   * The MAC address in the source link-layer option of a solicitation, or in the target link-layer option of an
   * advertisement.
   */
  linkLayer: string | null
}>
export type NeighborSolicitation = NdpAddresses & Readonly<{ type: 'solicitation' }>
export type NeighborAdvertisement = NdpAddresses &
  Readonly<{ type: 'advertisement'; router: boolean; solicited: boolean; override: boolean }>
export type NdpFrame = NeighborSolicitation | NeighborAdvertisement

/**
 * Reason why bytes are not a valid neighbor solicitation or advertisement: truncated, another EtherType (such as a
 * VLAN tag), no ICMPv6 header directly after the IPv6 header, another message type, or a violation of RFC 4861 §7.1
 * (hop limit, checksum, code, multicast target, options).
 */
export type MalformedNdp = Readonly<{
  malformed: 'truncated' | 'etherType' | 'packet' | 'type' | 'hopLimit' | 'checksum' | 'code' | 'target' | 'option'
}>

const ETHER_TYPE = 0x86dd
const IP_VERSION = 6
const ICMPV6 = 58
const HOP_LIMIT = 255
const TYPES = { solicitation: 135, advertisement: 136 } as const
/** The link-layer address option type that each message type may carry. */
const OPTIONS = { solicitation: 1, advertisement: 2 } as const
const ROUTER = 0x80
const SOLICITED = 0x40
const OVERRIDE = 0x20
const SOURCE_OFFSET = 6
const ETHER_TYPE_OFFSET = 12
const IP_OFFSET = 14
const LENGTH_OFFSET = 18
const NEXT_HEADER_OFFSET = 20
const HOP_LIMIT_OFFSET = 21
const IP_SOURCE_OFFSET = 22
const IP_DESTINATION_OFFSET = 38
const ICMP_OFFSET = 54
const CHECKSUM_OFFSET = 56
const FLAGS_OFFSET = 58
const TARGET_OFFSET = 62
const OPTIONS_OFFSET = 78
const OPTION_BYTES = 8
/** Size of a neighbor solicitation or advertisement without options. */
const MIN_ICMP_BYTES = OPTIONS_OFFSET - ICMP_OFFSET
const ALL_NODES = { destination: '33:33:00:00:00:01', destinationIp: 'ff02::1' } as const

/**
 * Decodes a neighbor solicitation or advertisement, including its Ethernet header. Trailing bytes are ignored as
 * padding.
 */
export function decodeNdpFrame(bytes: Uint8Array): NdpFrame | MalformedNdp {
  if (bytes.length < OPTIONS_OFFSET) return { malformed: 'truncated' }

  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const icmpLength = view.getUint16(LENGTH_OFFSET)
  const malformed = validateFrame(view, icmpLength)
  if (malformed) return { malformed }

  const type = bytes[ICMP_OFFSET] === TYPES.solicitation ? 'solicitation' : 'advertisement'
  const options = bytes.subarray(OPTIONS_OFFSET, ICMP_OFFSET + icmpLength)
  const linkLayer = readOption(options, OPTIONS[type]) // Null if the option is absent, which is valid.
  const areOptionsMalformed = linkLayer === undefined
  if (areOptionsMalformed) return { malformed: 'option' }

  const addresses: NdpAddresses = {
    destination: formatMac(bytes.subarray(0, SOURCE_OFFSET)),
    source: formatMac(bytes.subarray(SOURCE_OFFSET, ETHER_TYPE_OFFSET)),
    destinationIp: readIpText(bytes, IP_DESTINATION_OFFSET),
    sourceIp: readIpText(bytes, IP_SOURCE_OFFSET),
    target: readIpText(bytes, TARGET_OFFSET),
    linkLayer,
  }

  if (type === 'solicitation') return { type, ...addresses }
  const flags = view.getUint8(FLAGS_OFFSET)
  const has = (flag: number) => (flags & flag) !== 0
  return { type, ...addresses, router: has(ROUTER), solicited: has(SOLICITED), override: has(OVERRIDE) }
}

/**
 * Checks the headers, and then the length, code, target, hop limit and checksum (RFC 4861 §7.1). Returns the first
 * failure, or undefined. `icmpLength` is the IPv6 payload length.
 */
function validateFrame(view: DataView, icmpLength: number): MalformedNdp['malformed'] | undefined {
  if (view.getUint16(ETHER_TYPE_OFFSET) !== ETHER_TYPE) return 'etherType'

  const ipVersion = view.getUint8(IP_OFFSET) >> 4
  if (ipVersion !== IP_VERSION || view.getUint8(NEXT_HEADER_OFFSET) !== ICMPV6) return 'packet'
  if (icmpLength < MIN_ICMP_BYTES || ICMP_OFFSET + icmpLength > view.byteLength) return 'truncated'

  const type = view.getUint8(ICMP_OFFSET)
  const code = view.getUint8(ICMP_OFFSET + 1)
  if (type !== TYPES.solicitation && type !== TYPES.advertisement) return 'type'
  if (code !== 0) return 'code'

  const isMulticastTarget = view.getUint8(TARGET_OFFSET) === 0xff
  if (isMulticastTarget) return 'target'
  if (view.getUint8(HOP_LIMIT_OFFSET) !== HOP_LIMIT) return 'hopLimit'

  const isChecksumValid = computeChecksum(view, icmpLength) === 0xffff
  return isChecksumValid ? undefined : 'checksum'
}

/**
 * Returns the MAC address in the first option of the given type, null if there is no such option, or undefined if the
 * options are malformed. Each option consists of a type byte, a length byte that counts units of 8 bytes, and a value.
 */
function readOption(bytes: Uint8Array, optionType: number): string | null | undefined {
  let found: string | null = null
  for (let at = 0; at < bytes.length;) {
    const length = (bytes[at + 1] ?? 0) * OPTION_BYTES
    if (length === 0 || at + length > bytes.length) return undefined

    if (bytes[at] === optionType && found === null) {
      const isMulticastMac = ((bytes[at + 2] ?? 0) & 1) !== 0
      if (length !== OPTION_BYTES || isMulticastMac) return undefined
      found = formatMac(bytes.subarray(at + 2, at + OPTION_BYTES))
    }
    at += length
  }
  return found
}

/** Encodes a neighbor solicitation or advertisement, with a link-layer address option if `linkLayer` is set. */
export function encodeNdpFrame(frame: NdpFrame): Uint8Array {
  const icmpLength = MIN_ICMP_BYTES + (frame.linkLayer === null ? 0 : OPTION_BYTES)
  const bytes = new Uint8Array(ICMP_OFFSET + icmpLength)
  const view = new DataView(bytes.buffer)

  const putMac = (at: number, mac: string) => bytes.set(parseMac(mac) ?? [], at)
  const putIp = (at: number, text: string) => {
    const ip = mapToIpv6(parseIp(text) ?? IPV6_UNSPECIFIED)
    bytes.set(encodeIpToBytes(ip), at)
  }

  putMac(0, frame.destination)
  putMac(SOURCE_OFFSET, frame.source)
  view.setUint16(ETHER_TYPE_OFFSET, ETHER_TYPE)

  view.setUint8(IP_OFFSET, IP_VERSION << 4)
  view.setUint16(LENGTH_OFFSET, icmpLength)
  view.setUint8(NEXT_HEADER_OFFSET, ICMPV6)
  view.setUint8(HOP_LIMIT_OFFSET, HOP_LIMIT)
  putIp(IP_SOURCE_OFFSET, frame.sourceIp)
  putIp(IP_DESTINATION_OFFSET, frame.destinationIp)

  view.setUint8(ICMP_OFFSET, TYPES[frame.type])
  if (frame.type === 'advertisement') view.setUint8(FLAGS_OFFSET, encodeFlags(frame))
  putIp(TARGET_OFFSET, frame.target)

  if (frame.linkLayer !== null) {
    view.setUint8(OPTIONS_OFFSET, OPTIONS[frame.type])
    view.setUint8(OPTIONS_OFFSET + 1, 1) // The option's length, in units of 8 bytes.
    putMac(OPTIONS_OFFSET + 2, frame.linkLayer)
  }

  view.setUint16(CHECKSUM_OFFSET, ~computeChecksum(view, icmpLength) & 0xffff)
  return bytes
}

function encodeFlags({ router, solicited, override }: NeighborAdvertisement): number {
  return (router ? ROUTER : 0) | (solicited ? SOLICITED : 0) | (override ? OVERRIDE : 0)
}

/**
 * Returns the one's complement sum of the ICMPv6 message and its pseudo-header (RFC 8200 §8.1). It is 0xffff if the
 * checksum is correct.
 */
function computeChecksum(view: DataView, length: number): number {
  let total = length + ICMPV6
  // The pseudo-header consists of the length, the next header, and the source and destination addresses.
  for (let at = IP_SOURCE_OFFSET; at < ICMP_OFFSET; at += 2) total += view.getUint16(at)
  for (let at = 0; at + 1 < length; at += 2) total += view.getUint16(ICMP_OFFSET + at)
  if (length % 2 === 1) total += view.getUint8(ICMP_OFFSET + length - 1) << 8
  while (total > 0xffff) total = (total >>> 16) + (total & 0xffff)
  return total
}

function readIpText(bytes: Uint8Array, at: number): string {
  return formatIp(decodeIpFromBytes(bytes.subarray(at), 'ipv6'))
}

/**
 * Builds an unsolicited neighbor advertisement (RFC 4861 §7.2.6) that announces to all nodes that `target` is at
 * `mac`. Its source is the link-local address.
 */
export function buildUnsolicitedAdvertisement(target: string, mac: string, linkLocal: string): NeighborAdvertisement {
  return {
    type: 'advertisement',
    ...ALL_NODES,
    source: mac,
    sourceIp: linkLocal,
    target,
    linkLayer: mac,
    router: false,
    solicited: false,
    override: true,
  }
}

/** Returns the solicited-node multicast group of an IPv6 address (RFC 4291 §2.7.1) and the group's MAC address. */
export function getSolicitedNodeGroup(target: string): Pick<NdpAddresses, 'destination' | 'destinationIp'> {
  const low24Bits = (parseIp(target)?.bits ?? 0n) & 0xff_ffffn
  const destinationIp = formatIp({ family: 'ipv6', bits: 0xff02_0000_0000_0000_0000_0001_ff00_0000n | low24Bits })

  const lowBytes = [low24Bits >> 16n, (low24Bits >> 8n) & 0xffn, low24Bits & 0xffn]
  const pairs = lowBytes.map((byte) => byte.toString(16).padStart(2, '0'))
  return { destination: `33:33:ff:${pairs.join(':')}`, destinationIp }
}
