// SPDX-License-Identifier: Apache-2.0
/**
 * Packet sockets for ARP, NDP and TCP SYN probes. They receive the replies regardless of firewall rules.
 */
import { close, readSync, writeSync } from 'node:fs'
import type { Ip, IpFamily } from '../net/ip.ts'
import type { Link } from '../net/links.ts'
import { formatMac, parseMac } from '../net/mac-and-hex.ts'
import type { ArpNdpProbeSocket, NeighborProtocol } from '../net/neighbor-fast-path.ts'
import {
  BPF_JUMP,
  BPF_JUMP_EQUAL,
  BPF_LOAD_BYTE,
  BPF_LOAD_HALF,
  BPF_LOAD_WORD,
  BPF_RETURN,
  type BpfInstruction,
  buildBpfEtherTypeCheck,
  buildBpfStatement,
  buildBpfValueInListCheck,
  encodeBpfProgram,
} from './bpf-filter.ts'
import { createSystemError } from './errors.ts'
import { loadNativeAddon } from './native-addon.ts'

const ETHER_TYPES = { arp: 0x0806, ndp: 0x86dd } as const
const ARP = { operationAt: 20, reply: 2 } as const
const NDP = { nextHeaderAt: 20, icmpv6: 58, typeAt: 54, advertisement: 136 } as const
const IPPROTO_TCP = 6
/**
 * BPF conditions that match ARP replies, or neighbor advertisements whose ICMPv6 header directly follows the IPv6
 * header.
 */
const REPLY_FILTERS: Readonly<Record<NeighborProtocol, readonly BpfInstruction[]>> = {
  arp: [buildBpfStatement(BPF_LOAD_HALF, ARP.operationAt), ...buildBpfValueInListCheck(ARP.reply)],
  ndp: [
    buildBpfStatement(BPF_LOAD_BYTE, NDP.nextHeaderAt),
    ...buildBpfValueInListCheck(NDP.icmpv6),
    buildBpfStatement(BPF_LOAD_BYTE, NDP.typeAt),
    ...buildBpfValueInListCheck(NDP.advertisement),
  ],
}
const WHOLE_FRAME = 0xffff_ffff
/** Size of the receive buffer. A longer frame is truncated and then fails to parse as a reply. */
export const MAX_FRAME_BYTES = 1514

/**
 * Opens a packet socket that receives all ARP replies or neighbor advertisements on a link. Throws an OperationalError
 * with code `noCapability`, `noLink`, `linkDown` or `system`.
 */
export function openArpNdpProbeSocket(protocol: NeighborProtocol, link: Link): ArpNdpProbeSocket {
  return openPacketSocket(link, ETHER_TYPES[protocol], REPLY_FILTERS[protocol])
}

/** Byte offset of the last 32 bits of the address for which an ARP reply or a neighbor advertisement is sent. */
const REPLY_ADDRESS_OFFSETS = { arp: 28, ndp: 74 } as const
/** The offset at which a BPF program reads the index of the receiving interface (SKF_AD_OFF + SKF_AD_IFINDEX). */
const INTERFACE_INDEX_OFFSET = 0xffff_f008

/**
 * Like `openArpNdpProbeSocket`, but receives only replies for one address, so that a burst of gratuitous announcements
 * cannot displace them. It also ignores frames for the link's VLAN interfaces, which the kernel passes to both the VLAN
 * interface and the link.
 */
export function openNeighborReplySocket(ip: Ip, link: Link): ArpNdpProbeSocket {
  const protocol = ip.family === 'ipv4' ? 'arp' : 'ndp'
  // The filter compares one 32-bit word, which is a whole IPv4 address but only the end of an IPv6 address.
  const lastAddressWord = Number(ip.bits & 0xffff_ffffn)

  return openPacketSocket(link, ETHER_TYPES[protocol], [
    ...REPLY_FILTERS[protocol],
    buildBpfStatement(BPF_LOAD_WORD, REPLY_ADDRESS_OFFSETS[protocol]),
    ...buildBpfValueInListCheck(lastAddressWord),
    buildBpfStatement(BPF_LOAD_WORD, INTERFACE_INDEX_OFFSET),
    ...buildBpfValueInListCheck(link.index),
  ])
}

/** Byte offsets in a packet without IP options or extension headers. */
const SYN_REPLY_LAYOUTS = {
  ipv4: { etherType: 0x0800, protocolAt: 9, icmp: 1, acknowledgmentAt: 28, quotedSequenceAt: 52 },
  ipv6: { etherType: 0x86dd, protocolAt: 6, icmp: 58, acknowledgmentAt: 48, quotedSequenceAt: 92 },
} as const
/** The offset at which a BPF program reads the EtherType (SKF_AD_OFF + SKF_AD_PROTOCOL). */
const ETHER_TYPE_OFFSET = 0xffff_f000
/** The size of struct sockaddr_ll of packet(7), and the byte offsets of its fields. */
export const SOCKADDR_LL = { bytes: 20, protocolAt: 2, indexAt: 4, macLengthAt: 11, macAt: 12 } as const
export const MAC_BYTES = 6

/** Sends and receives IP packets without their link-layer header. */
export type TcpSynSocket = Readonly<{
  /** Sends a packet to a MAC address on a link. It is lost if the queue is full or the link is down. */
  send(packet: Uint8Array, link: Link, mac: string): void
  /**
   * Returns the next packet, which is valid until the next call, or null if none is waiting. `senderMac` is '' on an
   * interface without MAC addresses, such as WireGuard's.
   */
  receive(): Readonly<{ packet: Uint8Array; senderMac: string }> | null
  close(): void
}>

/**
 * Opens a packet socket that receives, on any interface, the TCP segments and ICMP errors that refer to a sequence
 * number whose upper 16 bits are `sequencePrefix`. With `bypassesTc`, sent packets skip this host's tc programs, and
 * the socket gets received packets before those programs do. Throws an OperationalError with code `noCapability` or
 * `system`.
 */
export function openTcpSynSocket(family: IpFamily, sequencePrefix: number, bypassesTc: boolean): TcpSynSocket {
  const { etherType, protocolAt, icmp, acknowledgmentAt, quotedSequenceAt } = SYN_REPLY_LAYOUTS[family]
  const filter = encodeBpfProgram([
    buildBpfStatement(BPF_LOAD_WORD, ETHER_TYPE_OFFSET),
    ...buildBpfValueInListCheck(etherType),
    buildBpfStatement(BPF_LOAD_BYTE, protocolAt),
    ...buildBpfValueInListCheck(IPPROTO_TCP, icmp),
    // For ICMP, skip the next two instructions.
    { code: BPF_JUMP_EQUAL, jt: 2, jf: 0, k: icmp },
    // TCP: load the upper half of the acknowledgment number, and skip the load for ICMP.
    buildBpfStatement(BPF_LOAD_HALF, acknowledgmentAt),
    buildBpfStatement(BPF_JUMP, 1),
    // ICMP: load the upper half of the sequence number in the TCP header that the error quotes.
    buildBpfStatement(BPF_LOAD_HALF, quotedSequenceAt),
    ...buildBpfValueInListCheck(sequencePrefix),
    buildBpfStatement(BPF_RETURN, WHOLE_FRAME),
  ])

  const addon = loadNativeAddon()
  const descriptor = addon.packetOpenDatagram(etherType, bypassesTc ? 1 : 0, filter)
  if (descriptor < 0) throw createSystemError(descriptor, 'open a packet socket')

  const buffer = new Uint8Array(MAX_FRAME_BYTES)
  // One struct sockaddr_ll holds the destination for `send` and receives the sender for `receive`.
  const address = Buffer.alloc(SOCKADDR_LL.bytes)
  const macField = address.subarray(SOCKADDR_LL.macAt, SOCKADDR_LL.macAt + MAC_BYTES)
  return {
    send(packet, { index }, mac) {
      address.writeUInt16BE(etherType, SOCKADDR_LL.protocolAt)
      address.writeInt32LE(index, SOCKADDR_LL.indexAt) // All supported machines are little-endian.
      macField.set(parseMac(mac) ?? [])
      addon.packetSendTo(descriptor, packet, address)
    },
    receive() {
      const length = addon.packetReceiveFrom(descriptor, buffer, address)
      if (length < 0) return null
      const hasMac = address[SOCKADDR_LL.macLengthAt] === MAC_BYTES
      return { packet: buffer.subarray(0, length), senderMac: hasMac ? formatMac(macField) : '' }
    },
    close: () => closeInBackground(descriptor),
  }
}

function openPacketSocket(link: Link, etherType: number, conditions: readonly BpfInstruction[]): ArpNdpProbeSocket {
  const filter = encodeBpfProgram([
    ...buildBpfEtherTypeCheck(etherType),
    ...conditions,
    buildBpfStatement(BPF_RETURN, WHOLE_FRAME),
  ])
  const descriptor = loadNativeAddon().packetOpen(etherType, link.index, filter)
  if (descriptor < 0) throw createSystemError(descriptor, `open a packet socket on interface ${link.name}`)

  const buffer = new Uint8Array(MAX_FRAME_BYTES)
  return {
    send(frame) {
      tryIo(() => writeSync(descriptor, frame))
    },
    receive() {
      const length = tryIo(() => readSync(descriptor, buffer))
      return length === null ? null : buffer.subarray(0, length)
    },
    close: () => closeInBackground(descriptor),
  }
}

/** The kernel waits about 10 ms for the readers of a packet socket before it closes it. */
function closeInBackground(descriptor: number): void {
  close(descriptor, () => {})
}

/** Runs a non-blocking read or write. Returns null if no frame is waiting, the queue is full, or the link is down. */
function tryIo(work: () => number): number | null {
  // Every poll ends with an error, and capturing its stack trace would cost more than the probe itself.
  const { stackTraceLimit } = Error
  Error.stackTraceLimit = 0
  try {
    return work()
  } catch {
    return null
  } finally {
    Error.stackTraceLimit = stackTraceLimit
  }
}
