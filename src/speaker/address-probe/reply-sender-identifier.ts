// SPDX-License-Identifier: Apache-2.0
/**
 * Resolves the MAC addresses that reply to an ARP/NDP probe to a cluster Node, an external host, or an ARP proxy, whose
 * replies are ignored.
 */

import { setEvictingOldest } from '../../lib/bounded-map.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { Node } from '../../model/node/node.ts'
import { formatIp, type Ip, parseIp } from '../../net/ip.ts'
import { type Link, listAttachedNetworks } from '../../net/links.ts'
import { findOnLinkInterface } from '../../net/on-link.ts'
import type { ProbeQueue } from './probe-queue.ts'

export type ProbeReplySenderIdentifierOptions = Readonly<{
  node: string
  probeQueue: Pick<ProbeQueue, 'probe' | 'probeImmediately' | 'canProbe' | 'links'>
  nodes(): ReadonlyMap<string, Pick<Node, 'name' | 'addresses'>>
  /**
   * Returns the MAC addresses that the live speakers publish in their memberlist metadata, by node. Upstream MetalLB
   * speakers publish none.
   */
  getPublishedMacs(): ReadonlyMap<string, readonly string[]>
  /** Returns the default gateway that has this MAC address, or null if there is none. */
  findGateway?(mac: string): string | null
  /** Returns `SpeakerList.isMigrating`. */
  isMigrating?(): boolean
  clock: Clock
}>

/**
 * The hosts that replied to one ARP/NDP probe: the names of other Nodes and the MAC addresses of external hosts, both
 * sorted.
 */
export type ProbeResponders = Readonly<{ nodes: readonly string[]; externalHosts: readonly string[] }>

type ResolveOptions = Readonly<{
  /** Whether the previous probe of the address succeeded. */
  isRoutine?: boolean
}>

type ConfirmOptions = ResolveOptions & Readonly<{ needsConfirmation(responders: ProbeResponders): boolean }>

/** A host that replies to ARP/NDP for many addresses. `link` is the name of the local interface. */
export type ArpProxy = Readonly<{ mac: string; link: string }>

/**
 * A MAC address that no speaker has published. `nodes` holds the Nodes for whose addresses it replies, and `ips` the
 * other addresses.
 */
type ObservedHost = {
  nodes: Set<string>
  /** The time of the latest reply for each of these addresses. Only the most recent few addresses are kept. */
  ips: Map<string, number>
  link: string
  /** When the Nodes were last probed to find out whether one of them has this MAC address. */
  lastResolvedMs: number
  /** Whether the host replied for a Node to which its MAC address cannot belong. */
  isImpersonating: boolean
}

/** Number of addresses for which an external host must reply to be treated as a proxy ARP router or an attacker. */
export const MIN_ADDRESSES_TO_ASSUME_PROXY_ARP = 4
/**
 * Total number of probes that confirm a failure. The wait for replies and the retry delay put the probes over a second
 * apart. A failover takes less time than that.
 */
const MAX_PROBE_ATTEMPTS = 3
const RETRY_DELAY_MS = 200
/** Time after which the Nodes are probed again to resolve a MAC address. */
const MAC_CACHE_TTL_MS = 300_000
/**
 * Time for which an ARP/NDP reply counts towards classifying its sender as a proxy ARP router
 * (MIN_ADDRESSES_TO_ASSUME_PROXY_ARP).
 */
const PROXY_ARP_WINDOW_MS = 900_000
const MAX_OBSERVED_HOSTS = 1024
/**
 * Maximum number of concurrent probes of Node addresses. This many probes keep every send slot of the probe queue in
 * use while replies are pending. The limit keeps them from starving other probes.
 */
const MAX_CONCURRENT_NODE_PROBES = 4

/** Probes addresses with ARP/NDP and identifies the hosts that reply. */
export class ProbeReplySenderIdentifier {
  readonly #options: ProbeReplySenderIdentifierOptions
  readonly #hosts = new Map<string, ObservedHost>()
  /** The running probe of all Node addresses, by interface index. */
  readonly #nodeSweeps = new Map<number, Promise<void>>()
  readonly #proxyListeners = new Listeners()
  #proxyCount = 0
  /** The running call of `identifyHost`. */
  #identification: Promise<void> | null = null

  constructor(options: ProbeReplySenderIdentifierOptions) {
    this.#options = options
  }

  /**
   * Whether a migration from MetalLB is in progress. A host that seems external may then be a Node that runs MetalLB's
   * speaker, so the host's replies are no evidence of proxy ARP.
   */
  get isMigrating(): boolean {
    return this.#options.isMigrating?.() ?? false
  }

  /** Adds a listener that is called when a new ARP proxy is detected. */
  onProxyFound(listener: () => void): void {
    this.#proxyListeners.add(listener)
  }

  /** Returns the local link whose network contains the address (canonical text), or null if there is none. */
  findLink(ip: string): Link | null {
    const parsed = parseIp(ip)
    if (!parsed) return null
    return findOnLinkInterface(parsed, this.#options.probeQueue.links)?.link ?? null
  }

  /** Returns whether a probe for the address can be sent on the link. If not, the absence of replies is meaningless. */
  canProbe(ip: string, link: Link): boolean {
    return this.#options.probeQueue.canProbe(ip, link)
  }

  /**
   * Probes an address once and returns the Nodes and external hosts that replied. If an unknown MAC address replies,
   * also probes the Node addresses to resolve it.
   */
  async whoHas(ip: string, link: Link, options: ResolveOptions = {}): Promise<ProbeResponders> {
    const macs = await this.probe(ip, link, options)

    const nodes = new Set(macs.flatMap((mac) => this.#resolveNode(mac) ?? []))
    return { nodes: [...nodes].toSorted(), externalHosts: macs.filter((mac) => !this.isNodeOrProxy(mac)) }
  }

  /**
   * Probes an address once and returns all MAC addresses that replied, sorted, including those of Nodes and ARP
   * proxies. It also gathers the evidence by which `findNode` and `isNodeOrProxy` classify these MAC addresses.
   */
  async probe(ip: string, link: Link, { isRoutine = false }: ResolveOptions = {}): Promise<readonly string[]> {
    const { probeQueue, clock } = this.#options
    const replies = await probeQueue.probe(ip, link, isRoutine)
    const macs = [...replies].toSorted()

    // A MAC address that a speaker has published is already identified. All others are tracked as observed hosts.
    const nowMs = clock.monotonicMs()
    const hosts = macs.filter((mac) => this.#findPublisher(mac) === null).map((mac) => this.#getOrAddHost(mac, link))

    // Replying for many addresses marks a host as an ARP proxy, unless it may be one of MetalLB's speakers.
    if (!this.isMigrating) {
      for (const { ips } of hosts) {
        setEvictingOldest(ips, { key: ip, value: nowMs, maxSize: MIN_ADDRESSES_TO_ASSUME_PROXY_ARP })
      }
    }

    // Probing the addresses of the Nodes reveals whether a new host, or one not checked for a while, is a Node.
    const unresolved = hosts.filter(({ lastResolvedMs }) => nowMs - lastResolvedMs >= MAC_CACHE_TTL_MS)
    if (unresolved.length > 0) await this.#sweepNodes(link)
    for (const host of unresolved) host.lastResolvedMs = nowMs

    if (hosts.length > 0) this.#updateProxyCount()
    return macs
  }

  /**
   * Probes an address, and retries up to twice while `needsConfirmation` returns true. Resolves to the responders of
   * the last probe.
   */
  async probeAndConfirm(
    ip: string,
    link: Link,
    { needsConfirmation, ...options }: ConfirmOptions,
  ): Promise<ProbeResponders> {
    let responders = await this.whoHas(ip, link, options)

    // A host that seems external may be a Node or an ARP proxy. Once it is identified, the retries no longer count it.
    const [externalMac] = responders.externalHosts
    if (externalMac !== undefined && !this.isMigrating && needsConfirmation(responders)) {
      await this.identifyHost({ ip, mac: externalMac, link: link.name })
    }

    for (let attempts = 1; attempts < MAX_PROBE_ATTEMPTS && needsConfirmation(responders); attempts++) {
      await sleep(this.#options.clock, RETRY_DELAY_MS)
      responders = await this.whoHas(ip, link, { ...options, isRoutine: false })
    }
    return responders
  }

  /**
   * Finds out whether a host that replies for `ip` on the interface `link` is a Node or an ARP proxy, after which
   * `isNodeOrProxy` has the result. While one identification is running, further calls only wait for it. This bounds
   * the probes that forged frames can cause. Does nothing if `ip` cannot be probed on that interface.
   */
  identifyHost({ ip, mac, link: name }: Readonly<{ ip: string; mac: string; link: string }>): Promise<void> {
    const link = this.#options.probeQueue.links.find((candidate) => candidate.name === name)
    const address = parseIp(ip)
    if (!link || !address || !this.canProbe(ip, link)) return Promise.resolve()

    this.#identification ??= this.#probeAdjacent(address, mac, link).finally(() => {
      this.#identification = null
    })
    return this.#identification
  }

  /**
   * Probes four other addresses of the same /29 to find out whether the host is an ARP proxy. A speaker may have too
   * few addresses of its own to recognize a proxy. However, a proxy also replies for the adjacent addresses, because
   * its route covers them.
   *
   * A firewall or another cluster may really own the adjacent addresses. An owner replies promptly, whereas a proxy
   * delays its replies (Linux's `proxy_delay`). The adjacent addresses therefore count as evidence only if a reply is
   * late.
   */
  async #probeAdjacent({ family, bits }: Ip, mac: string, link: Link): Promise<void> {
    const { probeQueue, clock } = this.#options
    // Flipping some of the lowest three bits yields other addresses of the same /29: .8 becomes .9, .10, .11 and .12.
    const adjacent = [1n, 2n, 3n, 4n].map((bitMask) => formatIp({ family, bits: bits ^ bitMask }))
    const probes = adjacent.map(async (ip) => {
      const macs = await probeQueue.probe(ip, link)
      return macs.has(mac) ? [ip] : []
    })
    const answered = (await Promise.all(probes)).flat()
    if (answered.length === 0) return

    // The host has replied for adjacent addresses. The sweep finds out whether it is a Node or impersonates one.
    await this.#sweepNodes(link)

    // Probe again with a short timeout. A host that owns the addresses replies in time for all of them.
    const promptReplies = await Promise.all(answered.map((ip) => probeQueue.probeImmediately(ip, link)))
    const ownsAddresses = promptReplies.every((macs) => macs.has(mac))
    if (ownsAddresses) return

    // Count the original address and the adjacent ones as evidence of proxy ARP.
    const { ips } = this.#getOrAddHost(mac, link)
    for (const key of [formatIp({ family, bits }), ...answered]) {
      setEvictingOldest(ips, { key, value: clock.monotonicMs(), maxSize: MIN_ADDRESSES_TO_ASSUME_PROXY_ARP })
    }
    this.#updateProxyCount()
  }

  /** Sends one burst probe, bypassing the rate limit, and returns the MAC addresses that replied, sorted. */
  async probeImmediately(ip: string, link: Link): Promise<readonly string[]> {
    const macs = await this.#options.probeQueue.probeImmediately(ip, link)
    return [...macs].toSorted()
  }

  /** Returns the name of the Node that is known to have this MAC address, or null if there is none. */
  findNode(mac: string): string | null {
    return this.#resolveNode(mac)
  }

  /**
   * Probes a Node's address on this link and returns whether the Node replies. Prefers an address of the given IP
   * family.
   */
  async isNodeResponding(node: string, link: Link, family: Ip['family']): Promise<boolean> {
    const addresses = this.#options.nodes().get(node)?.addresses ?? []
    const address = addresses.find((ip) => ip.family === family) ?? addresses[0]
    if (!address) return false

    const macs = await this.#probeNode(node, address, link)
    return macs.some((mac) => this.#resolveNode(mac) === node)
  }

  /** Probes the addresses in turn, and returns whether any gets a reply, which shows that this node's link works. */
  async isAnyResponding(ips: readonly string[], link: Link): Promise<boolean> {
    for (const ip of ips) {
      const macs = await this.#options.probeQueue.probe(ip, link)
      if (macs.size > 0) return true
    }
    return false
  }

  /** Returns whether a MAC address is known to belong to a Node or to an ARP proxy. */
  isNodeOrProxy(mac: string): boolean {
    const host = this.#hosts.get(mac)
    return this.#resolveNode(mac) !== null || (host !== undefined && this.#isProxy(host))
  }

  /** Returns the ARP proxies: hosts that recently replied for many addresses. */
  listProxies(): readonly ArpProxy[] {
    const found = [...this.#hosts].filter(([mac, host]) => this.#isProxy(host) && this.#resolveNode(mac) === null)
    return found.map(([mac, { link }]) => ({ mac, link })).toSorted((a, b) => (a.mac < b.mac ? -1 : 1))
  }

  /** Recounts the ARP proxies, and calls the listener if their number has grown. */
  #updateProxyCount(): void {
    const before = this.#proxyCount
    this.#proxyCount = this.listProxies().length
    if (this.#proxyCount > before) this.#proxyListeners.emit()
  }

  /**
   * Returns whether a host is an ARP proxy. A proxy normally reveals itself by replying for
   * MIN_ADDRESSES_TO_ASSUME_PROXY_ARP addresses, but a speaker may probe fewer addresses than that. If the host also
   * impersonates a Node, one recent reply is therefore enough.
   */
  #isProxy({ nodes, ips, isImpersonating }: ObservedHost): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const recentReplies = [...ips.values()].filter((atMs) => nowMs - atMs < PROXY_ARP_WINDOW_MS).length

    if (isImpersonating && recentReplies > 0) return true
    return recentReplies + nodes.size >= MIN_ADDRESSES_TO_ASSUME_PROXY_ARP
  }

  /**
   * Returns the Node that has this MAC address, or null. A host that replies for two Nodes or impersonates one is not a
   * Node.
   */
  #resolveNode(mac: string): string | null {
    const publisher = this.#findPublisher(mac)
    if (publisher !== null) return publisher

    const host = this.#hosts.get(mac)
    if (!host || host.isImpersonating || host.nodes.size > 1) return null

    const [node = null] = host.nodes
    return node
  }

  #findPublisher(mac: string): string | null {
    for (const [node, macs] of this.#options.getPublishedMacs()) {
      if (macs.includes(mac)) return node
    }
    return null
  }

  #getOrAddHost(mac: string, { name }: Link): ObservedHost {
    const host = this.#hosts.get(mac) ?? {
      isImpersonating: false,
      nodes: new Set<string>(),
      ips: new Map(),
      link: name,
      lastResolvedMs: Number.NEGATIVE_INFINITY,
    }
    setEvictingOldest(this.#hosts, { key: mac, value: host, maxSize: MAX_OBSERVED_HOSTS })
    return host
  }

  /** Probes the Nodes on a link, or joins the sweep that is already running there. */
  #sweepNodes(link: Link): Promise<void> {
    const running = this.#nodeSweeps.get(link.index)
    if (running) return running

    const sweep = this.#probeNodes(link).finally(() => this.#nodeSweeps.delete(link.index))
    this.#nodeSweeps.set(link.index, sweep)
    return sweep
  }

  /** Probes the addresses of the Nodes in small batches, to learn their MAC addresses. */
  async #probeNodes(link: Link): Promise<void> {
    const targets = this.#listNodesToProbe()
    while (targets.length > 0) {
      const batch = targets.splice(0, MAX_CONCURRENT_NODE_PROBES)
      await Promise.all(batch.map(({ name, address }) => this.#probeNode(name, address, link)))
    }

    // Mark the discovered Nodes as resolved, or the first reply of each would restart the sweep.
    const nowMs = this.#options.clock.monotonicMs()
    for (const host of this.#hosts.values()) {
      if (host.link === link.name && host.nodes.size > 0) host.lastResolvedMs = nowMs
    }
  }

  /**
   * Returns the Nodes to probe, which are the Nodes whose speakers publish no MAC addresses. One Node with known MAC
   * addresses is added as a control: an ARP proxy reveals itself by replying for that Node too.
   *
   * If the local Node has an on-link address, only on-link addresses are probed, because a router may reply for any
   * other. Otherwise each Node is probed at its first address.
   */
  #listNodesToProbe(): Readonly<{ name: string; address: Ip }>[] {
    const { node, nodes, getPublishedMacs, probeQueue } = this.#options
    const linksWithNetwork = probeQueue.links.filter((link) => listAttachedNetworks([link]).length > 0)
    const isOnLink = (address: Ip) => findOnLinkInterface(address, linksWithNetwork) !== null
    const isLocalNodeOnLink = nodes().get(node)?.addresses.some(isOnLink)

    const publishedMacs = getPublishedMacs()
    const otherNodes = [...nodes().values()].flatMap(({ name, addresses }) => {
      const address = isLocalNodeOnLink ? addresses.find(isOnLink) : addresses[0]
      if (!address || name === node) return []
      return { name, address, isKnown: Boolean(publishedMacs.get(name)?.length) }
    })

    const control = otherNodes.find(({ isKnown }) => isKnown)
    return otherNodes.filter((other) => other === control || !other.isKnown)
  }

  /**
   * Probes a Node's address, and returns the MAC addresses that reply. It records which hosts reply for that Node, and
   * whether each of them impersonates it.
   */
  async #probeNode(node: string, address: Ip, link: Link): Promise<readonly string[]> {
    const replies = await this.#options.probeQueue.probe(formatIp(address), link)
    const macs = [...replies]

    // Drop outdated records. If any host has replied, the hosts that stayed silent no longer have this Node's address.
    // If no host has replied, the probe proves nothing. Deleted Nodes are dropped from all hosts.
    const existingNodes = this.#options.nodes()
    for (const [mac, { nodes }] of this.#hosts) {
      if (macs.length > 0 && !macs.includes(mac)) nodes.delete(node)
      for (const name of nodes) {
        if (!existingNodes.has(name)) nodes.delete(name)
      }
    }

    // A host's Nodes are recorded only up to the number that already marks it as an ARP proxy.
    for (const mac of macs) {
      const host = this.#getOrAddHost(mac, link)
      if (host.nodes.size < MIN_ADDRESSES_TO_ASSUME_PROXY_ARP) host.nodes.add(node)
      host.isImpersonating = !this.#mayBelongTo(node, mac)
    }
    return macs
  }

  /**
   * Returns whether the MAC address can belong to the Node. If the Node's speaker publishes no MAC addresses, almost
   * any MAC address can. The exception is the MAC address of a gateway whose IP address is not one of the Node's.
   */
  #mayBelongTo(node: string, mac: string): boolean {
    const { getPublishedMacs, nodes, findGateway } = this.#options
    const published = getPublishedMacs().get(node) ?? []
    if (published.length > 0) return published.includes(mac)

    const gateway = findGateway?.(mac) ?? null
    if (gateway === null) return true

    const addresses = nodes().get(node)?.addresses ?? []
    return addresses.some((ip) => formatIp(ip) === gateway)
  }
}
