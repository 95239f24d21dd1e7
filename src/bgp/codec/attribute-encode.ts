// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes BGP path attributes for one peer's negotiated codec options, in ascending order of type code (RFC 4271 §5).
 */
import type { Ip } from '../../net/ip.ts'
import { encodeIpToBytes } from '../../net/ip-bytes.ts'
import { AS_TRANS, buildAs4Path, encodeAsPath } from './as-path.ts'
import {
  ATTRIBUTE_FLAGS,
  ATTRIBUTE_TYPE_CODES,
  getAttributeFlags,
  type PathAttributeName,
} from './attribute-definitions.ts'
import type { CodecOptions, PathAttributes } from './message-types.ts'

const ORIGINS: Readonly<Record<NonNullable<PathAttributes['origin']>, number>> = { igp: 0, egp: 1, incomplete: 2 }
/**
 * Maximum size in bytes of a BGP path attribute value whose length fits in one byte, without the Extended Length flag.
 */
export const MAX_NON_EXTENDED_ATTRIBUTE_BYTES = 255
const TWO_OCTET_ASN_BYTES = 2
const FOUR_OCTET_ASN_BYTES = 4

type EncodedAttribute = Readonly<{ code: number; bytes: Uint8Array }>

/**
 * Encodes all path attributes except MP_REACH_NLRI and MP_UNREACH_NLRI. `nextHop` is the NEXT_HOP for prefixes in the
 * IPv4 NLRI field, or null if there are none. Unset attributes are omitted, so the caller must set the mandatory ones.
 */
export function encodePathAttributes(
  attributes: PathAttributes,
  nextHop: Ip | null,
  codecOptions: CodecOptions,
): Uint8Array {
  const known = encodeKnownValues(attributes, nextHop, codecOptions)
  const pieces: EncodedAttribute[] = []
  for (const [name, value] of known) {
    if (value === null) continue
    const code = ATTRIBUTE_TYPE_CODES[name]
    pieces.push({ code, bytes: encodeAttribute(code, getAttributeFlags(name), value) })
  }

  for (const { flags, code, value } of attributes.unknown ?? []) {
    pieces.push({ code, bytes: encodeAttribute(code, flags, value) })
  }

  const sorted = pieces.toSorted((a, b) => a.code - b.code)
  return Buffer.concat(sorted.map(({ bytes }) => bytes))
}

/** The name of a path attribute and its encoded value, or null if the attribute is not sent. */
type Value = readonly [PathAttributeName, Uint8Array | null]

/** Returns each known attribute's name with its encoded value. The value is null if the attribute is unset or empty. */
function encodeKnownValues(
  attributes: PathAttributes,
  nextHop: Ip | null,
  codecOptions: CodecOptions,
): readonly Value[] {
  const { origin, med, localPref, originatorId, communities, clusterList, largeCommunities } = attributes
  return [
    ['origin', origin === undefined ? null : Uint8Array.of(ORIGINS[origin])],
    ...encodeAsPathValues(attributes.asPath, codecOptions),
    ['nextHop', nextHop && encodeIpToBytes(nextHop)],
    ['med', med === undefined ? null : encodeUint32List([med])],
    ['localPref', localPref === undefined ? null : encodeUint32List([localPref])],
    ['atomicAggregate', attributes.atomicAggregate ? new Uint8Array(0) : null],
    ...encodeAggregatorValues(attributes.aggregator, codecOptions),
    ['communities', communities?.length ? encodeUint32List(communities) : null],
    ['originatorId', originatorId === undefined ? null : encodeUint32List([originatorId])],
    ['clusterList', clusterList?.length ? encodeUint32List(clusterList) : null],
    [
      'largeCommunities',
      largeCommunities?.length ? encodeUint32List(largeCommunities.flatMap(splitLargeCommunity)) : null,
    ],
  ]
}

/**
 * Encodes the AS path. A 2-octet AS speaker receives AS_TRANS in AS_PATH, plus AS4_PATH for the speakers behind it (RFC
 * 6793 §4.2.2).
 */
function encodeAsPathValues(asPath: PathAttributes['asPath'], { fourOctetAs }: CodecOptions): readonly Value[] {
  if (asPath === undefined) return []
  if (fourOctetAs) return [['asPath', encodeAsPath(asPath, FOUR_OCTET_ASN_BYTES)]]

  const as4Path = buildAs4Path(asPath) // Null if every AS number fits in two octets.
  return [
    ['asPath', encodeAsPath(asPath, TWO_OCTET_ASN_BYTES)],
    ['as4Path', as4Path && encodeAsPath(as4Path, FOUR_OCTET_ASN_BYTES)],
  ]
}

/**
 * Encodes AGGREGATOR, which is an AS number followed by an IPv4 address. If the number is too large for a 2-octet AS
 * speaker, that speaker receives AS_TRANS in its place, plus AS4_AGGREGATOR with the real number (RFC 6793 §4.2.2).
 */
function encodeAggregatorValues(
  aggregator: PathAttributes['aggregator'],
  { fourOctetAs }: CodecOptions,
): readonly Value[] {
  if (aggregator === undefined) return []

  const { asn, address } = aggregator
  const fourOctetValue = encodeUint32List([asn, address])
  if (fourOctetAs) return [['aggregator', fourOctetValue]]

  const needsFourOctets = asn > 0xffff
  const twoOctetAsn = needsFourOctets ? AS_TRANS : asn
  const addressBytes = fourOctetValue.subarray(FOUR_OCTET_ASN_BYTES)
  return [
    ['aggregator', Uint8Array.of(twoOctetAsn >> 8, twoOctetAsn & 0xff, ...addressBytes)],
    ['as4Aggregator', needsFourOctets ? fourOctetValue : null],
  ]
}

function splitLargeCommunity(community: string): number[] {
  return community.split(':').map(Number)
}

function encodeUint32List(words: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(4 * words.length)
  const view = new DataView(bytes.buffer)
  for (const [index, word] of words.entries()) view.setUint32(4 * index, word)
  return bytes
}

/** Encodes a path attribute with its header. Uses the extended length only if one byte is not enough. */
function encodeAttribute(code: number, flags: number, value: Uint8Array): Uint8Array {
  return Buffer.concat([encodeAttributeHeader(code, flags, value.length), value])
}

/** Encodes the flags, type code and length of a path attribute whose value has `length` bytes. */
export function encodeAttributeHeader(code: number, flags: number, length: number): Uint8Array {
  const baseFlags = flags & ~ATTRIBUTE_FLAGS.extendedLength
  if (length <= MAX_NON_EXTENDED_ATTRIBUTE_BYTES) return Uint8Array.of(baseFlags, code, length)
  return Uint8Array.of(baseFlags | ATTRIBUTE_FLAGS.extendedLength, code, length >> 8, length & 0xff)
}
