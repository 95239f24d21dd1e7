// SPDX-License-Identifier: Apache-2.0
/**
 * Resolves the next hop for an IPv4 address with ARP: the host that replies for the address on a local link, or else
 * the default gateway.
 */
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { decode } from '../../../l2/arp.ts'
import { encodeArpProbe } from '../../../l2/asker.ts'
import { selectProbeSource } from '../../../l2/probe-source.ts'
import { localLinks } from '../../../l2/scan.ts'
import { Fault } from '../../../lib/fault.ts'
import { formatIp } from '../../../lib/ip.ts'
import type { AnswerPort } from '../../../lib/neighbors.ts'
import type { Link } from '../../../lib/net.ts'
import { openAnswerPort } from '../../../os/answer-port.ts'

const ROUTES = '/proc/net/route'
const PATIENCE_MS = 1000
const PAUSE_MS = 20

type Sender = Readonly<{ link: Link; source: string }>

/**
 * Tracks the MAC address of the next hop like a client's neighbor cache. It accepts any ARP packet that announces the
 * address, including gratuitous ARP, and is re-resolved when replies stop.
 */
export class Way {
  readonly link: Link
  /** Permanent IPv4 address of the link, used as the source of all packets. */
  readonly source: string
  mac: string
  readonly #ip: number
  readonly #port: AnswerPort

  constructor({ link, source }: Sender, port: AnswerPort, { ip, mac }: Readonly<{ ip: number; mac: string }>) {
    this.link = link
    this.source = source
    this.mac = mac
    this.#ip = ip
    this.#port = port
  }

  /** Updates the MAC address from the ARP packets received since the last call. */
  follow(): void {
    this.mac = heard(this.#port, this.#ip) ?? this.mac
  }

  ask(): void {
    this.#port.send(encodeRequest(this.#ip, this))
  }

  close(): void {
    this.#port.close()
  }
}

/**
 * Resolves the next hop for `ip` by sending ARP requests on all local links, first for the address and then for the
 * default gateways. `nodeAddress` is an address known to be permanent, or null. Throws an OperationalError if no host
 * replies, if no link has a permanent IPv4 address, or without CAP_NET_RAW.
 */
export async function findWay(ip: number, links: readonly Link[], nodeAddress: string | null): Promise<Way> {
  const local = [...localLinks(links, []).values()].filter(({ addresses, mac }) => addresses.length > 0 && mac)
  const listSenders = (target: number): readonly Sender[] =>
    local.flatMap((link) => {
      const source = selectProbeSource(link, formatIpv4(target), { nodeAddress, isServiceAddress: () => false })
      return source === null ? [] : { link, source }
    })
  const targets = [ip, ...gatewaysIn(readFileSync(ROUTES, 'utf8'))]
  if (targets.every((target) => listSenders(target).length === 0)) {
    const message = `${formatIpv4(ip)} is not checked: no interface has a permanent IPv4 address to send from; run the command on another node`
    throw new Fault({ code: 'noAddress' }, message)
  }
  for (const target of targets) {
    const ports = listSenders(target).map((sender) => ({ sender, port: openAnswerPort('arp', sender.link) }))
    for (const { sender, port } of ports) port.send(encodeRequest(target, sender))
    for (let leftMs = PATIENCE_MS; leftMs > 0; leftMs -= PAUSE_MS) {
      await sleep(PAUSE_MS)
      for (const { sender, port } of ports) {
        const mac = heard(port, target)
        if (mac === null) continue
        for (const other of ports) if (other.port !== port) other.port.close()
        return new Way(sender, port, { ip: target, mac })
      }
    }
    for (const { port } of ports) port.close()
  }
  throw new Fault({ code: 'unreachable' }, 'nobody answers for the address, and no default gateway does')
}

/**
 * Parses the contents of /proc/net/route, whose addresses are in host byte order, and returns the gateways of the
 * default routes.
 */
export function gatewaysIn(table: string): readonly number[] {
  const rows = table.split('\n').map((line) => line.split('\t'))
  return rows.flatMap(([, destination, gateway = '']) => {
    if (destination !== '00000000' || gateway === '00000000') return []
    return [Buffer.from(gateway, 'hex').readUInt32LE()]
  })
}

function encodeRequest(ip: number, { link, source }: Sender): Uint8Array {
  return encodeArpProbe(link, source, { ip: formatIpv4(ip), to: null })
}

function formatIpv4(ip: number): string {
  return formatIp({ family: 'ipv4', bits: BigInt(ip) })
}

/** Drains the socket and returns the MAC address from the latest ARP packet sent by `ip`, or null if there is none. */
function heard(port: AnswerPort, ip: number): string | null {
  let mac: string | null = null
  for (let frame = port.receive(); frame; frame = port.receive()) {
    const read = decode(frame)
    if (!('malformed' in read) && read.senderIp === ip) mac = read.senderMac
  }
  return mac
}
