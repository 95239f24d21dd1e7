// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes NLRI prefixes (RFC 4271 §4.3): one byte with the length in bits, followed by as many bytes as
 * those bits need.
 */
import { ADDRESS_BITS } from '../../net/ip.ts'
import { decodeIpFromBytes } from '../../net/ip-bytes.ts'
import type { Cidr } from '../../net/prefix.ts'
import type { AddressFamily } from './message-types.ts'

/** Returns the size in bytes of a prefix in NLRI encoding. */
export function getEncodedPrefixSize({ prefixBits }: Cidr): number {
  return 1 + countAddressBytes(prefixBits)
}

/** Returns the number of bytes that hold `prefixBits` bits, rounded up. For example, a /20 needs 3 bytes. */
function countAddressBytes(prefixBits: number): number {
  return (prefixBits + 7) >> 3
}

/**
 * Decodes all prefixes of an NLRI field. Returns null if a prefix length is too large for the family or the last prefix
 * is truncated. Bits beyond the prefix length are irrelevant (RFC 4271 §4.3) and are cleared.
 */
export function decodeNlriPrefixes(bytes: Uint8Array, family: AddressFamily): Cidr[] | null {
  const prefixes: Cidr[] = []
  for (let at = 0; at < bytes.length;) {
    const prefixBits = bytes[at] ?? 0
    const addressStart = at + 1
    const end = addressStart + countAddressBytes(prefixBits)
    if (prefixBits > ADDRESS_BITS[family] || end > bytes.length) return null

    const first = readNetwork(bytes.subarray(addressStart, end), family, prefixBits)
    prefixes.push({ family, first, prefixBits })
    at = end
  }
  return prefixes
}

/** Reads the network address of an NLRI prefix. Missing bytes count as zero, and the host bits are cleared. */
function readNetwork(bytes: Uint8Array, family: AddressFamily, prefixBits: number): bigint {
  if (family === 'ipv4') {
    let value = 0
    for (let at = 0; at < 4; at++) value = (value << 8) | (bytes[at] ?? 0)
    // JavaScript treats a shift by 32 as a shift by 0. That is harmless here: a /0 prefix has no bytes, so `value` is
    // 0.
    const netmask = -1 << (32 - prefixBits)
    return BigInt((value & netmask) >>> 0)
  }

  const hostBits = BigInt(128 - prefixBits)
  const padded = new Uint8Array(16)
  padded.set(bytes)
  return (decodeIpFromBytes(padded, 'ipv6').bits >> hostBits) << hostBits
}

/**
 * Writes a prefix in NLRI encoding at offset `at` and returns the offset after it. `out` must have space for
 * `getEncodedPrefixSize(cidr)` bytes.
 */
export function writeNlriPrefix(out: Uint8Array, at: number, cidr: Cidr): number {
  const { family, first, prefixBits } = cidr
  const addressStart = at + 1
  const end = addressStart + countAddressBytes(prefixBits)
  out[at] = prefixBits

  // The address is split into 32-bit words, because bitwise operations on numbers are limited to 32 bits and every
  // bigint operation allocates. An IPv4 address is a single word.
  let bitsAfterWord = ADDRESS_BITS[family] - 32
  for (let wordStart = addressStart; wordStart < end; wordStart += 4) {
    const word = family === 'ipv4' ? Number(first) : Number(BigInt.asUintN(32, first >> BigInt(bitsAfterWord)))
    bitsAfterWord -= 32

    // Write the word's bytes, most significant first. The prefix may end within the word.
    const byteCount = Math.min(4, end - wordStart)
    for (let index = 0; index < byteCount; index++) out[wordStart + index] = word >>> (24 - 8 * index)
  }
  return end
}
