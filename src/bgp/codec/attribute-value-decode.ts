// SPDX-License-Identifier: Apache-2.0
/**
 * Decodes the value of a BGP path attribute whose flags and length are already validated (RFC 4271 §4.3 and the RFC of
 * each attribute).
 */
import type { Ip } from '../../net/ip.ts'
import { decodeIpFromBytes } from '../../net/ip-bytes.ts'
import { decodeAsPath } from './as-path.ts'
import type { PathAttributeName } from './attribute-definitions.ts'
import type { AsPathSegment, CodecOptions, PathAttributes, ReachableNlri, WithdrawnNlri } from './message-types.ts'

type Aggregator = NonNullable<PathAttributes['aggregator']>
/** Path attributes collected while decoding an UPDATE, including those that exist only in the wire format. */
export type PartialAttributes = { -readonly [Name in keyof PathAttributes]: PathAttributes[Name] } & {
  nextHop?: Ip
  as4Path?: readonly AsPathSegment[]
  as4Aggregator?: Aggregator
  mpReach?: ReachableNlri
  mpUnreach?: WithdrawnNlri
}

const ORIGINS = ['igp', 'egp', 'incomplete'] as const
const FOUR_OCTET_AGGREGATOR_BYTES = 8

/** Decodes one attribute value. Returns the decoded fields, or an error message. */
type AttributeDecoder = (value: Uint8Array, codecOptions: CodecOptions) => Partial<PartialAttributes> | string

const DECODERS: Partial<Record<PathAttributeName, AttributeDecoder>> = {
  origin(value) {
    const origin = ORIGINS[value[0] ?? 0]
    return origin === undefined ? `value ${value[0]}` : { origin }
  },
  asPath(value, { fourOctetAs }) {
    const asPath = decodeAsPath(value, fourOctetAs ? 4 : 2)
    return typeof asPath === 'string' ? asPath : { asPath }
  },
  nextHop(value) {
    const nextHop = decodeIpFromBytes(value, 'ipv4')
    return isValidNextHop(nextHop) ? { nextHop } : 'not a unicast host address'
  },
  med: (value) => ({ med: readUint32(value) }),
  localPref: (value) => ({ localPref: readUint32(value) }),
  atomicAggregate: () => ({ atomicAggregate: true }),
  aggregator(value) {
    const aggregator = readAggregator(value)
    return typeof aggregator === 'string' ? aggregator : { aggregator }
  },
  communities: (value) => ({ communities: [...new Set(readUint32List(value))].toSorted((a, b) => a - b) }),
  originatorId: (value) => ({ originatorId: readUint32(value) }),
  clusterList: (value) => ({ clusterList: readUint32List(value) }),
  as4Path(value) {
    const as4Path = decodeAsPath(value, 4)
    return typeof as4Path === 'string' ? as4Path : { as4Path }
  },
  as4Aggregator(value) {
    const as4Aggregator = readAggregator(value)
    return typeof as4Aggregator === 'string' ? as4Aggregator : { as4Aggregator }
  },
  largeCommunities: (value) => ({ largeCommunities: readLargeCommunities(value) }),
}

/**
 * Decodes the value of a known path attribute. Returns the decoded fields, an error message, or undefined if the
 * attribute is kept undecoded.
 */
export function decodeAttributeValue(
  name: PathAttributeName,
  value: Uint8Array,
  codecOptions: CodecOptions,
): ReturnType<AttributeDecoder> | undefined {
  return DECODERS[name]?.(value, codecOptions)
}

function readUint32(value: Uint8Array): number {
  return readUint32List(value)[0] ?? 0
}

function readUint32List(value: Uint8Array): number[] {
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength)
  return Array.from({ length: value.length >> 2 }, (_, index) => view.getUint32(4 * index))
}

function readAggregator(value: Uint8Array): Aggregator | string {
  const view = new DataView(value.buffer, value.byteOffset, value.byteLength)
  const isFourOctet = value.length === FOUR_OCTET_AGGREGATOR_BYTES
  const asn = isFourOctet ? view.getUint32(0) : view.getUint16(0)
  if (asn === 0) return 'AS number 0' // RFC 7607 reserves AS 0.
  return { asn, address: view.getUint32(isFourOctet ? 4 : 2) }
}

/** Decodes large communities in ascending numeric order and drops duplicates (RFC 8092 §5). */
function readLargeCommunities(value: Uint8Array): string[] {
  const parts = readUint32List(value)
  const triples = Array.from({ length: parts.length / 3 }, (_, index) => parts.slice(3 * index, 3 * index + 3))

  const ascending = triples.toSorted((a, b) => {
    const firstDifference = a.findIndex((part, index) => part !== b[index])
    if (firstDifference === -1) return 0
    return (a[firstDifference] ?? 0) - (b[firstDifference] ?? 0)
  })
  return [...new Set(ascending.map((triple) => triple.join(':')))]
}

/**
 * Returns whether an address is valid as a BGP next hop: not unspecified, loopback, multicast or reserved (RFC 4271
 * §6.3).
 */
export function isValidNextHop({ family, bits }: Ip): boolean {
  // IPv6 excludes ::, ::1 and ff00::/8.
  if (family === 'ipv6') return bits > 1n && bits >> 120n !== 0xffn

  // IPv4 excludes 0.0.0.0/8, 127.0.0.0/8 and 224.0.0.0/3.
  const firstOctet = Number(bits >> 24n)
  return firstOctet !== 0 && firstOctet !== 127 && firstOctet < 224
}
