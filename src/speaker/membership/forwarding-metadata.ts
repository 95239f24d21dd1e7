// SPDX-License-Identifier: Apache-2.0
/**
 * The part of the memberlist metadata that other nodes need to forward connections to this one.
 *
 *   u8 flags: 1 strict · for each address: u8 length (4 or 16) · its bytes
 */
import type { Ip } from '../../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes } from '../../net/ip-bytes.ts'

export type ForwardingMetadata = Readonly<{
  /** The node's addresses on interfaces other than the one with its InternalIP. */
  addresses: readonly Ip[]
  /** Whether the interface with the node's IPv4 InternalIP uses strict reverse-path filtering. */
  isStrict: boolean
}>

/**
 * Maximum size of the connection forwarding metadata in bytes. It fits 19 IPv4 addresses or 4 dual-stack interfaces.
 */
export const MAX_FORWARDING_METADATA_BYTES = 96

/**
 * Encodes connection forwarding metadata. The flags and each address are separate byte arrays, so that the caller can
 * drop trailing addresses that do not fit.
 */
export function encodeForwardingMetadata({ addresses, isStrict }: ForwardingMetadata): number[][] {
  return [[Number(isStrict)], ...addresses.map(encodeIpToBytes).map((bytes) => [bytes.length, ...bytes])]
}

/** Decodes connection forwarding metadata, stopping at the first address that is truncated or has an invalid length. */
export function decodeForwardingMetadata(bytes: Uint8Array): ForwardingMetadata {
  const addresses: Ip[] = []
  for (let offset = 1; offset < Math.min(bytes.length, MAX_FORWARDING_METADATA_BYTES); ) {
    const length = bytes[offset++] ?? 0
    if ((length !== 4 && length !== 16) || offset + length > bytes.length) break
    addresses.push(decodeIpFromBytes(bytes.subarray(offset, offset + length), length === 4 ? 'ipv4' : 'ipv6'))
    offset += length
  }
  return { addresses, isStrict: ((bytes[0] ?? 0) & 1) !== 0 }
}
