// SPDX-License-Identifier: Apache-2.0
/**
 * Attacker on the speakers' switch that forges source addresses. It replays captured or arbitrary UDP datagrams, and
 * sends SYNs from hosts that do not exist.
 */
import { afterEach } from 'node:test'
import { buildGratuitousArp, encodeArpFrame } from '../../../src/l2/arp.ts'
import { parseMac } from '../../../src/net/mac-and-hex.ts'
import type { SocketAddress } from '../../../src/net/socket-interfaces.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import type { HostConfig } from '../../framework/netns/netns-host.ts'
import { EthernetTap } from '../../framework/netns/network-namespace.ts'

/** Header sizes without options. */
const IP_BYTES = 20
const UDP_BYTES = 8
const TCP_BYTES = 20
const ETHERNET_BYTES = 14
const TCP = 6
const UDP = 17
const REPLAY_INTERVAL_MS = 10
const SYN_INTERVAL_MS = 500
/** Range of host numbers in the speakers' subnet that are not in use. */
const FIRST_UNUSED_HOST = 150
const UNUSED_HOST_COUNT = 50

/** Payload of a UDP datagram with its source and destination IPv4 addresses. */
export type CapturedDatagram = Readonly<{ from: string; to: string; payload: Buffer }>

const cleanUps: (() => unknown)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

/**
 * Opens a tap on a host's interface, such as `eth0`. Without a host, it opens one on a switch port, such as `node-1`.
 */
export async function openTap(name: string, host?: string): Promise<EthernetTap> {
  const tap = new EthernetTap(name, host === undefined ? [] : ['ip', 'netns', 'exec', host])
  cleanUps.push(() => tap.close())
  await tap.ready
  return tap
}

/** Returns the distinct UDP datagrams among the frames that were sent to the port. */
export function extractUdpDatagrams(port: number, frames: readonly Uint8Array[]): CapturedDatagram[] {
  const captured = new Map<string, CapturedDatagram>()
  for (const frame of frames.map((bytes) => Buffer.from(bytes))) {
    const ip = frame.subarray(ETHERNET_BYTES)
    if (frame.readUInt16BE(12) !== 0x0800 || ip[9] !== UDP) continue
    const udp = ip.subarray(((ip[0] ?? 0) & 15) * 4)
    if (udp.readUInt16BE(2) !== port) continue
    const payload = udp.subarray(UDP_BYTES, udp.readUInt16BE(4))
    const [from, to] = [ip.subarray(12, 16).join('.'), ip.subarray(16, 20).join('.')]
    captured.set(`${from} ${to} ${payload.toString('hex')}`, { from, to, payload })
  }
  return [...captured.values()]
}

/** Sends each datagram from the tap 100 times a second until the test ends. */
export function startReplay(
  tap: EthernetTap,
  fixture: FailoverFixture,
  packets: readonly CapturedDatagram[],
  port: number,
): void {
  const plans = fixture.nodes.map((node) => fixture.host(node).config)
  const frames = packets.flatMap((packet) => {
    const to = plans.find(({ address }) => address === packet.to)
    return to ? [buildUdpFrame(packet, to, port)] : []
  })
  keepSending(tap, frames, REPLAY_INTERVAL_MS)
}

/** Repeatedly sends `count` SYNs to each speaker and never completes a handshake. */
export function startSynFlood(
  tap: EthernetTap,
  fixture: FailoverFixture,
  { port, count }: { port: number; count: number },
): void {
  const frames = fixture.nodes.flatMap((node) => {
    const { config } = fixture.host(node)
    const network = config.address.split('.').slice(0, 3).join('.')
    return Array.from({ length: count }, (_, at) =>
      buildSynFrame(
        { address: `${network}.${FIRST_UNUSED_HOST + (at % UNUSED_HOST_COUNT)}`, port: 40_000 + at },
        config,
        port,
      ),
    )
  })
  keepSending(tap, frames, SYN_INTERVAL_MS)
}

function keepSending(tap: EthernetTap, frames: readonly Buffer[], everyMs: number): void {
  const timer = setInterval(() => {
    for (const frame of frames) tap.send(frame)
  }, everyMs)
  cleanUps.push(() => clearInterval(timer))
}

/** Sends a gratuitous ARP for the address, as a host does that inherits the address of a former node. */
export function sendGratuitousArp(tap: EthernetTap, address: string, { mac }: Pick<HostConfig, 'mac'>): void {
  const number = Buffer.from(address.split('.').map(Number)).readUInt32BE()
  tap.send(encodeArpFrame(buildGratuitousArp('request', number, mac)))
}

function buildUdpFrame({ from, payload }: CapturedDatagram, to: HostConfig, port: number): Buffer {
  const udp = Buffer.alloc(UDP_BYTES + payload.length)
  udp.writeUInt16BE(port)
  udp.writeUInt16BE(port, 2)
  udp.writeUInt16BE(udp.length, 4) // The checksum stays 0, which means "none" in IPv4.
  udp.set(payload, UDP_BYTES)
  return buildIpv4Frame(from, to, { protocol: UDP, payload: udp })
}

/** Builds a frame with a TCP SYN (RFC 9293 §3.1). */
function buildSynFrame(from: SocketAddress, to: HostConfig, port: number): Buffer {
  const tcp = Buffer.alloc(TCP_BYTES)
  tcp.writeUInt16BE(from.port)
  tcp.writeUInt16BE(port, 2)
  tcp.set([5 << 4, 0x02, 0xff, 0xff], 12)
  const pseudo = Buffer.from([...from.address.split('.'), ...to.address.split('.'), 0, TCP, 0, TCP_BYTES].map(Number))
  tcp.writeUInt16BE(computeChecksum(Buffer.concat([pseudo, tcp])), 16)
  return buildIpv4Frame(from.address, to, { protocol: TCP, payload: tcp })
}

function buildIpv4Frame(
  from: string,
  to: HostConfig,
  { protocol, payload }: { protocol: number; payload: Buffer },
): Buffer {
  const frame = Buffer.alloc(ETHERNET_BYTES + IP_BYTES + payload.length)
  frame.set(parseMac(to.mac) ?? [])
  frame.set([2, 0, 0, 0, 0, 0xaa, 0x08, 0x00], 6)
  const ip = frame.subarray(ETHERNET_BYTES)
  ip.set([0x45, 0xc0, 0, ip.length, 0, 0, 0, 0, 255, protocol])
  ip.set([...from.split('.'), ...to.address.split('.')].map(Number), 12)
  ip.writeUInt16BE(computeChecksum(ip.subarray(0, IP_BYTES)), 10)
  ip.set(payload, IP_BYTES)
  return frame
}

/** Computes the Internet checksum (RFC 1071). */
function computeChecksum(bytes: Buffer): number {
  let sum = 0
  for (let at = 0; at < bytes.length; at += 2) sum += bytes.readUInt16BE(at)
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16)
  return ~sum & 0xffff
}
