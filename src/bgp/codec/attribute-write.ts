// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes BGP path attributes for one peer's negotiated codec options, in ascending order of type code (RFC 4271 §5).
 */
import type { Ip } from '../../lib/ip.ts'
import { ipBytes } from '../../lib/ip-bytes.ts'
import { AS_TRANS, as4PathOf, encodeAsPath } from './as-path.ts'
import { type AttributeName, CODES, FLAGS, flagsOf } from './attribute-table.ts'
import type { Attributes, Dialect } from './message.ts'

const ORIGINS: Readonly<Record<NonNullable<Attributes['origin']>, number>> = { igp: 0, egp: 1, incomplete: 2 }
/** Maximum size in bytes of an attribute value whose length fits in one byte, without the Extended Length flag. */
export const SHORT_BYTES = 255

type Piece = Readonly<{ code: number; bytes: Uint8Array }>

/**
 * Encodes all path attributes except MP_REACH_NLRI and MP_UNREACH_NLRI. `nextHop` is the NEXT_HOP for prefixes in the
 * IPv4 NLRI field, or null if there are none. Unset attributes are omitted, so the caller must set the mandatory ones.
 */
export function attributeBytes(attributes: Attributes, nextHop: Ip | null, dialect: Dialect): Uint8Array {
  const known = knownValues(attributes, nextHop, dialect)
  const pieces: Piece[] = []
  for (const [name, value] of known) {
    if (value !== null) pieces.push({ code: CODES[name], bytes: withHead(CODES[name], flagsOf(name), value) })
  }
  for (const { flags, code, value } of attributes.unknown ?? [])
    pieces.push({ code, bytes: withHead(code, flags, value) })
  return Buffer.concat(pieces.toSorted((one, other) => one.code - other.code).map(({ bytes }) => bytes))
}

type Value = readonly [AttributeName, Uint8Array | null]

function knownValues(attributes: Attributes, nextHop: Ip | null, dialect: Dialect): readonly Value[] {
  const { origin, med, localPref, originatorId, communities, clusterList, largeCommunities } = attributes
  return [
    ['origin', origin === undefined ? null : Uint8Array.of(ORIGINS[origin])],
    ...pathValues(attributes.asPath, dialect),
    ['nextHop', nextHop && ipBytes(nextHop)],
    ['med', med === undefined ? null : wordBytes([med])],
    ['localPref', localPref === undefined ? null : wordBytes([localPref])],
    ['atomicAggregate', attributes.atomicAggregate ? new Uint8Array(0) : null],
    ...aggregatorValues(attributes.aggregator, dialect),
    ['communities', communities?.length ? wordBytes(communities) : null],
    ['originatorId', originatorId === undefined ? null : wordBytes([originatorId])],
    ['clusterList', clusterList?.length ? wordBytes(clusterList) : null],
    ['largeCommunities', largeCommunities?.length ? wordBytes(largeCommunities.flatMap(largeParts)) : null],
  ]
}

/**
 * Encodes the AS path. A 2-octet AS speaker receives AS_TRANS in AS_PATH, plus AS4_PATH for the speakers behind it (RFC
 * 6793 §4.2.2).
 */
function pathValues(asPath: Attributes['asPath'], { fourOctetAs }: Dialect): readonly Value[] {
  if (asPath === undefined) return []
  if (fourOctetAs) return [['asPath', encodeAsPath(asPath, 4)]]
  const as4Path = as4PathOf(asPath)
  return [
    ['asPath', encodeAsPath(asPath, 2)],
    ['as4Path', as4Path && encodeAsPath(as4Path, 4)],
  ]
}

function aggregatorValues(aggregator: Attributes['aggregator'], { fourOctetAs }: Dialect): readonly Value[] {
  if (aggregator === undefined) return []
  const { asn, address } = aggregator
  const long = wordBytes([asn, address])
  if (fourOctetAs) return [['aggregator', long]]
  const told = asn > 0xffff ? AS_TRANS : asn
  return [
    ['aggregator', Uint8Array.of(told >> 8, told & 0xff, ...long.subarray(4))],
    ['as4Aggregator', asn > 0xffff ? long : null],
  ]
}

function largeParts(community: string): number[] {
  return community.split(':').map(Number)
}

function wordBytes(words: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(4 * words.length)
  const view = new DataView(bytes.buffer)
  for (const [index, word] of words.entries()) view.setUint32(4 * index, word)
  return bytes
}

/** Encodes a path attribute with its header. Uses the extended length only if one byte is not enough. */
function withHead(code: number, flags: number, value: Uint8Array): Uint8Array {
  return Buffer.concat([attributeHead(code, flags, value.length), value])
}

/** Encodes the flags, type code and length of a path attribute whose value has `length` bytes. */
export function attributeHead(code: number, flags: number, length: number): Uint8Array {
  const kind = flags & ~FLAGS.extendedLength
  if (length <= SHORT_BYTES) return Uint8Array.of(kind, code, length)
  return Uint8Array.of(kind | FLAGS.extendedLength, code, length >> 8, length & 0xff)
}
