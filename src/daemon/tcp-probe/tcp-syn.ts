// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes TCP SYN and RST segments over IPv4 (RFC 791, RFC 9293) as Ethernet frames, and parses the SYN-ACK. Offsets
 * are in bytes. A reply may have options after the IP and TCP headers.
 *
 *   0        6        12    14          23     24    26      30      34     36     38    42    46       47     48    50   54
 *   +--------+--------+-----+-----------+------+-----+-------+-------+------+------+-----+-----+--------+------+-----+----+
 *   |eth dst |eth src |0800 |length, TTL|proto |sum  |source |target |source|target|seq  |ack  |length  |flags |win  |sum |
 *   |        |        |     |...        |  6   |     |IP     |IP     |port  |port  |     |     |5 words |2, 18 |     |... |
 *   +--------+--------+-----+-----------+------+-----+-------+-------+------+------+-----+-----+--------+------+-----+----+
 */
import { parseMac } from '../../net/mac-and-hex.ts'

/** One endpoint of a TCP connection: its MAC address as text, its IPv4 address as a 32-bit number, and its port. */
export type TcpEndpoint = Readonly<{ mac: string; ip: number; port: number }>

const IP_OFFSET = 14
const TCP_OFFSET = 34
const FRAME_BYTES = 54
const IPPROTO_TCP = 6
const TCP_FLAGS = { open: 2, reset: 4 } as const
const SYN_ACK = 18
const ALL_FLAGS = 0x3f

/**
 * Encodes an Ethernet frame with a TCP SYN (`open`), or with the RST (`reset`) that aborts the connection once it has
 * been accepted.
 */
export function encodeTcpSegment(type: keyof typeof TCP_FLAGS, from: TcpEndpoint, to: TcpEndpoint): Uint8Array {
  const bytes = new Uint8Array(FRAME_BYTES)
  const view = new DataView(bytes.buffer)
  bytes.set(parseMac(to.mac) ?? [], 0)
  bytes.set(parseMac(from.mac) ?? [], 6)
  view.setUint16(12, 0x0800)
  view.setUint16(IP_OFFSET, 0x4500)
  view.setUint16(IP_OFFSET + 2, FRAME_BYTES - IP_OFFSET)
  view.setUint16(IP_OFFSET + 8, (64 << 8) | IPPROTO_TCP)
  view.setUint32(IP_OFFSET + 12, from.ip)
  view.setUint32(IP_OFFSET + 16, to.ip)
  view.setUint16(IP_OFFSET + 10, computeChecksum(view, IP_OFFSET, TCP_OFFSET))
  view.setUint16(TCP_OFFSET, from.port)
  view.setUint16(TCP_OFFSET + 2, to.port)
  // The initial sequence number is arbitrary, and the RST uses the next one.
  view.setUint32(TCP_OFFSET + 4, (from.port << 8) + (type === 'open' ? 0 : 1))
  view.setUint16(TCP_OFFSET + 12, (5 << 12) | TCP_FLAGS[type])
  view.setUint16(TCP_OFFSET + 14, 0xffff)
  // The TCP pseudo-header consists of both IP addresses, the protocol and the segment length.
  const pseudo = IPPROTO_TCP + (FRAME_BYTES - TCP_OFFSET)
  view.setUint16(TCP_OFFSET + 16, computeChecksum(view, IP_OFFSET + 12, FRAME_BYTES, pseudo))
  return bytes
}

/** Returns the destination (local) port of a TCP SYN-ACK frame, or null if the frame is anything else. */
export function parseSynAckPort(frame: Uint8Array): number | null {
  if (frame.length < FRAME_BYTES) return null
  const view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength)
  const tcpOffset = IP_OFFSET + (view.getUint8(IP_OFFSET) & 15) * 4
  if (view.getUint16(12) !== 0x0800 || view.getUint8(IP_OFFSET + 9) !== IPPROTO_TCP || frame.length < tcpOffset + 20)
    return null
  return (view.getUint8(tcpOffset + 13) & ALL_FLAGS) === SYN_ACK ? view.getUint16(tcpOffset + 2) : null
}

/** Computes the Internet checksum (RFC 1071) of the bytes in [from, to), with `start` as the initial sum. */
function computeChecksum(view: DataView, from: number, to: number, start = 0): number {
  let sum = start
  for (let at = from; at < to; at += 2) sum += view.getUint16(at)
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16)
  return ~sum & 0xffff
}
