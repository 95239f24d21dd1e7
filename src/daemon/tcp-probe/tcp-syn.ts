// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes TCP SYN and RST segments (RFC 9293) over IPv4 (RFC 791) and IPv6 (RFC 8200), and parses the replies to
 * a SYN. Offsets are in bytes from the start of each header.
 *
 *   IPv4      0 version, IHL  2 length   8 TTL          9 protocol   10 checksum  12 source  16 destination  (20 or more)
 *   IPv6      0 version       4 length   6 next header  7 hop limit   8 source    24 destination     (40 bytes)
 *   TCP       0 source port   2 destination port   4 sequence number   8 acknowledgment number
 *             12 data offset  13 flags  14 window  16 checksum  20 options
 *   ICMP      0 type          1 code     8 the IP header and at least 8 bytes of the rejected packet (RFC 792, RFC 4443)
 */

/** One endpoint of a TCP connection: its IP address as 4 or 16 bytes and its port. */
type TcpEndpoint = Readonly<{ ip: Uint8Array; port: number }>

/** A connection attempt. `sequence` is the sequence number of its SYN, and `ttl` defaults to 64. */
export type TcpHandshake = Readonly<{ from: TcpEndpoint; to: TcpEndpoint; sequence: number; ttl?: number }>

/** A reply to a SYN. All fields except `type` describe the SYN to which it refers. */
export type TcpSynReply = Readonly<{
  type: 'synAck' | 'reset' | 'unreachable'
  /** A view into the parsed packet. */
  remoteIp: Uint8Array
  remotePort: number
  localPort: number
  sequence: number
}>

const TCP_BYTES = 20
const ICMP_BYTES = 8
const IPPROTO_TCP = 6
const DEFAULT_TTL = 64
const SYN = 0x02
const RST = 0x04
const ACK = 0x10
const ALL_FLAGS = 0x3f
/** Firewalls often drop a SYN without the option for the maximum segment size. 1220 bytes fit on any IPv6 link. */
const MSS_OPTION = [2, 4, 1220 >> 8, 1220 & 0xff]

const IPV4 = { version: 4, bytes: 20, protocolAt: 9, sourceAt: 12, ipBytes: 4, icmp: 1, unreachable: 3 }
const IPV6 = { version: 6, bytes: 40, protocolAt: 6, sourceAt: 8, ipBytes: 16, icmp: 58, unreachable: 1 }
type IpLayout = typeof IPV4

/** Encodes an IP packet with a TCP SYN (`open`), or with the RST (`reset`) that aborts the handshake after the SYN-ACK. */
export function encodeTcpSegment(type: 'open' | 'reset', handshake: TcpHandshake): Uint8Array {
  const { from, to, sequence, ttl = DEFAULT_TTL } = handshake
  const layout = to.ip.length === IPV4.ipBytes ? IPV4 : IPV6
  const options = type === 'open' ? MSS_OPTION : []
  const tcpAt = layout.bytes
  const tcpBytes = TCP_BYTES + options.length
  const { sourceAt } = layout

  const bytes = new Uint8Array(tcpAt + tcpBytes)
  const view = new DataView(bytes.buffer)

  bytes.set(from.ip, sourceAt)
  bytes.set(to.ip, sourceAt + layout.ipBytes)
  if (layout === IPV4) {
    view.setUint32(0, 0x4500_0000 + IPV4.bytes + tcpBytes) // Version 4, IHL 5, total length
    view.setUint16(8, (ttl << 8) | IPPROTO_TCP)
    view.setUint16(10, computeChecksum(view, { from: 0, to: tcpAt, start: 0 }))
  } else {
    view.setUint8(0, 0x60) // Version 6
    view.setUint32(4, (tcpBytes << 16) | (IPPROTO_TCP << 8) | ttl) // Payload length, next header, hop limit
  }

  view.setUint16(tcpAt, from.port)
  view.setUint16(tcpAt + 2, to.port)
  view.setUint32(tcpAt + 4, type === 'open' ? sequence : sequence + 1)
  const dataOffset = tcpBytes / 4
  const flags = type === 'open' ? SYN : RST
  view.setUint16(tcpAt + 12, (dataOffset << 12) | flags)
  view.setUint16(tcpAt + 14, 0xffff) // Window
  bytes.set(options, tcpAt + TCP_BYTES)

  // The pseudo-header consists of both IP addresses, which directly precede the segment, the protocol and the length.
  view.setUint16(tcpAt + 16, computeChecksum(view, { from: sourceAt, to: bytes.length, start: IPPROTO_TCP + tcpBytes }))
  return bytes
}

/**
 * Parses a SYN-ACK, an RST that acknowledges a SYN, or an ICMP destination unreachable message about a TCP segment.
 * Returns null for any other packet. Checksums are not verified, because virtual interfaces deliver them unfinished.
 */
export function parseTcpSynReply(packet: Uint8Array): TcpSynReply | null {
  const view = new DataView(packet.buffer, packet.byteOffset, packet.byteLength)
  const ipVersion = (packet[0] ?? 0) >> 4
  const layout = [IPV4, IPV6].find(({ version }) => version === ipVersion)
  const header = layout && parseIpHeader(packet, 0, layout)
  if (!layout || !header) return null

  const at = header.payloadAt
  if (header.protocol === layout.icmp && packet[at] === layout.unreachable) {
    const quoted = parseIpHeader(packet, at + ICMP_BYTES, layout)
    if (quoted?.protocol !== IPPROTO_TCP) return null
    const { destination: remoteIp, payloadAt } = quoted
    const ports = { localPort: view.getUint16(payloadAt), remotePort: view.getUint16(payloadAt + 2) }
    return { type: 'unreachable', remoteIp, ...ports, sequence: view.getUint32(payloadAt + 4) }
  }

  if (header.protocol !== IPPROTO_TCP || packet.length < at + TCP_BYTES) return null
  const flags = view.getUint8(at + 13) & ALL_FLAGS
  if (flags !== (SYN | ACK) && flags !== (RST | ACK)) return null

  return {
    type: flags & SYN ? 'synAck' : 'reset',
    remoteIp: header.source,
    localPort: view.getUint16(at + 2),
    remotePort: view.getUint16(at),
    // The acknowledgment number is one higher than the sequence number of the SYN.
    sequence: (view.getUint32(at + 8) - 1) >>> 0,
  }
}

/** Returns whether a reply refers to the SYN of this handshake. A host that has not seen the SYN cannot forge one. */
export function isReplyToHandshake(reply: TcpSynReply, { from, to, sequence }: TcpHandshake): boolean {
  const hasSamePorts = reply.localPort === from.port && reply.remotePort === to.port
  return hasSamePorts && reply.sequence === sequence && Buffer.compare(reply.remoteIp, to.ip) === 0
}

/** Parses the IP header at an offset. Returns null unless the packet also has the first 8 bytes of the payload. */
function parseIpHeader(packet: Uint8Array, at: number, layout: IpLayout) {
  // The IHL of IPv4 is the lower half of the first byte, and counts 32-bit words.
  const headerBytes = layout === IPV4 ? ((packet[at] ?? 0) & 15) * 4 : layout.bytes
  if (headerBytes < layout.bytes || packet.length < at + headerBytes + 8) return null
  const destinationAt = at + layout.sourceAt + layout.ipBytes
  return {
    protocol: packet[at + layout.protocolAt],
    source: packet.subarray(at + layout.sourceAt, destinationAt),
    destination: packet.subarray(destinationAt, destinationAt + layout.ipBytes),
    payloadAt: at + headerBytes,
  }
}

/** Computes the Internet checksum (RFC 1071) of the bytes in [from, to), with `start` as the initial sum. */
function computeChecksum(view: DataView, { from, to, start }: Readonly<Record<'from' | 'to' | 'start', number>>) {
  let sum = start
  for (let at = from; at < to; at += 2) sum += view.getUint16(at)
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >>> 16)
  return ~sum & 0xffff
}
