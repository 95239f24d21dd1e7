// SPDX-License-Identifier: Apache-2.0
/**
 * The part of the memberlist metadata that other nodes need to forward connections to this one.
 *
 *   u8 flags: 1 strict · for each address: u8 length (4 or 16) · its bytes
 */
import type { Ip } from '../../../lib/ip.ts'
import { ipBytes, readIp } from '../../../lib/ip-bytes.ts'

export type ForwardingMetadata = Readonly<{
  /** The addresses of the node on other interfaces than that of its InternalIP. */
  addresses: readonly Ip[]
  /** The interface of its IPv4 InternalIP has a strict reverse-path filter. */
  isStrict: boolean
}>

/** Enough for 19 IPv4 addresses, or for 4 dual-stack interfaces. */
export const MAX_FORWARDING_BYTES = 96

/** Returns the flags and each address as items of their own, so that the last addresses can be left out. */
export function encodeForwardingMetadata({ addresses, isStrict }: ForwardingMetadata): number[][] {
  return [[Number(isStrict)], ...addresses.map(ipBytes).map((bytes) => [bytes.length, ...bytes])]
}

/** Ends at the first address that is cut off or has an impossible length. */
export function decodeForwardingMetadata(bytes: Uint8Array): ForwardingMetadata {
  const addresses: Ip[] = []
  for (let at = 1; at < Math.min(bytes.length, MAX_FORWARDING_BYTES); ) {
    const length = bytes[at++] ?? 0
    if ((length !== 4 && length !== 16) || at + length > bytes.length) break
    addresses.push(readIp(bytes.subarray(at, at + length), length === 4 ? 'ipv4' : 'ipv6'))
    at += length
  }
  return { addresses, isStrict: ((bytes[0] ?? 0) & 1) !== 0 }
}
