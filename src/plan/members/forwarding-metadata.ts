// SPDX-License-Identifier: Apache-2.0
/**
 * The part of the memberlist metadata that other nodes need to forward connections to this node.
 *
 *   u8 flags: 1 = strict reverse-path filter, 2 = nftables agent missing
 *   for each address:
 *     u8 length: 4 or 16, plus 128 if the address belongs to `filteredAddresses`
 *     the bytes of the address
 */
import type { Ip } from '../../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes } from '../../net/ip-bytes.ts'

export type ForwardingMetadata = Readonly<{
  /** The node's addresses on interfaces other than the one with its InternalIP. */
  addresses: readonly Ip[]
  /** Whether the interface with the node's IPv4 InternalIP uses strict reverse-path filtering. */
  isStrict: boolean
  /** The node's addresses on interfaces with a strict filter but no default route. Absent if there are none. */
  filteredAddresses?: readonly Ip[]
  /** Set if no nftables agent writes the node's rules. The node may still have rules that were written earlier. */
  isAgentMissing?: boolean
}>

const STRICT_FLAG = 1
const AGENT_MISSING_FLAG = 2
const FILTERED_FLAG = 0x80

/**
 * Maximum size of the connection forwarding metadata in bytes. It fits 19 IPv4 addresses or 4 dual-stack interfaces.
 */
export const MAX_FORWARDING_METADATA_BYTES = 96

/**
 * Encodes connection forwarding metadata. The flags and each address are separate byte arrays, so that the caller can
 * drop trailing addresses that do not fit.
 */
export function encodeForwardingMetadata(metadata: ForwardingMetadata): number[][] {
  const { addresses, isStrict, filteredAddresses = [], isAgentMissing } = metadata
  const flags = (isStrict ? STRICT_FLAG : 0) | (isAgentMissing ? AGENT_MISSING_FLAG : 0)
  return [[flags], ...encodeAddresses(addresses, 0), ...encodeAddresses(filteredAddresses, FILTERED_FLAG)]
}

function encodeAddresses(addresses: readonly Ip[], flag: number): number[][] {
  return addresses.map(encodeIpToBytes).map((bytes) => [bytes.length | flag, ...bytes])
}

/** Decodes connection forwarding metadata, stopping at the first address that is truncated or has an invalid length. */
export function decodeForwardingMetadata(bytes: Uint8Array): ForwardingMetadata {
  const addresses: Ip[] = []
  const filteredAddresses: Ip[] = []

  let offset = 1 // The flags come first.
  while (offset < Math.min(bytes.length, MAX_FORWARDING_METADATA_BYTES)) {
    const header = bytes[offset] ?? 0
    offset++
    const length = header & ~FILTERED_FLAG
    if ((length !== 4 && length !== 16) || offset + length > bytes.length) break

    const list = header & FILTERED_FLAG ? filteredAddresses : addresses
    list.push(decodeIpFromBytes(bytes.subarray(offset, offset + length), length === 4 ? 'ipv4' : 'ipv6'))
    offset += length
  }

  const [flags = 0] = bytes
  return {
    addresses,
    isStrict: (flags & STRICT_FLAG) !== 0,
    ...((flags & AGENT_MISSING_FLAG) !== 0 && { isAgentMissing: true }),
    ...(filteredAddresses.length > 0 && { filteredAddresses }),
  }
}
