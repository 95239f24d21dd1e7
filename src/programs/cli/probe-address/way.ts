// SPDX-License-Identifier: Apache-2.0
/** The way to an IPv4 address: the link on which somebody answers for it, or else the default gateway. */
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
 * Knows the MAC address as a client's kernel does: it believes whoever announces the address, and asks again if there are
 * no answers any more.
 */
export class Way {
  readonly link: Link
  /** The permanent address of the link, from which all packets are sent. */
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

  /** Reads what was announced since the last call. */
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
 * `nodeAddress` is known to be permanent; null if there is no such address. Throws a Fault if nobody answers, if no link has
 * a permanent IPv4 address, or without CAP_NET_RAW.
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

/** The gateways of default routes, from the text of the kernel's table: numbers in the order of this machine. */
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

/** The last MAC address that was said to have the address. */
function heard(port: AnswerPort, ip: number): string | null {
  let mac: string | null = null
  for (let frame = port.receive(); frame; frame = port.receive()) {
    const read = decode(frame)
    if (!('malformed' in read) && read.senderIp === ip) mac = read.senderMac
  }
  return mac
}
