// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes BGP UPDATE messages. Each sent UPDATE carries one kind of prefixes, with the multiprotocol attribute first
 * (RFC 7606 §5.1): either routes with the same next hop and attributes, or withdrawals of one family, up to the size
 * limit.
 */
import assert from 'node:assert/strict'
import type { Cidr } from '../../net/prefix.ts'
import { ATTRIBUTE_TYPE_CODES, getAttributeFlags } from './attribute-definitions.ts'
import { encodeAttributeHeader, encodePathAttributes, MAX_NON_EXTENDED_ATTRIBUTE_BYTES } from './attribute-encode.ts'
import { BGP_HEADER_BYTES, BGP_MESSAGE_TYPES, prependBgpHeader } from './header.ts'
import type { CodecOptions, PathAttributes, ReachableNlri, UpdateMessage, WithdrawnNlri } from './message-types.ts'
import { encodeMpReachHeader, encodeMpUnreachHeader } from './multiprotocol.ts'
import { getEncodedPrefixSize, writeNlriPrefix } from './nlri.ts'

/** Size in bytes of an UPDATE without prefixes or attributes. */
const EMPTY_UPDATE_BYTES = BGP_HEADER_BYTES + 4
/** Size in bytes of a path attribute header with a 1-byte length. */
const SHORT_HEADER_BYTES = 3
/** Size in bytes of a path attribute header with a 2-byte length. */
const EXTENDED_HEADER_BYTES = 4
const NO_BYTES = new Uint8Array(0)

type NextHops = Pick<ReachableNlri, 'family' | 'nextHops'>

/**
 * Returns whether the prefixes go into the NLRI field of RFC 4271 instead of MP_REACH_NLRI. Only IPv4 prefixes with an
 * IPv4 next hop use that field.
 */
function usesIpv4NlriField({ family, nextHops }: NextHops): boolean {
  return family === 'ipv4' && nextHops.length === 1 && nextHops[0]?.family === 'ipv4'
}

/** Encodes the attributes that contain no prefixes and are therefore identical in every UPDATE. */
function encodeSharedAttributes(reach: NextHops, attributes: PathAttributes, codecOptions: CodecOptions): Uint8Array {
  const nextHop = usesIpv4NlriField(reach) ? (reach.nextHops[0] ?? null) : null
  return encodePathAttributes(attributes, nextHop, codecOptions)
}

/**
 * Returns whether the attributes and at least one prefix of any length fit in one UPDATE of the negotiated maximum
 * size.
 */
export function canAttributesFitInUpdate(
  reach: NextHops,
  attributes: PathAttributes,
  codecOptions: CodecOptions,
): boolean {
  const sharedBytes = encodeSharedAttributes(reach, attributes, codecOptions).length
  const maxPrefixBytes = reach.family === 'ipv4' ? 5 : 17 // the prefix length and a whole address
  const mpReachHeaderBytes = usesIpv4NlriField(reach) ? 0 : SHORT_HEADER_BYTES + encodeMpReachHeader(reach).length
  return EMPTY_UPDATE_BYTES + sharedBytes + mpReachHeaderBytes + maxPrefixBytes <= codecOptions.maxBytes
}

/**
 * Yields the fewest complete encoded UPDATEs that announce the prefixes in order. Fails an assertion if a prefix does
 * not fit, so call `canAttributesFitInUpdate` first.
 */
export function* packAnnouncements(
  reach: ReachableNlri,
  attributes: PathAttributes,
  codecOptions: CodecOptions,
): Generator<Uint8Array> {
  const shared = encodeSharedAttributes(reach, attributes, codecOptions)
  const budgetBytes = codecOptions.maxBytes - EMPTY_UPDATE_BYTES - shared.length

  if (usesIpv4NlriField(reach)) {
    for (const announced of encodePrefixChunks(reach.prefixes, budgetBytes)) {
      yield assembleUpdate({ attributes: [shared], announced })
    }
    return
  }

  const head = encodeMpReachHeader(reach)
  const prefixBudgetBytes = computeMultiprotocolBudget(budgetBytes, head)
  for (const chunk of encodePrefixChunks(reach.prefixes, prefixBudgetBytes)) {
    const mpReach = encodeMultiprotocolAttribute('mpReach', head, chunk)
    yield assembleUpdate({ attributes: [...mpReach, shared] })
  }
}

/** Yields the fewest complete encoded UPDATEs that withdraw the prefixes in order. */
export function* packWithdrawals(
  { family, prefixes }: WithdrawnNlri,
  { maxBytes }: CodecOptions,
): Generator<Uint8Array> {
  const budgetBytes = maxBytes - EMPTY_UPDATE_BYTES
  if (family === 'ipv4') {
    for (const withdrawn of encodePrefixChunks(prefixes, budgetBytes)) yield assembleUpdate({ withdrawn })
    return
  }

  const head = encodeMpUnreachHeader(family)
  const prefixBudgetBytes = computeMultiprotocolBudget(budgetBytes, head)
  for (const chunk of encodePrefixChunks(prefixes, prefixBudgetBytes)) {
    const mpUnreach = encodeMultiprotocolAttribute('mpUnreach', head, chunk)
    yield assembleUpdate({ attributes: mpUnreach })
  }
}

/**
 * Returns the number of bytes available for prefixes in a multiprotocol attribute, whose length field takes one byte if
 * possible and two otherwise.
 */
function computeMultiprotocolBudget(budgetBytes: number, head: Uint8Array): number {
  const withShortHeader = Math.min(budgetBytes - SHORT_HEADER_BYTES, MAX_NON_EXTENDED_ATTRIBUTE_BYTES)
  const withExtendedHeader = budgetBytes - EXTENDED_HEADER_BYTES
  return Math.max(withExtendedHeader, withShortHeader) - head.length
}

/** Encodes prefixes in chunks of at most `budgetBytes` bytes. */
function* encodePrefixChunks(prefixes: readonly Cidr[], budgetBytes: number): Generator<Uint8Array> {
  const out = new Uint8Array(Math.max(0, Math.min(budgetBytes, sumPrefixBytes(prefixes))))
  let end = 0

  for (const prefix of prefixes) {
    const size = getEncodedPrefixSize(prefix)
    assert(size <= budgetBytes, 'the attributes leave no space for a prefix')
    if (end + size > budgetBytes) {
      yield out.slice(0, end)
      end = 0
    }
    end = writeNlriPrefix(out, end, prefix)
  }

  if (end > 0) yield out.slice(0, end)
}

function sumPrefixBytes(prefixes: readonly Cidr[]): number {
  let bytes = 0
  for (const prefix of prefixes) bytes += getEncodedPrefixSize(prefix)
  return bytes
}

/** Returns the pieces of a multiprotocol attribute. `head` is the part of its value that precedes the prefixes. */
function encodeMultiprotocolAttribute(
  name: 'mpReach' | 'mpUnreach',
  head: Uint8Array,
  prefixes: Uint8Array,
): Uint8Array[] {
  return [
    encodeAttributeHeader(ATTRIBUTE_TYPE_CODES[name], getAttributeFlags(name), head.length + prefixes.length),
    head,
    prefixes,
  ]
}

/** The encoded fields of an UPDATE (RFC 4271 §4.3). `withdrawn` and `announced` hold IPv4 prefixes. */
type EncodedUpdateFields = Readonly<{
  withdrawn?: Uint8Array
  attributes?: readonly Uint8Array[]
  announced?: Uint8Array
}>

/** Builds a complete UPDATE from its encoded fields. Omitted fields are empty. */
function assembleUpdate({
  withdrawn = NO_BYTES,
  attributes = [],
  announced = NO_BYTES,
}: EncodedUpdateFields): Uint8Array {
  const attributeBytes = attributes.reduce((sum, bytes) => sum + bytes.length, 0)
  const withdrawnLength = encodeUint16(withdrawn.length)
  const attributesLength = encodeUint16(attributeBytes)

  const body = Buffer.concat([withdrawnLength, withdrawn, attributesLength, ...attributes, announced])
  return prependBgpHeader(BGP_MESSAGE_TYPES.update, body)
}

function encodeUint16(value: number): Uint8Array {
  return Uint8Array.of(value >> 8, value & 0xff)
}

/** Encodes one UPDATE or End-of-RIB marker. Fails an assertion if `reach` cannot be represented in one UPDATE. */
export function encodeUpdate(
  { reach, unreach, attributes, endOfRib }: UpdateMessage,
  codecOptions: CodecOptions,
): Uint8Array {
  if (endOfRib !== null) return encodeEndOfRib(endOfRib)

  // IPv4 prefixes with an IPv4 next hop have their own field. All other prefixes go into MP_REACH_NLRI.
  const ipv4Reach = reach.find(usesIpv4NlriField)
  const [mpReach, ...further] = reach.filter((entry) => entry !== ipv4Reach)
  assert(further.length === 0, 'an UPDATE can carry only one NEXT_HOP and one MP_REACH_NLRI')

  const listWithdrawn = (family: 'ipv4' | 'ipv6'): Cidr[] =>
    unreach.flatMap((entry) => (entry.family === family ? entry.prefixes : []))
  const withdrawnIpv4 = listWithdrawn('ipv4')
  const withdrawnIpv6 = listWithdrawn('ipv6')

  const encodedAttributes: Uint8Array[] = []
  if (mpReach) {
    const head = encodeMpReachHeader(mpReach)
    const prefixes = encodePrefixes(mpReach.prefixes)
    encodedAttributes.push(...encodeMultiprotocolAttribute('mpReach', head, prefixes))
  }
  if (withdrawnIpv6.length > 0) {
    const head = encodeMpUnreachHeader('ipv6')
    const prefixes = encodePrefixes(withdrawnIpv6)
    encodedAttributes.push(...encodeMultiprotocolAttribute('mpUnreach', head, prefixes))
  }

  const ipv4NextHop = ipv4Reach?.nextHops[0] ?? null
  encodedAttributes.push(encodePathAttributes(attributes, ipv4NextHop, codecOptions))

  return assembleUpdate({
    withdrawn: encodePrefixes(withdrawnIpv4),
    attributes: encodedAttributes,
    announced: ipv4Reach ? encodePrefixes(ipv4Reach.prefixes) : NO_BYTES,
  })
}

/** Encodes the End-of-RIB marker for an address family (RFC 4724 §2). */
function encodeEndOfRib(family: 'ipv4' | 'ipv6'): Uint8Array {
  if (family === 'ipv4') return assembleUpdate({})

  const emptyMpUnreach = encodeMultiprotocolAttribute('mpUnreach', encodeMpUnreachHeader(family), NO_BYTES)
  return assembleUpdate({ attributes: emptyMpUnreach })
}

function encodePrefixes(prefixes: readonly Cidr[]): Uint8Array {
  // Without a size limit there is at most one chunk.
  return encodePrefixChunks(prefixes, Infinity).next().value ?? NO_BYTES
}
