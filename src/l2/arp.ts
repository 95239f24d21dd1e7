// SPDX-License-Identifier: Apache-2.0
/**
 * Encodes and decodes ARP frames for IPv4 over Ethernet (RFC 826). The native fast path replies to requests; this codec
 * builds gratuitous ARP frames and probes, and parses frames. Offsets in bytes:
 *
 *   0         6         12    14    16    18    19    20    22        28    32        38    42
 *   +---------+---------+-----+-----+-----+-----+-----+-----+---------+-----+---------+-----+
 *   |eth dst  |eth src  |0806 |htype|ptype|hlen |plen |oper |sender   |its  |target   |its  |
 *   |         |         |     |  1  |0800 |  6  |  4  |1, 2 |MAC      |IP   |MAC      |IP   |
 *   +---------+---------+-----+-----+-----+-----+-----+-----+---------+-----+---------+-----+
 */
import { formatMac, parseMac } from '../net/mac-and-hex.ts'

export type ArpOperation = 'request' | 'reply'

/** A decoded ARP frame, with MAC addresses as text and IPv4 addresses as 32-bit numbers. */
export type ArpFrame = Readonly<{
  destination: string
  source: string
  operation: ArpOperation
  senderMac: string
  senderIp: number
  targetMac: string
  targetIp: number
}>

/**
 * Reason why bytes are not a valid ARP frame: too short, another EtherType (such as a VLAN tag), or an unsupported
 * address type or operation.
 */
export type MalformedArp = Readonly<{ malformed: 'truncated' | 'etherType' | 'addressTypes' | 'operation' }>

export const BROADCAST_MAC = 'ff:ff:ff:ff:ff:ff'
const FRAME_BYTES = 42
const MAC_BYTES = 6
/** Byte offset of each field in the frame. */
const AT = {
  destination: 0,
  source: 6,
  etherType: 12,
  addressTypes: 14,
  addressLengths: 18,
  operation: 20,
  senderMac: 22,
  senderIp: 28,
  targetMac: 32,
  targetIp: 38,
} as const
const ETHER_TYPE = 0x0806
/** Hardware type Ethernet and protocol type IPv4. */
const ADDRESS_TYPES = 0x0001_0800
/** A MAC address has 6 bytes, and an IPv4 address has 4. */
const ADDRESS_LENGTHS = 0x06_04
const OPERATIONS = { request: 1, reply: 2 } as const

/** Decodes an ARP frame, including its Ethernet header. Trailing bytes are ignored as padding. */
export function decodeArpFrame(bytes: Uint8Array): ArpFrame | MalformedArp {
  if (bytes.length < FRAME_BYTES) return { malformed: 'truncated' }

  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength)
  if (view.getUint16(AT.etherType) !== ETHER_TYPE) return { malformed: 'etherType' }
  if (view.getUint32(AT.addressTypes) !== ADDRESS_TYPES) return { malformed: 'addressTypes' }
  if (view.getUint16(AT.addressLengths) !== ADDRESS_LENGTHS) return { malformed: 'addressTypes' }

  const code = view.getUint16(AT.operation)
  if (code !== OPERATIONS.request && code !== OPERATIONS.reply) return { malformed: 'operation' }

  const readMac = (at: number) => formatMac(bytes.subarray(at, at + MAC_BYTES))
  return {
    destination: readMac(AT.destination),
    source: readMac(AT.source),
    operation: code === OPERATIONS.request ? 'request' : 'reply',
    senderMac: readMac(AT.senderMac),
    senderIp: view.getUint32(AT.senderIp),
    targetMac: readMac(AT.targetMac),
    targetIp: view.getUint32(AT.targetIp),
  }
}

/** Encodes an ARP frame of 42 bytes. The driver pads it to the minimum Ethernet frame size. */
export function encodeArpFrame(frame: ArpFrame): Uint8Array {
  const bytes = new Uint8Array(FRAME_BYTES)
  const view = new DataView(bytes.buffer)
  const putMac = (at: number, mac: string) => bytes.set(parseMac(mac) ?? [], at)

  view.setUint16(AT.etherType, ETHER_TYPE)
  view.setUint32(AT.addressTypes, ADDRESS_TYPES)
  view.setUint16(AT.addressLengths, ADDRESS_LENGTHS)
  view.setUint16(AT.operation, OPERATIONS[frame.operation])

  putMac(AT.destination, frame.destination)
  putMac(AT.source, frame.source)
  putMac(AT.senderMac, frame.senderMac)
  view.setUint32(AT.senderIp, frame.senderIp)
  putMac(AT.targetMac, frame.targetMac)
  view.setUint32(AT.targetIp, frame.targetIp)
  return bytes
}

/** Builds a gratuitous ARP frame (RFC 5227 §3), which announces to all hosts that `ip` is at `mac`. */
export function buildGratuitousArp(operation: ArpOperation, ip: number, mac: string): ArpFrame {
  return {
    destination: BROADCAST_MAC,
    source: mac,
    operation,
    senderMac: mac,
    senderIp: ip,
    targetMac: BROADCAST_MAC,
    targetIp: ip,
  }
}

/** Overwrites the sender and target IP address of an encoded gratuitous ARP frame. */
export function setGratuitousArpIp(frame: Uint8Array, ip: number): void {
  const view = new DataView(frame.buffer, frame.byteOffset, frame.byteLength)
  view.setUint32(AT.senderIp, ip)
  view.setUint32(AT.targetIp, ip)
}
