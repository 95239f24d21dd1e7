// SPDX-License-Identifier: Apache-2.0
/**
 * Carries the speakers' roll call in UDP datagrams to the limited broadcast address, which no router forwards (RFC 1812
 * §5.3.5.1). A packet socket sends and receives them, so a link needs neither an address nor an open port.
 *
 *   0             20          22          24       26         28
 *   +-------------+-----------+-----------+--------+----------+---------+
 *   | IPv4 header | port 7948 | port 7948 | length | checksum | payload |
 *   | TTL 1       |           |           |        | 0        |         |
 *   +-------------+-----------+-----------+--------+----------+---------+
 */
import { parseIp } from '../net/ip.ts'
import type { Link } from '../net/links.ts'
import { formatMac } from '../net/mac-and-hex.ts'
import type { OpenRollCallSocket, RollCallDatagram } from '../net/roll-call-socket.ts'
import {
  BPF_LOAD_BYTE,
  BPF_LOAD_HALF,
  BPF_LOAD_WORD,
  BPF_RETURN,
  type BpfInstruction,
  buildBpfStatement,
  buildBpfValueInListCheck,
  encodeBpfProgram,
} from './bpf-filter.ts'
import { createSystemError } from './errors.ts'
import { loadNativeAddon } from './native-addon.ts'
import { MAC_BYTES, MAX_FRAME_BYTES, SOCKADDR_LL } from './packet-sockets.ts'

/** It differs from the memberlist's port, because a filter for that port may be the cause of the split. */
const ROLL_CALL_PORT = 7948

const ETHER_TYPE_IPV4 = 0x0800
const IP = { lengthAt: 2, flagsAt: 6, ttlAt: 8, protocolAt: 9, checksumAt: 10, sourceAt: 12, targetAt: 16 } as const
const UDP = { sourcePortAt: 20, targetPortAt: 22, lengthAt: 24, payloadAt: 28 } as const
const VERSION_AND_HEADER_LENGTH = 0x45
const DONT_FRAGMENT = 0x4000
const IPPROTO_UDP = 17
const LIMITED_BROADCAST = 0xffff_ffff
/** The offset at which a BPF program reads the packet type (SKF_AD_OFF + SKF_AD_PKTTYPE). */
const PACKET_TYPE_OFFSET = 0xffff_f004
/** A broadcast in a VLAN for which this node has no interface has another type. */
const PACKET_BROADCAST = 1

/** Any host can send datagrams, and each costs a decryption. The socket is therefore read at a limited rate. */
const MAX_DATAGRAMS_PER_READ = 128
const PAUSE_PER_DATAGRAM_MS = 0.5

export const openRollCallSocket: OpenRollCallSocket = (listener) => {
  const addon = loadNativeAddon()
  const descriptor = addon.packetOpenDatagram(ETHER_TYPE_IPV4, 0, buildFilter())
  if (descriptor < 0) throw createSystemError(descriptor, 'open a packet socket')

  const buffer = Buffer.alloc(MAX_FRAME_BYTES)
  // One struct sockaddr_ll holds the destination for `send` and receives the sender for `read`.
  const address = Buffer.alloc(SOCKADDR_LL.bytes)
  const macField = address.subarray(SOCKADDR_LL.macAt, SOCKADDR_LL.macAt + MAC_BYTES)
  let pause: NodeJS.Timeout | undefined

  const read = () => {
    const datagrams: RollCallDatagram[] = []
    while (datagrams.length < MAX_DATAGRAMS_PER_READ) {
      const length = addon.packetReceiveFrom(descriptor, buffer, address)
      if (length < 0) break

      const payload = Uint8Array.from(
        buffer.subarray(UDP.payloadAt, Math.min(length, buffer.readUInt16BE(IP.lengthAt))),
      )
      datagrams.push({ payload, index: address.readInt32LE(SOCKADDR_LL.indexAt), mac: formatMac(macField) })
    }

    pause = setTimeout(() => addon.routersArm(watch), datagrams.length * PAUSE_PER_DATAGRAM_MS).unref()
    listener(datagrams)
  }
  const watch = addon.socketWatch(descriptor, read)

  return {
    send(payload, link) {
      address.writeUInt16BE(ETHER_TYPE_IPV4, SOCKADDR_LL.protocolAt)
      address.writeInt32LE(link.index, SOCKADDR_LL.indexAt)
      macField.fill(0xff)
      addon.packetSendTo(descriptor, buildPacket(payload, link), address)
    },
    close() {
      clearTimeout(pause)
      addon.routersClose(watch)
    },
  }
}

/** The filter sees every IPv4 packet that the node receives, so its first test drops nearly all of them. */
function buildFilter(): Uint8Array {
  return encodeBpfProgram([
    ...buildFieldCheck(BPF_LOAD_WORD, PACKET_TYPE_OFFSET, PACKET_BROADCAST),
    ...buildFieldCheck(BPF_LOAD_BYTE, 0, VERSION_AND_HEADER_LENGTH),
    ...buildFieldCheck(BPF_LOAD_BYTE, IP.protocolAt, IPPROTO_UDP),
    ...buildFieldCheck(BPF_LOAD_WORD, IP.targetAt, LIMITED_BROADCAST),
    ...buildFieldCheck(BPF_LOAD_HALF, UDP.targetPortAt, ROLL_CALL_PORT),
    buildBpfStatement(BPF_RETURN, MAX_FRAME_BYTES),
  ])
}

/** Returns BPF instructions that drop a packet unless the field at an offset has this value. */
function buildFieldCheck(load: number, offset: number, value: number): BpfInstruction[] {
  return [buildBpfStatement(load, offset), ...buildBpfValueInListCheck(value)]
}

/** The source is the link's own address, which passes a switch's spoofing filter, or else 0.0.0.0 as in DHCP. */
function buildPacket(payload: Uint8Array, { addresses }: Link): Uint8Array {
  const source = addresses.map(({ address }) => parseIp(address)).find((ip) => ip?.family === 'ipv4')

  const packet = Buffer.concat([Buffer.alloc(UDP.payloadAt), payload])
  packet[0] = VERSION_AND_HEADER_LENGTH
  packet.writeUInt16BE(packet.length, IP.lengthAt)
  packet.writeUInt16BE(DONT_FRAGMENT, IP.flagsAt)
  packet[IP.ttlAt] = 1
  packet[IP.protocolAt] = IPPROTO_UDP
  packet.writeUInt32BE(Number(source?.bits ?? 0n), IP.sourceAt)
  packet.writeUInt32BE(LIMITED_BROADCAST, IP.targetAt)

  // The one's complement sum of RFC 1071 is the ordinary sum modulo 0xffff.
  let sum = 0
  for (let at = 0; at < UDP.sourcePortAt; at += 2) sum += packet.readUInt16BE(at)
  packet.writeUInt16BE((0xffff - (sum % 0xffff)) % 0xffff, IP.checksumAt)

  packet.writeUInt16BE(ROLL_CALL_PORT, UDP.sourcePortAt)
  packet.writeUInt16BE(ROLL_CALL_PORT, UDP.targetPortAt)
  packet.writeUInt16BE(packet.length - UDP.sourcePortAt, UDP.lengthAt)
  return packet
}
