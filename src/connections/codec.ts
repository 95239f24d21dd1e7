// SPDX-License-Identifier: Apache-2.0
/**
 * What the speaker and the program `connections` say on their Unix stream socket. native/list.h is the other end.
 * Numbers are big-endian. The only text is the name of an interface, which is used as the key of a set, so the speaker
 * cannot make the program write other rules.
 *
 * The speaker sends records of 84 bytes. An IPv4 address fills the first 4 of its 16 bytes. What is not used is 0.
 *
 *    0      1        2      4         20       36       52       68       84
 *    +------+--------+------+---------+--------+--------+--------+--------+
 *    | kind | family | port | address | ask[0] | ask[1] | ask[2] | ask[3] |
 *    +------+--------+------+---------+--------+--------+--------+--------+
 *
 *    family: 4 or 6, plus the type of the entry:
 *
 *      0x00  a port, with packets from any source; 0x08: only from its source ranges
 *      0x10  an ingress interface of the address; 0x20 a transit one, 0x30 an asymmetric one (see `AdmittedLink`).
 *            The port is 0, and ask[0] holds the name.
 *      0x40  a source range of a port. ask[0] holds its first address, and byte 36 its prefix length.
 *      0x80  the targets for the ICMP errors of the address. The port is 0.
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
import type { Cidr } from '../lib/prefix.ts'

/** A packet is passed on at most so often. The last hop returns it to the node at which it arrived. */
export const MOST_PASSES = 4
/** The program takes so many entries of each family. It leaves further ones out, and reports E2BIG until `whole`. */
export const MOST_ENTRIES = 131_072
export const RECORD_BYTES = 84
export const REPORT_BYTES = 48
/** The prefix length of a source range is a multiple of this, because each length costs the kernel a set and a rule. */
export const PREFIX_STEP_BITS = 4
const VERSION = 3
const FAMILY_MASK = 0x07
const RESTRICTED_FLAG = 0x08
const TYPE_MASK = 0xf0
const TYPES = { port: 0x00, ingress: 0x10, transit: 0x20, asymmetric: 0x30, source: 0x40, icmp: 0x80 } as const
const AT_MATCH = 20
const AT_PREFIX_BITS = 36
const UNKNOWN_COUNT = 0xffff_ffff
const KINDS = { whole: 1, put: 2, delete: 3, commit: 4, remove: 5, count: 6 } as const

/**
 * An interface on which packets for an address are forwarded.
 *
 * - `ingress`: the address is announced there. A packet must pass the strict reverse-path check (RFC 3704 §2.2).
 * - `asymmetric`: an ingress interface whose replies leave by another one. The loose check (§2.4) suffices.
 * - `transit`: other nodes send their copies there. Only packets with the time to live of a copy pass, with the loose check.
 */
export type AdmittedLink = Readonly<{ name: string; role: 'ingress' | 'asymmetric' | 'transit' }>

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
  /** Packets from any other interface are left to the host. The same for all ports of an address. Unset: none. */
  links?: readonly AdmittedLink[]
  /** Packets from other sources are left to the host. Lengths are positive multiples of PREFIX_STEP_BITS. Unset: any source. */
  sourceRanges?: readonly Cidr[] | undefined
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
export function encodePut({ ip, port, ask, sourceRanges }: ConnectionSearch): Buffer {
  if (ask.length > (port === 0 ? 0 : MOST_PASSES) || ask.some(({ family }) => family !== ip.family)) {
    throw new RangeError(`an entry names at most ${MOST_PASSES} nodes, in the family of its address, and has a port`)
  }
  const record = Buffer.alloc(RECORD_BYTES)
  record[0] = KINDS.put
  record[1] = (ip.family === 'ipv4' ? 4 : 6) | (sourceRanges ? RESTRICTED_FLAG : 0)
  record.writeUInt16BE(port, 2)
  for (const [index, address] of [ip, ...ask].entries()) record.set(ipBytes(address), 4 + 16 * index)
  return record
}

/** Encodes the `put` that forwards the ICMP errors for `ip` to these nodes, one for each hop. Throws like `encodePut`. */
export function encodeIcmpPut(ip: Ip, targets: readonly Ip[]): Buffer {
  const record = encodePut({ ip, port: 1, ask: targets })
  record.writeUInt8(record.readUInt8(1) | TYPES.icmp, 1)
  return record.fill(0, 2, 4)
}

/** Whether the agent accepts the name: `nft` must be able to print it between quotes and to load it again. */
export function isEncodableLinkName(name: string): boolean {
  return /^[!-~]{1,15}$/.test(name) && !/["*\\]/.test(name)
}

/** Encodes the `put` that admits packets for `ip` on an interface. The name must pass `isEncodableLinkName`. */
export function encodeLinkPut(ip: Ip, { name, role }: AdmittedLink): Buffer {
  const record = encodePut({ ip, port: 0, ask: [] })
  record.writeUInt8(record.readUInt8(1) | TYPES[role], 1)
  record.write(name, AT_MATCH, 'latin1')
  return record
}

/** Encodes the `put` that admits packets for `ip` and `port` from one source range of the same family. */
export function encodeSourcePut(ip: Ip, port: number, { family, first, prefixBits }: Cidr): Buffer {
  const record = encodePut({ ip, port, ask: [{ family, bits: first }] })
  record.writeUInt8(record.readUInt8(1) | TYPES.source, 1)
  record[AT_PREFIX_BITS] = prefixBits
  return record
}

/** Whether the interface or source range of a `put` is part of its key. */
function hasMatch(put: Buffer): boolean {
  const type = put.readUInt8(1) & TYPE_MASK
  return type !== TYPES.port && type !== TYPES.icmp
}

/** Whether a `put` is the reject rule of an address. */
export function isRejectPut(put: Buffer): boolean {
  return (put.readUInt8(1) & TYPE_MASK) === TYPES.port && put.readUInt16BE(2) === 0
}

/** Whether a `put` admits packets on an interface after only the loose reverse-path check. */
export function isLoosePut(put: Buffer): boolean {
  const type = put.readUInt8(1) & TYPE_MASK
  return type === TYPES.transit || type === TYPES.asymmetric
}

/** Returns the `entryKey` of the ICMP entry for the address of a `put`. */
export function getIcmpKey(put: Buffer): string {
  const icmp = Buffer.from(put).fill(0, 2, 4)
  icmp.writeUInt8((put.readUInt8(1) & FAMILY_MASK) | TYPES.icmp, 1)
  return entryKey(icmp)
}

/** Encodes `delete` for the entry of a `put`. */
export function encodeDelete(put: Buffer): Buffer {
  return Buffer.from(put)
    .fill(KINDS.delete, 0, 1)
    .fill(0, hasMatch(put) ? RECORD_BYTES : AT_MATCH)
}

/** Family, type, port, address, and interface or source range of a `put`, as the key of a Map. */
export function entryKey(put: Buffer): string {
  const end = hasMatch(put) ? AT_PREFIX_BITS + 1 : (put.readUInt8(1) & FAMILY_MASK) === 4 ? 8 : AT_MATCH
  const key = Buffer.from(put.subarray(1, end))
  key.writeUInt8(key.readUInt8(0) & ~RESTRICTED_FLAG)
  return key.toString('latin1')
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
