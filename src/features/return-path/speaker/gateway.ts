// SPDX-License-Identifier: Apache-2.0
/** Combines the placement of one gateway with the results of its probes into the route that the nftables agent gets. */
import { isDeepStrictEqual } from 'node:util'
import type { AddressClaim } from '../../../l2/claimed-address-table.ts'
import { explainUnusableLink, filterExcludedLinks } from '../../../l2/interface-filter.ts'
import type { ConfigModel } from '../../../model/config/config-model.ts'
import { formatIp, type Ip, type IpFamily } from '../../../net/ip.ts'
import type { Link, RouteEgress } from '../../../net/links.ts'
import { getNeighborProtocol } from '../../../net/neighbor-fast-path.ts'
import type { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import { isNftSafeInterfaceName } from '../../../nftables-agent/agent-protocol.ts'
import type { SpeakerContext } from '../../../speaker/feature.ts'
import { chooseReturnPathMethod, type GatewayPlacement, type PoolGateway, placeGateway } from '../plan.ts'
import { GatewayMonitor } from './gateway-monitor.ts'
import { GatewayProbeSender, type GatewayProbeSenderOptions } from './gateway-probe-sender.ts'
import type { GatewayRoute } from './nftables-entries.ts'
import type { GatewaySnapshot } from './status.ts'

/** Reads the settings of the node's kernel on which the return path depends. */
export type ReturnPathKernel = Readonly<{
  isStrict(link: string): boolean
  lookUpDefaultRoute(family: IpFamily): RouteEgress | null
  /** Returns the MAC addresses of the permanent neighbor entries for an address, by interface index. */
  listPermanentNeighbors(ip: Ip): ReadonlyMap<number, string>
}>

export type GatewayOptions = Pick<SpeakerContext, 'node' | 'links' | 'excludeInterfaces' | 'clock' | 'log'> &
  Pick<GatewayProbeSenderOptions, 'responder' | 'probeSources' | 'openSocket'> &
  Readonly<{
    agent: Pick<NftablesAgentClient, 'familiesWithoutDup'>
    kernel: ReturnPathKernel
    countSpeakers(): number
    onChange(): void
  }>

export class Gateway {
  readonly slot: number
  /** The addresses of the gateway's pools that this node announces on Layer 2. */
  readonly claims = new Map<string, AddressClaim>()
  readonly #options: GatewayOptions
  readonly #sender: GatewayProbeSender
  #config: PoolGateway
  #placement: GatewayPlacement = { isOnLink: false, links: [] }
  #monitor: GatewayMonitor | null = null
  #route: GatewayRoute | null = null

  constructor(config: PoolGateway, slot: number, options: GatewayOptions) {
    this.slot = slot
    this.#config = config
    this.#options = options
    const isOnLink = () => this.#placement.isOnLink
    this.#sender = new GatewayProbeSender({ ...options, gateway: config.ip, claims: this.claims, isOnLink })
  }

  get ip(): Ip {
    return this.#config.ip
  }

  /** The route as of the last `update`, or null if no rules are needed or possible. */
  get route(): GatewayRoute | null {
    return this.#route
  }

  /** Whether the first probes have no result yet. */
  get isPending(): boolean {
    return this.#monitor?.observation.state === 'pending'
  }

  /** Recomputes the route from the configuration, the node's current settings and the last probes. */
  update(config: PoolGateway, { l2ByPool, bgpByPool, peers }: ConfigModel): void {
    const { node, excludeInterfaces } = this.#options
    const links = this.#options.links.list().filter(({ name }) => isNftSafeInterfaceName(name))
    const protocol = getNeighborProtocol(formatIp(config.ip))
    // An interface that goes down stays the gateway's, so that the gateway is reported as unreachable there.
    const canAnnounceOn = (link: Link) => {
      const reason = explainUnusableLink(link, protocol, excludeInterfaces)
      const isKnown = link.name === this.#monitor?.observation.location?.link
      return reason === null || (isKnown && (reason === 'down' || reason === 'noLinkLocal'))
    }

    const before = this.#placement
    this.#config = config
    this.#placement = placeGateway(config, { node, l2ByPool, links, canAnnounceOn })
    const keptLinks = this.#placement.links
    this.#sender.closeSockets(keptLinks)
    this.#monitor ??= this.#createMonitor()
    if (!isDeepStrictEqual(before, this.#placement)) this.probeSoon()

    const hasBgpPool = peers.length > 0 && config.pools.some(({ name }) => bgpByPool.get(name)?.length)
    const nodeLinks = [...filterExcludedLinks(links, excludeInterfaces).values()]
    this.#route = this.#buildRoute(this.#monitor, nodeLinks, hasBgpPool)
  }

  probeSoon(): void {
    this.#monitor?.probeSoon()
  }

  read(): GatewaySnapshot {
    return {
      address: formatIp(this.ip),
      pools: this.#config.pools.map(({ name }) => name),
      links: this.#placement.links.map(({ name }) => name),
      isOnLink: this.#placement.isOnLink,
      isAnnouncing: this.claims.size > 0,
      observation: this.#monitor?.observation ?? null,
      route: this.#route,
    }
  }

  close(): void {
    this.#monitor?.close()
    this.#sender.closeSockets()
  }

  /**
   * Creates the monitor, and tells it where the previous speaker process found the gateway. That matters if the node
   * has no address in the gateway's network, because it then cannot probe until it announces a Service again. The
   * location survives the restart in the permanent neighbor entry that the agent keeps while the gateway answers.
   */
  #createMonitor(): GatewayMonitor {
    const { isOnLink, links } = this.#placement
    const neighbors = isOnLink ? new Map<number, string>() : this.#options.kernel.listPermanentNeighbors(this.ip)
    const [previous = null] = links.flatMap(({ index, name }) => {
      const mac = neighbors.get(index)
      return mac === undefined ? [] : { link: name, mac }
    })

    const listLinks = () => this.#placement.links
    return new GatewayMonitor({ ...this.#options, transport: this.#sender, listLinks, previous })
  }

  /**
   * Returns the route to the gateway, or null if it is on no interface or the routing table already leads to it. Until
   * the gateway is found, the route uses the most likely interface, so that few entries change when it answers.
   */
  #buildRoute(
    { observation: { state, location } }: GatewayMonitor,
    nodeLinks: readonly Link[],
    hasBgpPool: boolean,
  ): GatewayRoute | null {
    const { kernel, agent } = this.#options
    const { isOnLink, links } = this.#placement
    const found = links.find(({ name }) => name === location?.link)
    const link = found ?? links[0]
    if (!link) return null

    const hasDup = !agent.familiesWithoutDup.includes(this.ip.family)
    const defaultRoute = kernel.lookUpDefaultRoute(this.ip.family)
    const method = chooseReturnPathMethod(this.ip, {
      link,
      isOnLink,
      isStrict: kernel.isStrict(link.name),
      hasDup,
      hasBgpPool,
      defaultRoute,
      links: nodeLinks,
    })
    if (!method) return null

    const hasAnswered = found !== undefined && (state === 'answering' || state === 'kept')
    // If no probe may be sent on an addressed interface, the kernel resolves the gateway as it does for any route.
    const isReachable = hasAnswered || (isOnLink && state === 'skipped')

    // The kernel cannot resolve a gateway in whose network the node has no address, so it is given the MAC address.
    const mac = hasAnswered && !isOnLink ? (location?.mac ?? null) : null

    // Without `dup`, policy routing would mistake all clients for hosts on the gateway's link if the default route
    // leads to another router on that link. The TTL check recognizes the routed clients.
    const isOtherRouterOnLinkDefault = defaultRoute?.link === link.name && defaultRoute.gateway?.bits !== this.ip.bits
    const needsTtlCheck = !hasDup && isOtherRouterOnLinkDefault

    return { slot: this.slot, gateway: this.ip, interfaceName: link.name, method, isReachable, mac, needsTtlCheck }
  }
}
