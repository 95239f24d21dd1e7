// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes AS_PATH and AS4_PATH (RFC 4271 §4.3, RFC 6793). Each segment has a type byte, a count byte, and
 * AS numbers of 2 or 4 bytes.
 */
import type { AsPathSegment } from './message-types.ts'

/** Reserved AS number that stands in for a 4-octet AS number in a 2-octet field (RFC 6793 §9). */
export const AS_TRANS = 23456
/** Maximum number of AS numbers accepted in a path. Paths on the Internet are about a hundredth of this length. */
export const MAX_PATH_ASNS = 2048
const MAX_SEGMENT_ASNS = 255
/** Size of the type and count fields that precede the AS numbers of a segment. */
const SEGMENT_HEADER_BYTES = 2
/** AS path segment types in the order of their codes, 1 to 4. RFC 5065 defines the last two. */
const SEGMENT_TYPES = ['set', 'sequence', 'confedSequence', 'confedSet'] as const

export type AsnWidthBytes = 2 | 4

/** Decodes an AS_PATH or AS4_PATH value. Returns its segments, or an error message if it is malformed. */
export function decodeAsPath(bytes: Uint8Array, asBytes: AsnWidthBytes): AsPathSegment[] | string {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  const segments: AsPathSegment[] = []
  let total = 0

  for (let at = 0; at < bytes.length;) {
    const type = SEGMENT_TYPES[view.getUint8(at) - 1]
    const count = bytes[at + 1] ?? 0
    const end = at + SEGMENT_HEADER_BYTES + count * asBytes
    if (type === undefined) return `segment type ${view.getUint8(at)}`
    if (count === 0 || end > bytes.length) return 'empty or truncated segment'

    total += count
    if (total > MAX_PATH_ASNS) return `more than ${MAX_PATH_ASNS} AS numbers`

    const asns: number[] = []
    for (let from = at + SEGMENT_HEADER_BYTES; from < end; from += asBytes) {
      asns.push(asBytes === 2 ? view.getUint16(from) : view.getUint32(from))
    }
    if (asns.includes(0)) return 'AS number 0' // RFC 7607 reserves AS 0.

    segments.push({ type, asns })
    at = end
  }

  return segments
}

/**
 * Encodes AS path segments. Splits segments with more than 255 AS numbers, and in the 2-octet format replaces larger
 * numbers with AS_TRANS.
 */
export function encodeAsPath(segments: readonly AsPathSegment[], asBytes: AsnWidthBytes): Uint8Array {
  const parts: Uint8Array[] = []
  for (const { type, asns } of segments) {
    for (let from = 0; from < asns.length; from += MAX_SEGMENT_ASNS) {
      parts.push(encodeSegment({ type, asns: asns.slice(from, from + MAX_SEGMENT_ASNS) }, asBytes))
    }
  }
  return Buffer.concat(parts)
}

function encodeSegment({ type, asns }: AsPathSegment, asBytes: AsnWidthBytes): Uint8Array {
  const bytes = new Uint8Array(SEGMENT_HEADER_BYTES + asns.length * asBytes)
  const view = new DataView(bytes.buffer)
  view.setUint8(0, SEGMENT_TYPES.indexOf(type) + 1)
  view.setUint8(1, asns.length)

  for (const [index, asn] of asns.entries()) {
    const offset = SEGMENT_HEADER_BYTES + index * asBytes
    if (asBytes === 2) view.setUint16(offset, asn > 0xffff ? AS_TRANS : asn)
    else view.setUint32(offset, asn)
  }
  return bytes
}

/**
 * Returns the AS4_PATH to send with a 2-octet AS_PATH, or null if every AS number fits in two octets (RFC 6793 §4.2.2).
 */
export function buildAs4Path(segments: readonly AsPathSegment[]): AsPathSegment[] | null {
  if (segments.every(({ asns }) => asns.every((asn) => asn <= 0xffff))) return null
  return removeConfederationSegments(segments)
}

/** Returns an AS path without its confederation segments, which AS4_PATH must not contain (RFC 6793 §6). */
export function removeConfederationSegments(segments: readonly AsPathSegment[]): AsPathSegment[] {
  return segments.filter(({ type }) => !isConfederation(type))
}

function isConfederation(type: AsPathSegment['type']): boolean {
  return type === 'confedSequence' || type === 'confedSet'
}

/**
 * Reconstructs the full AS path from AS_PATH and AS4_PATH: the leading part of AS_PATH that AS4_PATH does not cover,
 * followed by AS4_PATH (RFC 6793 §4.2.3). An AS4_PATH that is longer than AS_PATH is ignored.
 *
 * For example, the AS_PATH `100 23456 200` and the AS4_PATH `70000 200` give `100 70000 200`.
 */
export function mergeAs4Path(
  path: readonly AsPathSegment[],
  as4Path: readonly AsPathSegment[],
): readonly AsPathSegment[] {
  let hopsToTake = countHops(path) - countHops(as4Path)
  if (hopsToTake < 0) return path

  const leading: AsPathSegment[] = []
  for (const segment of path) {
    // Confederation segments add no hops and are kept with their adjacent segments (RFC 6793 §4.2.3).
    if (hopsToTake === 0 && !isConfederation(segment.type)) break

    // Only a sequence can be taken in part, because a whole set counts as one hop.
    const asns = segment.type === 'sequence' ? segment.asns.slice(0, hopsToTake) : segment.asns
    const taken = { type: segment.type, asns }
    leading.push(taken)
    hopsToTake -= countHops([taken])

    const wasTakenInPart = asns.length < segment.asns.length
    if (wasTakenInPart) break
  }

  return concatSegments(leading, as4Path)
}

/**
 * Returns the AS path length used for route selection. A set adds one hop (RFC 4271 §9.1.2.2) and a confederation
 * segment none (RFC 5065 §5.3).
 */
function countHops(segments: readonly AsPathSegment[]): number {
  let hops = 0
  for (const { type, asns } of segments) {
    if (type === 'sequence') hops += asns.length
    else if (type === 'set') hops++
  }
  return hops
}

/** Concatenates two AS paths. Two sequences that meet at the joint become one, if the result fits in a segment. */
function concatSegments(leading: readonly AsPathSegment[], rest: readonly AsPathSegment[]): readonly AsPathSegment[] {
  const last = leading.at(-1)
  const first = rest[0]
  if (last?.type !== 'sequence' || first?.type !== 'sequence') return [...leading, ...rest]

  const asns = [...last.asns, ...first.asns]
  if (asns.length > MAX_SEGMENT_ASNS) return [...leading, ...rest]
  return [...leading.slice(0, -1), { type: 'sequence', asns }, ...rest.slice(1)]
}
