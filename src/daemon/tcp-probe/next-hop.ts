// SPDX-License-Identifier: Apache-2.0
/**
 * Resolves the next hop for an IPv4 address with ARP: the host that replies for the address on a local link, or else
 * the default gateway.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import { encodeArpProbe } from '../../l2/address-probe.ts'
import { decodeArpFrame } from '../../l2/arp.ts'
import { filterExcludedLinks } from '../../l2/interface-filter.ts'
import { selectProbeSource } from '../../l2/probe-sender-address.ts'
import { OperationalError } from '../../lib/errors.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import type { Link } from '../../net/links.ts'
import type { ArpNdpProbeSocket } from '../../net/neighbor-fast-path.ts'
import { openArpNdpProbeSocket } from '../../os/packet-sockets.ts'
import { readIpv4DefaultGateways } from '../../os/procfs.ts'

const ARP_TIMEOUT_MS = 1000
const POLL_INTERVAL_MS = 20

type Sender = Readonly<{ link: Link; source: string }>

/**
 * Tracks the MAC address of the next hop like a client's neighbor cache. It accepts any ARP packet that announces the
 * address, including gratuitous ARP, and is re-resolved when replies stop.
 */
export class NextHopMacTracker {
  readonly link: Link
  /** Permanent IPv4 address of the local interface, which the probe uses as the source of all packets. */
  readonly source: string
  mac: string
  readonly #ip: number
  readonly #socket: ArpNdpProbeSocket

  constructor({ link, source }: Sender, port: ArpNdpProbeSocket, { ip, mac }: Readonly<{ ip: number; mac: string }>) {
    this.link = link
    this.source = source
    this.mac = mac
    this.#ip = ip
    this.#socket = port
  }

  /** Updates the MAC address from the ARP packets received since the last call. */
  processArpUpdates(): void {
    this.mac = readLatestMac(this.#socket, this.#ip) ?? this.mac
  }

  sendArpRequest(): void {
    this.#socket.send(encodeRequest(this.#ip, this))
  }

  close(): void {
    this.#socket.close()
  }
}

/**
 * Resolves the next hop for `ip` by sending ARP requests on all local links, first for the address and then for the
 * default gateways. `nodeAddress` is an address known to be permanent, or null. Throws an OperationalError if no host
 * replies, if no link has a permanent IPv4 address, or without CAP_NET_RAW.
 */
export async function resolveNextHop(
  ip: number,
  links: readonly Link[],
  nodeAddress: string | null,
): Promise<NextHopMacTracker> {
  const local = [...filterExcludedLinks(links, []).values()].filter(({ addresses, mac }) => addresses.length > 0 && mac)
  const listSenders = (target: number): readonly Sender[] =>
    local.flatMap((link) => {
      const source = selectProbeSource(link, formatIpv4(target), { nodeAddress, isServiceAddress: () => false })
      return source === null ? [] : { link, source }
    })
  const gateways = readIpv4DefaultGateways().flatMap((gateway) => parseIp(gateway) ?? [])
  const targets = [ip, ...gateways.map(({ bits }) => Number(bits))]
  if (targets.every((target) => listSenders(target).length === 0)) {
    const message = `${formatIpv4(ip)} is not checked: no interface has a permanent IPv4 address to send from; run the command on another node`
    throw new OperationalError({ code: 'noAddress' }, message)
  }
  for (const target of targets) {
    const ports = listSenders(target).map((sender) => ({ sender, port: openArpNdpProbeSocket('arp', sender.link) }))
    for (const { sender, port } of ports) port.send(encodeRequest(target, sender))
    for (let remainingMs = ARP_TIMEOUT_MS; remainingMs > 0; remainingMs -= POLL_INTERVAL_MS) {
      await sleep(POLL_INTERVAL_MS)
      for (const { sender, port } of ports) {
        const mac = readLatestMac(port, target)
        if (mac === null) continue
        for (const other of ports) if (other.port !== port) other.port.close()
        return new NextHopMacTracker(sender, port, { ip: target, mac })
      }
    }
    for (const { port } of ports) port.close()
  }
  throw new OperationalError({ code: 'unreachable' }, 'no ARP reply for the address or from a default gateway')
}

function encodeRequest(ip: number, { link, source }: Sender): Uint8Array {
  return encodeArpProbe(link, source, { ip: formatIpv4(ip), to: null })
}

function formatIpv4(ip: number): string {
  return formatIp({ family: 'ipv4', bits: BigInt(ip) })
}

/** Drains the socket and returns the MAC address from the latest ARP packet sent by `ip`, or null if there is none. */
function readLatestMac(port: ArpNdpProbeSocket, ip: number): string | null {
  let mac: string | null = null
  for (let frame = port.receive(); frame; frame = port.receive()) {
    const packet = decodeArpFrame(frame)
    if (!('malformed' in packet) && packet.senderIp === ip) mac = packet.senderMac
  }
  return mac
}
