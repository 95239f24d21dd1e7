// SPDX-License-Identifier: Apache-2.0
/** Describes the packets of the search, and encodes them. */
import { encodeIpToBytes } from '../../../../src/net/ip-bytes.ts'
import { mustParseIp } from '../../../framework/builders/must-parse-ip.ts'
import { computeChecksum, encodeWords, TCP_FLAGS } from '../../../framework/nftables/conn-forwarding-forged-packets.ts'
import { type AddressName, type Endpoint, type Family, getAddress, type Ingress, POD_PORT } from './topology.ts'

/** Packets belong to one flow if they refer to the same object. A flow gets a new source port whenever it is sent. */
export type Flow = Readonly<{
  family: Family
  protocol: 'tcp' | 'udp'
  source: AddressName
  destination: AddressName
  port: number
  /** What kube-proxy chooses for the client's packet, and for a packet whose TTL shows that it is a copy. */
  endpoints: readonly [Endpoint, Endpoint]
}>

/** A packet without the optional fields is plain: a valid SYN or UDP datagram. */
export type Packet = Readonly<{
  flow: Flow
  ingress: Ingress
  /** An `icmpError` comes from the flow's source and quotes a reply. A `synAck` comes from the flow's first endpoint. */
  kind?: 'icmpError' | 'synAck'
  ttl?: number
  tcpFlags?: number
  /** An even number. */
  dataBytes?: number
  checksum?: 'zero' | 'wrong'
  dontFragment?: boolean
  /** Selects one of the IPv4 options or IPv6 extension headers, from 0 to OPTION_COUNT - 1. */
  option?: number
  /** The part of the transport header and data that a fragment carries, in bytes. The last fragment has no `end`. */
  fragment?: Readonly<{ id: number; start: number; end?: number }>
}>

/** Packets that the kernel queues before it processes the first. */
export type Batch = readonly Packet[]
/** Batches that are sent one after another. They share no flow and no fragment ID with another test case. */
export type TestCase = readonly Batch[]

/** The numbers that are new whenever a packet is sent. `firstId` is added to the ID of a fragment. */
export type PacketNumbers = Readonly<{ sourcePort: number; firstId: number }>

export const PROTOCOLS = { tcp: 6, udp: 17, icmp: 1, icmpv6: 58 } as const
export const TRANSPORT_HEADER_BYTES = { tcp: 20, udp: 8 } as const
const CHECKSUM_OFFSETS = { tcp: 16, udp: 6, icmp: 2, ipv4: 10 } as const
/** Fields of the headers, at their positions in a word of 16 bits. */
const VERSIONS = { ipv4: 0x4000, ipv6: 0x6000 } as const
const DONT_FRAGMENT = 0x4000
const MORE_FRAGMENTS = 0x2000
const TCP_DATA_OFFSET = 0x5000
const PORT_UNREACHABLE = { ipv4: 0x0303, ipv6: 0x0104 } as const
const IPV6_FRAGMENT_HEADER = 44
const CLIENT_SEQUENCE_NUMBER = 1000
const POD_SEQUENCE_NUMBER = 5000

/** RFC 791 §3.1 and RFC 2113: no operation, record route, timestamp, a loose source route to pod-1, and router alert. */
const IPV4_OPTIONS = ['01010100', '0707040000000000', '4408050000000000', '8307040af4010200', '94040000']
/** RFC 8200 §4, without the first byte, which names the next header. Only the last type is split into fragments. */
const IPV6_EXTENSION_HEADERS = [
  { name: 'hop-by-hop options', type: 0, hex: '00010400000000' },
  { name: 'router alert', type: 0, hex: '00050200010100' },
  { name: 'routing, with no segments left', type: 43, hex: '00fd0000000000' },
  { name: 'routing, with a segment left', type: 43, hex: '00fd0100000000' },
  { name: 'destination options', type: 60, hex: '00010400000000' },
]
const IPV6_DESTINATION_OPTIONS = 60
export const OPTION_COUNT = IPV4_OPTIONS.length

type Payload = Readonly<{ protocol: number; bytes: Buffer }>

/** Returns the IP packet. */
export function encodePacket(packet: Packet, { sourcePort, firstId }: PacketNumbers): Buffer {
  const { flow, kind } = packet
  const addresses =
    kind === 'synAck'
      ? encodeAddresses(flow.family, flow.endpoints[0], flow.source)
      : encodeAddresses(flow.family, flow.source, flow.destination)

  const payload =
    kind === 'icmpError' ? encodeIcmpError(packet, sourcePort) : encodeTransport(packet, sourcePort, addresses)

  const id = firstId + (packet.fragment?.id ?? 0)
  return flow.family === 'ipv4'
    ? encodeIpv4(packet, addresses, payload, id)
    : encodeIpv6(packet, addresses, payload, id)
}

/** Returns one line for each batch, in which the flows are numbered, followed by one line for each flow. */
export function formatTestCase(testCase: TestCase): string {
  const flows = listFlows(testCase)
  const formatPacket = ({ flow, ...fields }: Packet) => JSON.stringify({ flow: flows.indexOf(flow), ...fields })

  return [
    ...testCase.map(
      (batch, index) => `batch ${index}:\n${batch.map((packet) => `  ${formatPacket(packet)}`).join('\n')}`,
    ),
    ...flows.map((flow, index) => `flow ${index}: ${JSON.stringify(flow)}`),
  ].join('\n')
}

export function listFlows(testCase: TestCase): readonly Flow[] {
  return [...new Set(testCase.flat().map(({ flow }) => flow))]
}

function encodeAddresses(family: Family, ...names: readonly AddressName[]): Buffer {
  return Buffer.concat(names.map((name) => encodeIpToBytes(mustParseIp(getAddress(name, family)))))
}

function encodeTransport(packet: Packet, sourcePort: number, addresses: Buffer): Payload {
  const { flow, dataBytes = 8 } = packet
  const protocol = PROTOCOLS[flow.protocol]
  const isTcp = flow.protocol === 'tcp'

  const header = isTcp
    ? encodeTcpHeader(packet, sourcePort)
    : encodeWords(sourcePort, flow.port, TRANSPORT_HEADER_BYTES.udp + dataBytes, 0)
  const bytes = Buffer.concat([header, Buffer.alloc(dataBytes)])

  const checksum = computeChecksum(addresses, encodeWords(protocol, bytes.length), bytes)
  bytes.writeUInt16BE(spoilChecksum(packet, checksum), CHECKSUM_OFFSETS[flow.protocol])
  return { protocol, bytes }
}

/** The sequence numbers are those of a handshake, and of the first segment after it. */
function encodeTcpHeader({ flow, kind, tcpFlags = TCP_FLAGS.syn }: Packet, sourcePort: number): Buffer {
  if (kind === 'synAck') {
    const flags = TCP_FLAGS.syn | TCP_FLAGS.ack
    return encodeTcpFields([POD_PORT, sourcePort], [POD_SEQUENCE_NUMBER, CLIENT_SEQUENCE_NUMBER + 1], flags)
  }

  const ports = [sourcePort, flow.port] as const
  if (tcpFlags & TCP_FLAGS.syn) return encodeTcpFields(ports, [CLIENT_SEQUENCE_NUMBER, 0], tcpFlags)

  return encodeTcpFields(ports, [CLIENT_SEQUENCE_NUMBER + 1, POD_SEQUENCE_NUMBER + 1], tcpFlags)
}

/** Returns a TCP header without a checksum (RFC 9293 §3.1). The sequence and acknowledgment numbers have 16 bits. */
function encodeTcpFields(
  ports: readonly [number, number],
  [sequence, ack]: readonly [number, number],
  flags: number,
): Buffer {
  const numbers = [0, sequence, 0, ack]
  const [window, checksum, urgentPointer] = [0xffff, 0, 0]

  return encodeWords(...ports, ...numbers, TCP_DATA_OFFSET | flags, window, checksum, urgentPointer)
}

/** Returns a Port Unreachable (RFC 792, RFC 4443 §3.1). Its unused field has the source port, which names the flow. */
function encodeIcmpError(packet: Packet, sourcePort: number): Payload {
  const { flow, ingress } = packet
  const isIpv4 = flow.family === 'ipv4'

  const replyAddresses = encodeAddresses(flow.family, flow.destination, flow.source)
  const replyHeader = { protocol: PROTOCOLS[flow.protocol], bytes: encodeWords(flow.port, sourcePort, 0, 0) }
  const quoted = (isIpv4 ? encodeIpv4 : encodeIpv6)({ flow, ingress }, replyAddresses, replyHeader, 0)

  const bytes = Buffer.concat([encodeWords(PORT_UNREACHABLE[flow.family], 0, sourcePort, 0), quoted])
  const pseudoHeader = isIpv4 ? [] : [replyAddresses, encodeWords(PROTOCOLS.icmpv6, bytes.length)]
  bytes.writeUInt16BE(spoilChecksum(packet, computeChecksum(...pseudoHeader, bytes)), CHECKSUM_OFFSETS.icmp)
  return { protocol: isIpv4 ? PROTOCOLS.icmp : PROTOCOLS.icmpv6, bytes }
}

function spoilChecksum({ checksum: kind }: Packet, valid: number): number {
  if (kind === 'zero') return 0
  if (kind === 'wrong') return valid ^ 0x5555

  return valid || 0xffff // In UDP, 0 means that there is no checksum.
}

function encodeIpv4(packet: Packet, addresses: Buffer, payload: Payload, id: number): Buffer {
  const { ttl = 64, option, fragment, dontFragment } = packet
  const options = Buffer.from(IPV4_OPTIONS[option ?? -1] ?? '', 'hex')
  const data = payload.bytes.subarray(fragment?.start, fragment?.end)

  const headerBytes = 20 + options.length
  const flags = (dontFragment ? DONT_FRAGMENT : 0) | (fragment?.end === undefined ? 0 : MORE_FRAGMENTS)
  const offset = (fragment?.start ?? 0) / 8
  const fields = [
    VERSIONS.ipv4 | ((headerBytes / 4) << 8),
    headerBytes + data.length,
    id,
    flags | offset,
    (ttl << 8) | payload.protocol,
  ]

  const header = Buffer.concat([encodeWords(...fields, 0), addresses, options])
  header.writeUInt16BE(computeChecksum(header), CHECKSUM_OFFSETS.ipv4)
  return Buffer.concat([header, data])
}

function encodeIpv6(packet: Packet, addresses: Buffer, transport: Payload, id: number): Buffer {
  const { ttl = 64, option, fragment } = packet
  const extension = IPV6_EXTENSION_HEADERS[option ?? -1]
  const isExtensionSplit = extension?.type === IPV6_DESTINATION_OPTIONS

  let payload = transport
  const prependHeader = (type: number, rest: Buffer) => {
    payload = { protocol: type, bytes: Buffer.concat([Buffer.of(payload.protocol), rest, payload.bytes]) }
  }

  if (isExtensionSplit) prependHeader(extension.type, Buffer.from(extension.hex, 'hex'))

  if (fragment) {
    // The first fragment includes the extension header, so that it always has the ports.
    const extensionBytes = payload.bytes.length - transport.bytes.length
    const start = fragment.start === 0 ? 0 : extensionBytes + fragment.start
    const end = fragment.end === undefined ? undefined : extensionBytes + fragment.end

    payload = { ...payload, bytes: payload.bytes.subarray(start, end) }
    const offsetAndMore = start | Number(end !== undefined)
    prependHeader(IPV6_FRAGMENT_HEADER, Buffer.concat([Buffer.of(0), encodeWords(offsetAndMore, 0, id)]))
  }

  if (extension && !isExtensionSplit) prependHeader(extension.type, Buffer.from(extension.hex, 'hex'))

  const header = encodeWords(VERSIONS.ipv6, 0, payload.bytes.length, (payload.protocol << 8) | ttl)
  return Buffer.concat([header, addresses, payload.bytes])
}
