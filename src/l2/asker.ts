// SPDX-License-Identifier: Apache-2.0
/**
 * Sends ARP and NDP probes, and reads the replies. A probe is the request that an ordinary client would send, from a
 * permanent address of the link (probe-source.ts). It is never an address conflict probe in the sense of RFC 5227.
 */
import { Fault } from '../lib/fault.ts'
import { formatIp } from '../lib/ip.ts'
import type { Log } from '../lib/log.ts'
import { type AnswerPort, type NeighborProtocol, protocolOf } from '../lib/neighbors.ts'
import type { Link } from '../lib/net.ts'
import { BROADCAST_MAC, decode as decodeArp, encode as encodeArp } from './arp.ts'
import type { Question } from './inquiry.ts'
import { decode as decodeNdp, encode as encodeNdp, solicitedNode } from './ndp.ts'
import type { ProbeSourceSelector } from './probe-source.ts'
import { numberOf, SPOKEN } from './protocol.ts'

/** A reply to an ARP or NDP probe: the host with this MAC address has this IP address, given in canonical form. */
export type Answer = Readonly<{ ip: string; mac: string }>

export type AskerOptions = Readonly<{
  /**
   * Links to probe on. Only those with an address are used, which excludes most of the possibly hundreds of Pod links.
   */
  links: Iterable<Link>
  /** Selects the sender address of a probe. No probe is sent on a link for which it returns null. */
  selectSource: ProbeSourceSelector
  /** Opens the packet socket of a link. If it throws an OperationalError, the link is skipped. */
  openPort(protocol: NeighborProtocol, link: Link): AnswerPort
  log: Log
}>

/**
 * Maximum number of replies read from a link before yielding to the event loop, which takes about 2 ms. Under a flood,
 * further replies are lost.
 */
const MOST_READ = 512
const NO_MAC = '00:00:00:00:00:00'

/** Probes IP addresses with ARP requests and neighbour solicitations on a set of links, and collects the replies. */
export class Asker {
  readonly #options: AskerOptions
  readonly #links: readonly Link[]
  /** Sockets by link, each opened for the first probe on that link. Null records that opening failed. */
  readonly #ports = { arp: new Map<Link, AnswerPort | null>(), ndp: new Map<Link, AnswerPort | null>() }

  constructor(options: AskerOptions) {
    this.#options = options
    this.#links = [...options.links].filter(({ addresses }) => addresses.length > 0)
  }

  /** Sends a probe on each link that has a source address for it. Returns whether there was such a link. */
  ask(probe: Question): boolean {
    const protocol = protocolOf(probe.ip)
    const encode = protocol === 'arp' ? encodeArpProbe : encodeNdpProbe
    let isSent = false
    for (const link of this.#links) {
      const source = SPOKEN[protocol].isSpokenOn(link) ? this.#options.selectSource(link, probe.ip) : null
      const port = source === null ? null : this.#openOnce(protocol, link)
      if (source === null || !port) continue
      port.send(encode(link, source, probe))
      isSent = true
    }
    return isSent
  }

  /** Yields the replies received since the last call. */
  *answers(): Generator<Answer> {
    for (const protocol of ['arp', 'ndp'] as const) {
      const read = protocol === 'arp' ? arpAnswer : ndpAnswer
      for (const port of this.#ports[protocol].values()) {
        for (let left = MOST_READ; left > 0; left--) {
          const frame = port?.receive()
          if (!frame) break
          const answer = read(frame)
          if (answer) yield answer
        }
      }
    }
  }

  close(): void {
    for (const ports of Object.values(this.#ports)) {
      for (const port of ports.values()) port?.close()
      ports.clear()
    }
  }

  #openOnce(protocol: NeighborProtocol, link: Link): AnswerPort | null {
    const ports = this.#ports[protocol]
    if (!ports.has(link)) ports.set(link, this.#open(protocol, link))
    return ports.get(link) ?? null
  }

  #open(protocol: NeighborProtocol, link: Link): AnswerPort | null {
    try {
      return this.#options.openPort(protocol, link)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#options.log.debug?.('nobody is asked there', { interface: link.name, error: thrown.message })
      return null
    }
  }
}

/** Returns an ARP request from `source`, which must come from `selectProbeSource`. */
export function encodeArpProbe({ mac }: Link, source: string, { ip, to }: Question): Uint8Array {
  const own = mac ?? NO_MAC
  const from = { source: own, senderMac: own, senderIp: numberOf(source) }
  const target = { destination: to ?? BROADCAST_MAC, targetMac: NO_MAC, targetIp: numberOf(ip) }
  return encodeArp({ operation: 'request', ...from, ...target })
}

function encodeNdpProbe({ mac }: Link, source: string, { ip, to }: Question): Uint8Array {
  const { destination, destinationIp } = solicitedNode(ip)
  const from = { source: mac ?? NO_MAC, sourceIp: source, linkLayer: mac }
  return encodeNdp({ type: 'solicitation', ...from, destination: to ?? destination, destinationIp, target: ip })
}

function arpAnswer(frame: Uint8Array): Answer | null {
  const read = decodeArp(frame)
  if ('malformed' in read || read.operation !== 'reply') return null
  return { ip: formatIp({ family: 'ipv4', bits: BigInt(read.senderIp) }), mac: read.senderMac }
}

function ndpAnswer(frame: Uint8Array): Answer | null {
  const read = decodeNdp(frame)
  if ('malformed' in read || read.type !== 'advertisement') return null
  return { ip: read.target, mac: read.linkLayer ?? read.source }
}
