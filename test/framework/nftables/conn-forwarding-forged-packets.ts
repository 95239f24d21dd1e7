// SPDX-License-Identifier: Apache-2.0
/** Builds and sends the packets that an attacker forges for the Service addresses of conn-forwarding-fixture.ts. */

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { IpFamily } from '../../../src/net/ip.ts'
import { encodeIpToBytes } from '../../../src/net/ip-bytes.ts'
import { mustParseIp } from '../builders/must-parse-ip.ts'
import { run } from '../netns/run-command.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'
import { buildNetnsCommand, PEER_TOOL, SERVICE_IPS, startOnHost } from './conn-forwarding-fixture.ts'

export const TCP_FLAGS = { fin: 0x01, syn: 0x02, rst: 0x04, ack: 0x10 } as const

/**
 * Description of a forged TCP segment. The IP family of `source` selects the Service address. The default is an ACK
 * without data for port 80.
 */
export type ForgedTcpSegment = Readonly<{
  source: string
  /** Replaces the Service address. */
  destination?: string
  sourcePort?: number
  port?: number
  ttl?: number
  flags?: number
  sequence?: number
  dataBytes?: number
}>

const isIpv6 = (address: string) => address.includes(':')
const findServiceAddress = (source: string) => SERVICE_IPS[isIpv6(source) ? 1 : 0]
export const encodeWords = (...words: readonly number[]) =>
  Buffer.from(words.flatMap((word) => [word >> 8, word & 255]))
const encodeAddresses = (...addresses: readonly string[]) =>
  Buffer.concat(addresses.map((address) => encodeIpToBytes(mustParseIp(address))))

/** Computes the Internet checksum (RFC 1071) over an even number of bytes. */
export function computeChecksum(...parts: readonly Buffer[]): number {
  const bytes = Buffer.concat(parts)
  let sum = 0
  for (let at = 0; at < bytes.length; at += 2) sum += bytes.readUInt16BE(at)
  return 0xffff - (sum % 0xffff || 0xffff)
}

/**
 * Prepends an IPv4 or IPv6 header. `addresses` holds the source and destination. The kernel fills in the IPv4 header
 * checksum.
 */
function addIpHeader(addresses: Buffer, payload: Buffer, { protocol = 6, ttl = 64, id = 1, fragment = 0 }): Buffer {
  const header =
    addresses.length === 8
      ? encodeWords(0x4500, 20 + payload.length, id, fragment, (ttl << 8) | protocol, 0)
      : encodeWords(0x6000, 0, payload.length, (protocol << 8) | ttl)
  return Buffer.concat([header, addresses, payload])
}

/** Returns an IP packet with the TCP segment. */
export function buildSegment(segment: ForgedTcpSegment): Buffer {
  const { source, sourcePort = 999, port = 80, ttl = 64, flags = TCP_FLAGS.ack, sequence = 0, dataBytes = 0 } = segment
  const addresses = encodeAddresses(source, segment.destination ?? findServiceAddress(source))
  const header = encodeWords(
    sourcePort,
    port,
    sequence >>> 16,
    sequence & 0xffff,
    0x7654,
    0,
    0x5000 | flags,
    1000,
    0,
    0,
  )
  const tcp = Buffer.concat([header, Buffer.alloc(dataBytes)])
  tcp.writeUInt16BE(computeChecksum(addresses, encodeWords(6, tcp.length), tcp), 16)
  return addIpHeader(addresses, tcp, { ttl })
}

/** Returns segments of different connections that no node has. The router discards the replies. */
export function buildStraySegments(count: number, family: IpFamily, shape: Partial<ForgedTcpSegment> = {}): Buffer[] {
  return Array.from({ length: count }, (_, at) => {
    const source = family === 'ipv4' ? `198.18.${at >> 8}.${at & 255}` : `2001:2:0:${at}::1`
    return buildSegment({ source, sourcePort: 1024 + at, ...shape })
  })
}

/** Returns an ICMP Destination Unreachable from `source` that quotes a TCP segment of the Service. */
export function buildIcmpError({ source, ttl = 64 }: ForgedTcpSegment): Buffer {
  const service = findServiceAddress(source)
  const addresses = encodeAddresses(source, service)
  const quoted = addIpHeader(encodeAddresses(service, source), encodeWords(80, 999, 0, 0), {})
  const icmp = Buffer.concat([encodeWords(isIpv6(source) ? 0x0100 : 0x0300, 0, 0, 0), quoted])
  icmp.writeUInt16BE(computeChecksum(...(isIpv6(source) ? [addresses, encodeWords(58, icmp.length)] : []), icmp), 2)
  return addIpHeader(addresses, icmp, { protocol: isIpv6(source) ? 58 : 1, ttl })
}

/** Returns an IP packet with an SCTP INIT chunk (RFC 9260 §3.3.2) and its CRC32c, which conntrack verifies. */
export function buildSctpInit(source: string, port: number): Buffer {
  const sctp = encodeWords(999, port, 0, 0, 0, 0, 0x0100, 20, 0, 1, 0, 1500, 1, 1, 0, 1)
  let crc = ~0
  for (const byte of sctp) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0)
  }
  sctp.writeInt32LE(~crc, 8)
  return addIpHeader(encodeAddresses(source, findServiceAddress(source)), sctp, { protocol: 132 })
}

/** Splits a packet from `buildSegment` into fragments of `size` bytes, a multiple of 8. `id` must not be 0. */
export function splitIntoFragments(packet: Buffer, size: number, id: number): Buffer[] {
  const isIpv4 = packet[0] === 0x45
  const [addresses, payload] = isIpv4
    ? [packet.subarray(12, 20), packet.subarray(20)]
    : [packet.subarray(8, 40), packet.subarray(40)]
  return Array.from({ length: Math.ceil(payload.length / size) }, (_, index) => {
    const offset = index * size
    const [part, more] = [payload.subarray(offset, offset + size), Number(offset + size < payload.length)]
    if (isIpv4) return addIpHeader(addresses, part, { id, fragment: (more << 13) | (offset / 8) })
    return addIpHeader(addresses, Buffer.concat([encodeWords(6 << 8, offset | more, 0, id), part]), { protocol: 44 })
  })
}

const formatHexLines = (packets: readonly Buffer[]) => packets.map((packet) => `${packet.toString('hex')}\n`).join('')

/** Sends raw IP packets from a host, using its routing table. */
export async function sendRawPackets(host: string, packets: readonly Buffer[]): Promise<void> {
  await run(buildNetnsCommand(host, PEER_TOOL, 'send'), formatHexLines(packets))
}

/** Makes a host repeat up to 4,096 segments from `buildStraySegments`. Returns a function that ends the flood. */
export function startFlood(host: string, packets: readonly Buffer[], packetsPerSecond: number): () => void {
  const file = join(getSandboxDirectory() ?? '', 'flood.hex')
  writeFileSync(file, formatHexLines(packets))
  const sender = startOnHost(host, [PEER_TOOL, 'flood', file, String(packetsPerSecond)], 'flood')
  return () => sender.signal('SIGKILL')
}
