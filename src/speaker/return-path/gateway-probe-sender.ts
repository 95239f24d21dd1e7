// SPDX-License-Identifier: Apache-2.0
/** Selects the sender address of the ARP and NDP probes for one gateway, sends them, and reads the replies. */
import { encodeProbe, parseProbeReply } from '../../l2/address-probe.ts'
import type { AddressClaim } from '../../l2/claimed-address-table.ts'
import { explainUnusableLink } from '../../l2/interface-filter.ts'
import type { L2Responder } from '../../l2/responder.ts'
import { OperationalError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { formatIp, type Ip } from '../../net/ip.ts'
import type { Link, LinkMonitor } from '../../net/links.ts'
import { type ArpNdpProbeSocket, getNeighborProtocol } from '../../net/neighbor-fast-path.ts'
import type { ProbeSenderAddressPolicy } from '../layer2/probe-sender-policy.ts'
import type { GatewayProbeTransport } from './gateway-monitor.ts'

export type GatewayProbeSenderOptions = Readonly<{
  gateway: Ip
  /** Returns whether the node has an address in the gateway's network. */
  isOnLink(): boolean
  /** The addresses of the gateway's pools that this node announces on Layer 2. */
  claims: ReadonlyMap<string, AddressClaim>
  responder: Pick<L2Responder, 'sendAs'>
  probeSources: Pick<ProbeSenderAddressPolicy, 'select' | 'isEnabled'>
  links: Pick<LinkMonitor, 'list'>
  /** Opens a socket that receives the replies for one address. Throws OperationalError. */
  openSocket(ip: Ip, link: Link): ArpNdpProbeSocket
  log: Log
}>

/** Any host can send any number of replies, so both the work and the memory for them are bounded. */
const MAX_FRAMES_PER_READ = 512
const MAX_MACS_PER_PROBE = 8

export class GatewayProbeSender implements GatewayProbeTransport {
  readonly #options: GatewayProbeSenderOptions
  readonly #address: string
  /** The socket of each interface, by index, and the MAC addresses that have answered the last probe there. */
  readonly #ports = new Map<number, Readonly<{ socket: ArpNdpProbeSocket; macs: Set<string> }>>()

  constructor(options: GatewayProbeSenderOptions) {
    this.#options = options
    this.#address = formatIp(options.gateway)
  }

  send(link: Link, to: string | null): boolean {
    const { isOnLink, probeSources, responder } = this.#options
    const isUsable = explainUnusableLink(link, getNeighborProtocol(this.#address)) === null
    const permanent = isOnLink() && isUsable ? probeSources.select(link, this.#address) : null
    // Without an address of its own the kernel cannot resolve the gateway, so --l2-probes does not apply there.
    const sender = permanent ?? (isOnLink() && !probeSources.isEnabled ? null : this.#findAnnouncedAddress(link))
    this.readReplies(link)
    this.#ports.get(link.index)?.macs.clear() // An earlier reply must not count for this probe.
    if (!link.carrier && (sender !== null || isOnLink())) return true // A probe would be lost.
    const socket = sender === null ? null : this.#openOnce(link)
    if (sender === null || !socket) return false
    const frame = encodeProbe(link, sender, { ip: this.#address, to })
    if (permanent === null) return responder.sendAs(sender, link.name, frame)
    socket.send(frame)
    return true
  }

  readReplies({ index }: Link): readonly string[] {
    const port = this.#ports.get(index)
    if (!port) return []
    for (let count = 0; count < MAX_FRAMES_PER_READ; count++) {
      const frame = port.socket.receive()
      if (!frame) break
      const reply = port.macs.size < MAX_MACS_PER_PROBE && parseProbeReply(getNeighborProtocol(this.#address), frame)
      if (reply && reply.ip === this.#address && this.#isOtherHost(reply.mac)) port.macs.add(reply.mac)
    }
    return [...port.macs]
  }

  /** Closes the sockets of all interfaces except the given ones. */
  closeSockets(keptLinks: readonly Link[] = []): void {
    for (const [index, { socket }] of this.#ports) {
      if (keptLinks.some((link) => link.index === index)) continue
      socket.close()
      this.#ports.delete(index)
    }
  }

  #findAnnouncedAddress({ name }: Link): string | null {
    const isOnInterface = ({ interfaces }: AddressClaim) => interfaces === 'all' || interfaces.includes(name)
    return this.#options.claims.values().find(isOnInterface)?.ip ?? null
  }

  /** A group address in a neighbour entry would send the replies of Services to every host on the link. */
  #isOtherHost(mac: string): boolean {
    const isUnicast = Number.parseInt(mac.slice(0, 2), 16) % 2 === 0 && mac !== '00:00:00:00:00:00'
    return isUnicast && !this.#options.links.list().some((link) => link.mac === mac)
  }

  #openOnce(link: Link): ArpNdpProbeSocket | null {
    const { gateway, openSocket, log } = this.#options
    try {
      const port = this.#ports.get(link.index) ?? { socket: openSocket(gateway, link), macs: new Set<string>() }
      this.#ports.set(link.index, port)
      return port.socket
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      log.debug?.('cannot open a socket to probe a gateway', { interface: link.name, error: thrown.message })
      return null
    }
  }
}
