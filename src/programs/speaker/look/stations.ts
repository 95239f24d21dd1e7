// SPDX-License-Identifier: Apache-2.0
/**
 * Resolves the MAC addresses that reply to an ARP/NDP probe to a cluster Node, an external host, or an ARP proxy, whose
 * replies are ignored.
 */
import { type Clock, sleep } from '../../../lib/clock.ts'
import { formatIp, type Ip, parseIp } from '../../../lib/ip.ts'
import { type Link, networksOf } from '../../../lib/net.ts'
import { onLink } from '../../../lib/on-link.ts'
import { remember } from '../../../lib/remember.ts'
import type { Node } from '../../../model/node.ts'
import type { Questions } from './questions.ts'

export type StationsOptions = Readonly<{
  node: string
  questions: Pick<Questions, 'ask' | 'probeAtOnce' | 'canProbe' | 'links'>
  nodes(): ReadonlyMap<string, Pick<Node, 'name' | 'addresses'>>
  /**
   * Returns the MAC addresses that the live speakers publish in their memberlist metadata, by node. Upstream MetalLB
   * speakers publish none.
   */
  told(): ReadonlyMap<string, readonly string[]>
  /** Returns the default gateway that has this MAC address, or null if there is none. */
  findGateway?(mac: string): string | null
  clock: Clock
}>

/**
 * The hosts that replied to one ARP/NDP probe: the names of other Nodes and the MAC addresses of external hosts, both
 * sorted.
 */
export type Answerers = Readonly<{ nodes: readonly string[]; strangers: readonly string[] }>

type Circumstances = Readonly<{
  /**
   * Whether the owner's speaker publishes no MAC addresses. A single reply may then be the owner's and is not evidence
   * of proxy ARP.
   */
  isUntold?: boolean
  /** Whether the previous probe of the address succeeded. */
  isRoutine?: boolean
}>

type Doubts = Circumstances & Readonly<{ looksWrong(heard: Answerers): boolean }>

/** A host that replies to ARP/NDP for many addresses. `link` is the name of the local interface. */
export type ArpProxy = Readonly<{ mac: string; link: string }>

/**
 * A MAC address that no speaker has published. `nodes` holds the Nodes for whose addresses it replies, and `ips` the
 * other addresses.
 */
type Station = {
  nodes: Set<string>
  ips: Map<string, number>
  link: string
  soughtMs: number
  /** Whether the host replied for a Node to which its MAC address cannot belong. */
  isImpersonating: boolean
}

/** Number of addresses for which an external host must reply to be treated as a proxy ARP router or an attacker. */
export const MANY_ADDRESSES = 4
/**
 * Total number of probes that confirm a failure. With the retry delay they are over a second apart, which is longer
 * than a failover.
 */
const TIMES = 3
const PAUSE_MS = 200
/** Time after which the Nodes are probed again to resolve a MAC address. */
const KNOWN_MS = 300_000
/** Time for which a reply counts towards PROXY_ARP_THRESHOLD. */
const COUNTS_MS = 900_000
const MOST_STATIONS = 1024
/**
 * Maximum number of concurrent probes of Node addresses. It fills every slot while replies are pending without starving
 * other probes.
 */
const MAX_CONCURRENT_NODE_PROBES = 4

/** Probes addresses with ARP/NDP and identifies the hosts that reply. */
export class Stations {
  readonly #options: StationsOptions
  readonly #stations = new Map<string, Station>()
  /** The running probe of all Node addresses, by interface index. */
  readonly #searches = new Map<number, Promise<void>>()
  #onProxyFound: () => void = () => {}
  #proxyCount = 0

  constructor(options: StationsOptions) {
    this.#options = options
  }

  /** Sets the listener that is called when a new ARP proxy is detected. */
  onProxyFound(listener: () => void): void {
    this.#onProxyFound = listener
  }

  /** Returns the local link whose network contains the address (canonical text), or null if there is none. */
  linkTo(ip: string): Link | null {
    const parsed = parseIp(ip)
    return (parsed && onLink(parsed, this.#options.questions.links)?.link) ?? null
  }

  /** Returns whether a probe for the address can be sent on the link. If not, the absence of replies is meaningless. */
  canProbe(ip: string, link: Link): boolean {
    return this.#options.questions.canProbe(ip, link)
  }

  /**
   * Probes an address once and returns the Nodes and external hosts that replied. If an unknown MAC address replies,
   * also probes the Node addresses to resolve it.
   */
  async whoHas(ip: string, link: Link, circumstances: Circumstances = {}): Promise<Answerers> {
    const macs = await this.probe(ip, link, circumstances)
    const nodes = new Set(macs.flatMap((mac) => this.#nodeOf(mac) ?? []))
    return { nodes: [...nodes].toSorted(), strangers: macs.filter((mac) => !this.isNoStranger(mac)) }
  }

  /**
   * Probes an address once and returns all MAC addresses that replied, sorted, including those of Nodes and ARP
   * proxies.
   */
  async probe(
    ip: string,
    link: Link,
    { isUntold = false, isRoutine = false }: Circumstances = {},
  ): Promise<readonly string[]> {
    const { questions, clock } = this.#options
    const macs = [...(await questions.ask(ip, link, isRoutine))].toSorted()
    const nowMs = clock.monotonicMs()
    const untold = macs.filter((mac) => this.#toldBy(mac) === null).map((mac) => this.#stationOf(mac, link))
    const count = () => {
      for (const { ips } of untold) remember(ips, { key: ip, value: nowMs, most: MANY_ADDRESSES })
    }
    if (!isUntold) count()
    const unknown = untold.filter(({ soughtMs }) => nowMs - soughtMs >= KNOWN_MS)
    if (unknown.length > 0) await this.#search(link)
    for (const station of unknown) station.soughtMs = nowMs
    if (isUntold && macs.some((mac) => this.#nodeOf(mac) !== null)) count()
    if (untold.length > 0) this.#countProxies()
    return macs
  }

  /**
   * Probes an address, and retries up to twice while `needsConfirmation` returns true. Resolves to the responders of
   * the last probe.
   */
  async confirmed(ip: string, link: Link, { looksWrong, ...known }: Doubts): Promise<Answerers> {
    let heard = await this.whoHas(ip, link, known)
    for (let asked = 1; asked < TIMES && looksWrong(heard); asked++) {
      await sleep(this.#options.clock, PAUSE_MS)
      heard = await this.whoHas(ip, link, { ...known, isRoutine: false })
    }
    return heard
  }

  /** Sends one burst probe, bypassing the rate limit, and returns the MAC addresses that replied, sorted. */
  async probeAtOnce(ip: string, link: Link): Promise<readonly string[]> {
    return [...(await this.#options.questions.probeAtOnce(ip, link))].toSorted()
  }

  /** Returns the name of the Node that is known to have this MAC address, or null if there is none. */
  findNode(mac: string): string | null {
    return this.#nodeOf(mac)
  }

  /**
   * Probes a Node's address on this link and returns whether the Node replies. Prefers an address of the given IP
   * family.
   */
  async hears(node: string, link: Link, family: Ip['family']): Promise<boolean> {
    const addresses = this.#options.nodes().get(node)?.addresses ?? []
    const address = addresses.find((one) => one.family === family) ?? addresses[0]
    const macs = address ? await this.#askFor(node, address, link) : []
    return macs.some((mac) => this.#nodeOf(mac) === node)
  }

  /** Returns whether a MAC address is known to belong to a Node or to an ARP proxy. */
  isNoStranger(mac: string): boolean {
    const station = this.#stations.get(mac)
    return this.#nodeOf(mac) !== null || (station !== undefined && this.#isProxy(station))
  }

  /** Returns the ARP proxies: hosts that recently replied for many addresses. */
  proxies(): readonly ArpProxy[] {
    const found = [...this.#stations].filter(([mac, one]) => this.#isProxy(one) && this.#nodeOf(mac) === null)
    return found.map(([mac, { link }]) => ({ mac, link })).toSorted((a, b) => (a.mac < b.mac ? -1 : 1))
  }

  #countProxies(): void {
    const before = this.#proxyCount
    this.#proxyCount = this.proxies().length
    if (this.#proxyCount > before) this.#onProxyFound()
  }

  /**
   * Returns whether a host is an ARP proxy. A speaker may probe fewer than PROXY_ARP_THRESHOLD addresses, so
   * impersonating a Node is also sufficient evidence.
   */
  #isProxy({ nodes, ips, isImpersonating }: Station): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const { length } = [...ips.values()].filter((atMs) => nowMs - atMs < COUNTS_MS)
    return length + nodes.size >= MANY_ADDRESSES || (isImpersonating && length > 0)
  }

  /**
   * Returns the Node that has this MAC address, or null. A host that replies for two Nodes or impersonates one is not a
   * Node.
   */
  #nodeOf(mac: string): string | null {
    const station = this.#stations.get(mac)
    const [first = null, second] = station?.nodes ?? []
    return this.#toldBy(mac) ?? (second === undefined && !station?.isImpersonating ? first : null)
  }

  #toldBy(mac: string): string | null {
    for (const [node, macs] of this.#options.told()) if (macs.includes(mac)) return node
    return null
  }

  #stationOf(mac: string, { name }: Link): Station {
    const fresh = {
      isImpersonating: false,
      nodes: new Set<string>(),
      ips: new Map(),
      link: name,
      soughtMs: Number.NEGATIVE_INFINITY,
    }
    const value = this.#stations.get(mac) ?? fresh
    remember(this.#stations, { key: mac, value, most: MOST_STATIONS })
    return value
  }

  #search(link: Link): Promise<void> {
    const search =
      this.#searches.get(link.index) ?? this.#askNodes(link).finally(() => this.#searches.delete(link.index))
    this.#searches.set(link.index, search)
    return search
  }

  /**
   * Probes the Nodes whose speakers publish no MAC addresses. One Node with known MAC addresses is probed as a control,
   * because an ARP proxy replies for it too. Nodes on other networks are skipped because a router may reply for them,
   * unless this node has no on-link network either.
   */
  async #askNodes(link: Link): Promise<void> {
    const { node, nodes, told, questions } = this.#options
    const isNear = (address: Ip) =>
      onLink(
        address,
        questions.links.filter((one) => networksOf([one]).length > 0),
      ) !== null
    const isNowhere = !nodes().get(node)?.addresses.some(isNear)
    const known = told()
    const others = [...nodes().values()].flatMap(({ name, addresses }) => {
      const address = isNowhere ? addresses[0] : addresses.find(isNear)
      return address && name !== node ? { name, address, isKnown: Boolean(known.get(name)?.length) } : []
    })
    const control = others.find(({ isKnown }) => isKnown)
    const targets = others.filter((one) => one === control || !one.isKnown)
    while (targets.length > 0) {
      const batch = targets.splice(0, MAX_CONCURRENT_NODE_PROBES)
      await Promise.all(batch.map(({ name, address }) => this.#askFor(name, address, link)))
    }
    // Mark the discovered Nodes as resolved, or the first reply of each would restart the sweep.
    const nowMs = this.#options.clock.monotonicMs()
    for (const one of this.#stations.values()) if (one.link === link.name && one.nodes.size > 0) one.soughtMs = nowMs
  }

  async #askFor(node: string, address: Ip, link: Link): Promise<readonly string[]> {
    const macs = [...(await this.#options.questions.ask(formatIp(address), link))]
    // The Node's address may have moved to another host, or the Node may have been deleted.
    const all = this.#options.nodes()
    for (const [mac, { nodes }] of this.#stations) {
      if (macs.length > 0 && !macs.includes(mac)) nodes.delete(node)
      for (const name of nodes) if (!all.has(name)) nodes.delete(name)
    }
    for (const mac of macs) {
      const station = this.#stationOf(mac, link)
      if (station.nodes.size < MANY_ADDRESSES) station.nodes.add(node)
      station.isImpersonating = !this.#mayBelongTo(node, mac)
    }
    return macs
  }

  /**
   * Returns whether the MAC address can belong to the Node. If the Node's speaker publishes no MAC addresses, only a
   * gateway with a different IP address can be ruled out.
   */
  #mayBelongTo(node: string, mac: string): boolean {
    const { told, nodes, findGateway } = this.#options
    const published = told().get(node) ?? []
    if (published.length > 0) return published.includes(mac)
    const gateway = findGateway?.(mac) ?? null
    return (
      gateway === null ||
      (nodes()
        .get(node)
        ?.addresses.some((one) => formatIp(one) === gateway) ??
        false)
    )
  }
}
