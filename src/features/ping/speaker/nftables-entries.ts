// SPDX-License-Identifier: Apache-2.0
/** Builds the entries of the nftables agent's ping table. native/ping.c has its rules. */
import type { Ip } from '../../../net/ip.ts'
import { encodeIpToBytes } from '../../../net/ip-bytes.ts'
import { type Cidr, splitToAlignedPrefixes } from '../../../net/prefix.ts'
import { SOURCE_PREFIX_LENGTH_STEP_BITS, type TableEntry } from '../../../nftables-agent/agent-protocol.ts'

/**
 * The types of `enum ping_entry_type` in native/records.h. An address without an `anySource` or `source` entry answers
 * nobody, so a missing entry fails closed. Services that share an address add up their sources.
 */
const TYPES = { address: 0, anySource: 1, source: 2 } as const

/**
 * Returns the entries with which a node answers echo requests for `ip` from `sources`. `target` is an address of the
 * node. All arguments have the same IP family. A range can have any prefix length, and needs up to eight entries.
 */
export function listPingEntries(ip: Ip, target: Ip, sources: readonly Cidr[]): TableEntry[] {
  const address = { type: TYPES.address, ip, values: [encodeIpToBytes(target)] }
  if (sources.some(({ prefixBits }) => prefixBits === 0)) return [address, { type: TYPES.anySource, ip }]

  const ranges = sources
    .flatMap((range) => splitToAlignedPrefixes(range, SOURCE_PREFIX_LENGTH_STEP_BITS))
    .map(({ family, first, prefixBits }) => ({ match: encodeIpToBytes({ family, bits: first }), prefixBits }))
  return [address, ...ranges.map((range) => ({ type: TYPES.source, ip, ...range }))]
}
