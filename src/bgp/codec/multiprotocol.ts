// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes MP_REACH_NLRI and MP_UNREACH_NLRI (RFC 4760 §3, §4), with next hops as in RFC 2545 §3 and RFC
 * 8950 §3. Their layouts are, with sizes in bytes:
 *
 *     AFI 2 | SAFI 1 | length 1 | next hop, or global and link-local next hops | reserved 1 | prefixes
 *     AFI 2 | SAFI 1 | prefixes
 */
import type { Ip } from '../../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes, mapToIpv6 } from '../../net/ip-bytes.ts'
import { SAFI_UNICAST, toAddressFamily, toAfi } from './address-family.ts'
import type { AddressFamily, CodecOptions, ReachableNlri, WithdrawnNlri } from './message-types.ts'
import { decodeNlriPrefixes } from './nlri.ts'

const FAMILY_BYTES = 3

/**
 * Reason why a multiprotocol attribute was not decoded. `ignored` means that its family was not negotiated, and
 * `unreadable` that its prefixes cannot be determined (RFC 7606 §7.11).
 */
export type MpNlriDecodeFailure = Readonly<{ ignored: string }> | Readonly<{ unreadable: string }>

function decodeFamily(value: Uint8Array, { families }: CodecOptions): AddressFamily | MpNlriDecodeFailure {
  if (value.length < FAMILY_BYTES) return { unreadable: `${value.length} bytes` }

  const afi = ((value[0] ?? 0) << 8) | (value[1] ?? 0)
  const safi = value[2] ?? 0
  const family = toAddressFamily(afi, safi)
  if (family !== null && families.has(family)) return family
  return { ignored: `AFI ${afi} SAFI ${safi}, which was not negotiated` }
}

/** Decodes the value of an MP_REACH_NLRI attribute, or returns why it is ignored or malformed. */
export function decodeMpReachNlri(value: Uint8Array, codecOptions: CodecOptions): ReachableNlri | MpNlriDecodeFailure {
  const family = decodeFamily(value, codecOptions)
  if (typeof family !== 'string') return family

  const nextHopLength = value[FAMILY_BYTES] ?? 0
  const nextHopStart = FAMILY_BYTES + 1
  const nextHopEnd = nextHopStart + nextHopLength
  // The byte after the next hop is reserved and ignored. It formerly held the number of SNPAs (RFC 4760 §3).
  const prefixesStart = nextHopEnd + 1
  if (prefixesStart > value.length) return { unreadable: 'next hop overruns the attribute' }

  const nextHops = readNextHops(value.subarray(nextHopStart, nextHopEnd), family, codecOptions)
  if (nextHops === null) return { unreadable: `a next hop of ${nextHopLength} bytes for ${family}` }

  const prefixes = decodeNlriPrefixes(value.subarray(prefixesStart), family)
  if (prefixes === null) return { unreadable: 'invalid prefix length or truncated prefix' }
  return { family, nextHops, prefixes }
}

/**
 * Decodes the next hop field, whose length tells its family: 4 bytes for IPv4, and 16 or 32 for IPv6. Returns null if
 * the length is invalid for prefixes of `family`. IPv4 prefixes may have an IPv6 next hop only if that was negotiated.
 */
function readNextHops(bytes: Uint8Array, family: AddressFamily, { extendedNextHop }: CodecOptions): Ip[] | null {
  if (bytes.length === 4 && family === 'ipv4') return [decodeIpFromBytes(bytes, 'ipv4')]
  if (family === 'ipv4' && !extendedNextHop.has(family)) return null
  if (bytes.length !== 16 && bytes.length !== 32) return null

  // A next hop field of 32 bytes holds a global address followed by a link-local address.
  const nextHops = [decodeIpFromBytes(bytes, 'ipv6')]
  if (bytes.length === 32) nextHops.push(decodeIpFromBytes(bytes.subarray(16), 'ipv6'))
  return nextHops
}

/** Decodes the value of an MP_UNREACH_NLRI attribute, or returns why it is ignored or malformed. */
export function decodeMpUnreachNlri(
  value: Uint8Array,
  codecOptions: CodecOptions,
): WithdrawnNlri | MpNlriDecodeFailure {
  const family = decodeFamily(value, codecOptions)
  if (typeof family !== 'string') return family
  const prefixes = decodeNlriPrefixes(value.subarray(FAMILY_BYTES), family)
  return prefixes === null ? { unreadable: 'invalid prefix length or truncated prefix' } : { family, prefixes }
}

/** Encodes the part of an MP_REACH_NLRI value that precedes the prefixes: AFI, SAFI and next hops. */
export function encodeMpReachHeader({ family, nextHops }: Pick<ReachableNlri, 'family' | 'nextHops'>): Uint8Array {
  const addresses = nextHops.map((nextHop) => encodeIpToBytes(family === 'ipv6' ? mapToIpv6(nextHop) : nextHop))
  const length = addresses.reduce((sum, bytes) => sum + bytes.length, 0)
  return Buffer.concat([encodeMpUnreachHeader(family), Uint8Array.of(length), ...addresses, Uint8Array.of(0)])
}

/** Encodes the part of an MP_UNREACH_NLRI value that precedes the prefixes: AFI and SAFI. */
export function encodeMpUnreachHeader(family: AddressFamily): Uint8Array {
  return Uint8Array.of(0, toAfi(family), SAFI_UNICAST)
}
