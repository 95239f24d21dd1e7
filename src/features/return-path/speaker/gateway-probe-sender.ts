// SPDX-License-Identifier: Apache-2.0
/** Selects the sender address of the ARP and NDP probes for one gateway, sends them, and reads the replies. */
import { AddressProbe, encodeProbe } from '../../../l2/address-probe.ts'
import type { AddressClaim } from '../../../l2/claimed-address-table.ts'
import { explainUnusableLink } from '../../../l2/interface-filter.ts'
import type { L2Responder } from '../../../l2/responder.ts'
import type { Log } from '../../../lib/log.ts'
import { formatIp, type Ip } from '../../../net/ip.ts'
import type { Link, LinkMonitor } from '../../../net/links.ts'
import { type ArpNdpProbeSocket, getNeighborProtocol } from '../../../net/neighbor-fast-path.ts'
import type { ProbeSenderAddressPolicy } from '../../../speaker/layer2/probe-sender-policy.ts'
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

/** Any host can send any number of replies, so the memory for them is bounded. */
const MAX_MACS_PER_PROBE = 8

export class GatewayProbeSender implements GatewayProbeTransport {
  readonly #options: GatewayProbeSenderOptions
  readonly #address: string
  readonly #probe: AddressProbe
  /** The MAC addresses that have answered the last probe, by interface index. */
  readonly #macs = new Map<number, Set<string>>()

  constructor(options: GatewayProbeSenderOptions) {
    this.#options = options
    this.#address = formatIp(options.gateway)
    this.#probe = new AddressProbe({
      links: [], // `send` is given the link, which may have no address.
      selectSource: options.probeSources.select,
      openSocket: (_, link) => options.openSocket(options.gateway, link),
      log: options.log,
    })
  }

  /**
   * Sends a probe to the MAC address `to`, or to all hosts if it is null. The sender is the node's own address in the
   * gateway's network, or else a Service address that the node announces on the link. Returns false if no probe is
   * possible, in which case the lack of a reply says nothing about the gateway.
   */
  send(link: Link, to: string | null): boolean {
    const { isOnLink, probeSources, responder } = this.#options
    const protocol = getNeighborProtocol(this.#address)
    const isUsable = explainUnusableLink(link, protocol) === null
    const nodeAddress = isOnLink() && isUsable ? probeSources.select(link, this.#address) : null

    // --l2-probes=false forbids using an announced address as the sender, but only if the gateway is on-link. The
    // kernel can resolve an on-link gateway itself.
    const mayUseAnnouncedAddress = !isOnLink() || probeSources.isEnabled
    const sender = nodeAddress ?? (mayUseAnnouncedAddress ? this.#findAnnouncedAddress(link) : null)

    // Earlier replies must not count for this probe, so they are read from the socket and discarded.
    this.readReplies(link)
    this.#macs.delete(link.index)

    // Without a carrier, the probe counts as sent and lost, so that the gateway becomes silent.
    if (!link.carrier && (sender !== null || isOnLink())) return true
    if (sender === null) return false

    const socket = this.#probe.listen(protocol, link)
    if (!socket) return false

    const frame = encodeProbe(link, sender, { ip: this.#address, to })
    const isSenderAnnouncedAddress = nodeAddress === null
    if (isSenderAnnouncedAddress) return responder.sendAs(sender, link.name, frame)
    socket.send(frame)
    return true
  }

  /** Returns the MAC addresses of other hosts that have answered for the gateway on the link since the last probe. */
  readReplies(link: Link): readonly string[] {
    const macs = this.#macs.get(link.index) ?? new Set()
    for (const { ip, mac } of this.#probe.readReplies(link)) {
      if (macs.size < MAX_MACS_PER_PROBE && ip === this.#address && this.#isOtherHost(mac)) {
        macs.add(mac)
        this.#macs.set(link.index, macs)
      }
    }
    return [...macs]
  }

  /** Closes the sockets of all interfaces except the given ones. */
  closeSockets(keptLinks: readonly Link[] = []): void {
    this.#probe.close(keptLinks)
    for (const index of this.#macs.keys()) {
      const isKept = keptLinks.some((link) => link.index === index)
      if (!isKept) this.#macs.delete(index)
    }
  }

  #findAnnouncedAddress({ name }: Link): string | null {
    const isOnInterface = ({ interfaces }: AddressClaim) => interfaces === 'all' || interfaces.includes(name)
    return this.#options.claims.values().find(isOnInterface)?.ip ?? null
  }

  /** A group address in a neighbor entry would send the replies of Services to every host on the link. */
  #isOtherHost(mac: string): boolean {
    // The lowest bit of the first byte marks a group address (IEEE 802).
    const isUnicast = Number.parseInt(mac.slice(0, 2), 16) % 2 === 0 && mac !== '00:00:00:00:00:00'
    return isUnicast && !this.#options.links.list().some((link) => link.mac === mac)
  }
}
