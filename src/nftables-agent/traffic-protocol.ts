// SPDX-License-Identifier: Apache-2.0
/**
 * Wire format of the traffic table's entries and counters. native/traffic-report.h implements the agent's side.
 *
 * An entry has type 0, an address, a port, and the IP protocol number as its match. The agent answers `readTraffic` with
 * one message for each entry whose counters are not zero, and then an end message. Messages have 64 bytes, and their
 * first byte tells them apart from status reports. Numbers are big-endian.
 *
 *    0      1        2          3         4         20     22      24
 *    +------+--------+----------+---------+---------+------+-------+----------------------+
 *    | 0x81 | family | protocol | created | address | port | 0     | 5 counters (8 bytes) |
 *    +------+--------+----------+---------+---------+------+-------+----------------------+
 *    | 0x82 | 0                                            | errno | 2 handles (8 bytes)  |
 *    +------+----------------------------------------------+-------+----------------------+
 *
 *    counters: the kernel's values, in the order of `TRAFFIC_COUNTERS`.
 *    created: one bit for each set (in, out, connections) in which the agent has created the element since the last read.
 *    handles: the kernel's identifiers of the IPv4 and the IPv6 table, which it never reuses; 0 without entries.
 */
import { getSystemErrorName } from 'node:util'
import type { Ip, IpFamily } from '../net/ip.ts'
import { decodeIpFromBytes, encodeIpToBytes } from '../net/ip-bytes.ts'
import type { TableEntry } from './agent-protocol.ts'

export const TRAFFIC_MESSAGE_BYTES = 64
export const TRAFFIC_COUNTERS = ['packetsIn', 'bytesIn', 'packetsOut', 'bytesOut', 'connections'] as const

const PROTOCOL_NUMBERS: Readonly<Record<string, number>> = { TCP: 6, UDP: 17, SCTP: 132 }
const MESSAGE_TYPES = { counters: 0x81, end: 0x82 } as const
const CHUNK_BYTES = 64 * TRAFFIC_MESSAGE_BYTES
const FAMILY_OFFSET = 1
const PROTOCOL_OFFSET = 2
const CREATED_SETS_OFFSET = 3
const ADDRESS_OFFSET = 4
const PORT_OFFSET = 20
const ERRNO_OFFSET = 22
const VALUES_OFFSET = 24

/**
 * Identifies an address, protocol and port. It is a short binary string, because the speaker keeps one for each port:
 * one byte for the protocol number, two for the port, and then the address.
 */
export type TrafficKey = string

/** The kernel's counters of one address, protocol and port. */
export type PortCounters = Readonly<{
  key: TrafficKey
  family: IpFamily
  /** In the order of `TRAFFIC_COUNTERS`. */
  values: readonly number[]
  /** For each value, whether the agent has created its counter since the last read, so that it started from zero. */
  isNew: readonly boolean[]
}>

/** The result of one read. A port that is not listed has no traffic or no entry. */
export type TrafficReading = Readonly<
  | { ok: true; ports: Iterable<PortCounters>; tableHandles: Readonly<Record<IpFamily, number>> }
  | { ok: false; reason: string }
>

/** Returns the key of a Service port on one address. Throws a RangeError if the protocol is not TCP, UDP or SCTP. */
export function encodeTrafficKey(ip: Ip, protocol: string, port: number): TrafficKey {
  const number = PROTOCOL_NUMBERS[protocol]
  if (number === undefined) throw new RangeError(`the protocol of a Service port must not be ${protocol}`)
  return String.fromCharCode(number, port >> 8, port & 0xff, ...encodeIpToBytes(ip))
}

/** Returns the entry that makes the agent count the traffic of a key. */
export function toTrafficEntry(key: TrafficKey): TableEntry {
  const bytes = Buffer.from(key, 'latin1')
  const address = bytes.subarray(3)
  const ip = decodeIpFromBytes(address, address.length === 4 ? 'ipv4' : 'ipv6')
  return { type: 0, ip, port: bytes.readUInt16BE(1), match: bytes.subarray(0, 1) }
}

/** Collects the messages of one read. They are decoded only when they are used, which keeps the heap small. */
export class TrafficReadingDecoder {
  readonly #chunks: Buffer[] = []
  #length = 0

  /** Returns whether a message from the agent belongs to a read. */
  static accepts(message: Buffer): boolean {
    return message[0] === MESSAGE_TYPES.counters || message[0] === MESSAGE_TYPES.end
  }

  /** Consumes the first message in `bytes`. Returns the reading or an error if that message ends the reply. */
  push(bytes: Buffer): TrafficReading | undefined {
    if (bytes[0] === MESSAGE_TYPES.counters) {
      // Counter messages are copied undecoded into buffers of CHUNK_BYTES. A new buffer begins when the previous one is
      // full.
      const offset = this.#length % CHUNK_BYTES
      if (offset === 0) this.#chunks.push(Buffer.alloc(CHUNK_BYTES))
      this.#chunks.at(-1)?.set(bytes.subarray(0, TRAFFIC_MESSAGE_BYTES), offset)
      this.#length += TRAFFIC_MESSAGE_BYTES
      return undefined
    }

    // This is the end message.
    const errno = bytes.readUInt16BE(ERRNO_OFFSET)
    if (errno !== 0) return { ok: false, reason: getSystemErrorName(-errno) }
    const tableHandles = { ipv4: readValue(bytes, 0), ipv6: readValue(bytes, 1) }
    return { ok: true, ports: this.#decodePorts(), tableHandles }
  }

  *#decodePorts(): Generator<PortCounters> {
    for (const chunk of this.#chunks) {
      for (let at = 0; chunk[at] === MESSAGE_TYPES.counters; at += TRAFFIC_MESSAGE_BYTES) {
        yield decodePortCounters(chunk.subarray(at))
      }
    }
  }
}

function readValue(message: Buffer, index: number): number {
  const offset = VALUES_OFFSET + 8 * index
  return message.readUInt32BE(offset) * 2 ** 32 + message.readUInt32BE(offset + 4)
}

function decodePortCounters(message: Buffer): PortCounters {
  const family = message[FAMILY_OFFSET] === 4 ? 'ipv4' : 'ipv6'
  const address = message.toString('latin1', ADDRESS_OFFSET, ADDRESS_OFFSET + (family === 'ipv4' ? 4 : 16))
  const port = message.readUInt16BE(PORT_OFFSET)
  // The key must equal the binary string that `encodeTrafficKey` builds for the same port.
  const key = String.fromCharCode(message.readUInt8(PROTOCOL_OFFSET), port >> 8, port & 0xff) + address

  const createdSets = message.readUInt8(CREATED_SETS_OFFSET)

  return {
    key,
    family,
    values: TRAFFIC_COUNTERS.map((_, index) => readValue(message, index)),
    isNew: TRAFFIC_COUNTERS.map((_, index) => {
      // Each set holds two of the counters, its packets and its bytes.
      const setIndex = Math.floor(index / 2)
      return (createdSets & (1 << setIndex)) !== 0
    }),
  }
}
