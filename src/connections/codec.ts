// SPDX-License-Identifier: Apache-2.0
/**
 * What the speaker and the program `connections` say on their Unix stream socket. native/list.h is the other end.
 * Numbers are big-endian. No field is text, so the speaker cannot make the program write other rules.
 *
 * The speaker sends records of 84 bytes. An IPv4 address fills the first 4 of its 16 bytes. What is not used is 0.
 *
 *    0      1        2      4         20       36       52       68       84
 *    +------+--------+------+---------+--------+--------+--------+--------+
 *    | kind | family | port | address | ask[0] | ask[1] | ask[2] | ask[3] |
 *    +------+--------+------+---------+--------+--------+--------+--------+
 *
 *    family: 4 or 6. With 128 added, the entry forwards the ICMP errors for the address, and its port is 0.
 *
 *    1 whole   forgets all entries; the first record of each connection, unless that is `remove`
 *    2 put     adds or replaces the entry of an address and port; port 0 is the reject rule, and has no `ask`
 *    3 delete  forgets that entry
 *    4 commit  writes what has changed to the kernel; no packet sees half of an entry
 *    5 remove  forgets all entries and deletes the tables
 *    6 count   counts the open connections to the listed addresses and ports in the conntrack table
 *
 * The program sends a report of 48 bytes after each `commit`, `remove` and `count`, and within a second of any other change.
 *
 *    0         1   2       4      8       16       24        32        40       44     48
 *    +---------+---+-------+------+-------+--------+---------+---------+--------+------+
 *    | version | 0 | errno | done | found | passed | limited | blocked | counts | open |
 *    +---------+---+-------+------+-------+--------+---------+---------+--------+------+
 *
 *    done: commits and removes so far. counts: the same for `count`. open: its last result; all bits set if it failed.
 */
import type { Ip } from '../lib/ip.ts'
import { ipBytes } from '../lib/ip-bytes.ts'

/** A packet is passed on at most so often. The last hop returns it to the node at which it arrived. */
export const MOST_PASSES = 4
/** The program takes so many entries of each family. It leaves further ones out, and reports E2BIG until `whole`. */
export const MOST_ENTRIES = 131_072
export const RECORD_BYTES = 84
export const REPORT_BYTES = 48
const VERSION = 2
const ICMP_FLAG = 0x80
const UNKNOWN_COUNT = 0xffff_ffff
const KINDS = { whole: 1, put: 2, delete: 3, commit: 4, remove: 5, count: 6 } as const

/** Where this node passes a TCP packet for `ip` and `port` whose connection it does not know. */
export type ConnectionSearch = Readonly<{
  ip: Ip
  port: number
  /**
   * Addresses of other nodes, in the family of `ip` and on a link of this node. The index is how often the packet has
   * been passed on already: `ask[0]` gets what comes straight from a client. Where the list ends, kube-proxy takes the
   * packet. A list may be empty: the node then only counts the connections that others find on it.
   */
  ask: readonly Ip[]
}>

/** What one Service needs on this node. */
export type ConnectionList = Readonly<{
  finds: readonly ConnectionSearch[]
  /** The node rejects packets for these addresses that no Service took, and does not send them back to the router. */
  rejects: readonly Ip[]
}>

/** Counted by the kernel since the tables were made: the numbers outlive the program, but not `nft flush ruleset`. */
export type ConnectionCounters = Readonly<{
  /** Connections of this node whose packets arrived at another node, and were delivered from here. Each counts once. */
  found: number
  /** Packets that this node passed on. */
  passed: number
  /** Packets that this node dropped, because more came than it may pass on. */
  limited: number
  /** Packets that could not leave: a firewall dropped them in OUTPUT, or there was no route. kube-proxy took them. */
  blocked: number
}>

export type WriterReport = Readonly<{
  /** Why the kernel does not have the list, as a number of errno(3); 0: the kernel has it. */
  errno: number
  /** Number of `commit` and `remove` records of this connection that the program has carried out. */
  done: number
  counters: ConnectionCounters
  /** Number of `count` records of this connection that the agent has answered. */
  countsDone: number
  /** The result of the last `count`; null if the conntrack table could not be read. */
  openConnections: number | null
}>

/** Encodes a record without an entry. */
export function encodeOrder(kind: 'whole' | 'commit' | 'remove' | 'count'): Buffer {
  const record = Buffer.alloc(RECORD_BYTES)
  record[0] = KINDS[kind]
  return record
}

/** Encodes `put`. Port 0 means the reject rule. Throws a RangeError for a list that no plan may make. */
export function encodePut({ ip, port, ask }: ConnectionSearch): Buffer {
  if (ask.length > (port === 0 ? 0 : MOST_PASSES) || ask.some(({ family }) => family !== ip.family)) {
    throw new RangeError(`an entry names at most ${MOST_PASSES} nodes, in the family of its address, and has a port`)
  }
  const record = Buffer.alloc(RECORD_BYTES)
  record[0] = KINDS.put
  record[1] = ip.family === 'ipv4' ? 4 : 6
  record.writeUInt16BE(port, 2)
  for (const [index, address] of [ip, ...ask].entries()) record.set(ipBytes(address), 4 + 16 * index)
  return record
}

/** Encodes the `put` that forwards the ICMP errors for `ip` to these nodes, one for each hop. Throws like `encodePut`. */
export function encodeIcmpPut(ip: Ip, targets: readonly Ip[]): Buffer {
  const record = encodePut({ ip, port: 1, ask: targets })
  record.writeUInt8(record.readUInt8(1) | ICMP_FLAG, 1)
  return record.fill(0, 2, 4)
}

/** Whether a `put` is the reject rule of an address. */
export function isRejectPut(put: Buffer): boolean {
  return (put.readUInt8(1) & ICMP_FLAG) === 0 && put.readUInt16BE(2) === 0
}

/** Encodes `delete` for the entry of a `put`. */
export function encodeDelete(put: Buffer): Buffer {
  return Buffer.from(put).fill(KINDS.delete, 0, 1).fill(0, 20)
}

/** Family, port and address of a `put`, as the key of a Map. */
export function entryKey(put: Buffer): string {
  return put.toString('latin1', 1, (put.readUInt8(1) & ~ICMP_FLAG) === 4 ? 8 : 20)
}

/** Decodes the first REPORT_BYTES bytes; undefined if they are fewer, or of another version. */
export function decodeReport(bytes: Buffer): WriterReport | undefined {
  if (bytes.length < REPORT_BYTES || bytes[0] !== VERSION) return undefined
  const count = (offset: number) => Number(bytes.readBigUInt64BE(offset))
  return {
    errno: bytes.readUInt16BE(2),
    done: bytes.readUInt32BE(4),
    counters: { found: count(8), passed: count(16), limited: count(24), blocked: count(32) },
    countsDone: bytes.readUInt32BE(40),
    openConnections: bytes.readUInt32BE(44) === UNKNOWN_COUNT ? null : bytes.readUInt32BE(44),
  }
}
