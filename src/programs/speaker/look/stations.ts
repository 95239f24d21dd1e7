// SPDX-License-Identifier: Apache-2.0
/** Who answers for an address: one of our Nodes, a stranger, or a machine that answers for many and so counts for nothing. */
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
  /** By node, the MAC addresses that the live speakers of our ring tell. MetalLB's speakers tell none. */
  told(): ReadonlyMap<string, readonly string[]>
  /** The default gateway that has this MAC address; null if there is none. */
  findGateway?(mac: string): string | null
  clock: Clock
}>

/** Who has answered one question: names of other Nodes, and MAC addresses of other machines. Both are sorted. */
export type Answerers = Readonly<{ nodes: readonly string[]; strangers: readonly string[] }>

type Circumstances = Readonly<{
  /** The owner's speaker tells no MAC addresses, so the only answer may be its own, and is no sign of proxy ARP. */
  isUntold?: boolean
  /** The address was healthy last time. */
  isRoutine?: boolean
}>

type Doubts = Circumstances & Readonly<{ looksWrong(heard: Answerers): boolean }>

/** A machine that answers for many addresses. `link`: name of our interface. */
export type ArpProxy = Readonly<{ mac: string; link: string }>

/** A MAC address that no speaker has told. `nodes`: those for whose addresses it answers; `ips`: other addresses. */
type Station = {
  nodes: Set<string>
  ips: Map<string, number>
  link: string
  soughtMs: number
  /** It has answered for a Node that it cannot be. */
  isImpersonating: boolean
}

/** A stranger that answers for this many addresses is a router with proxy ARP, or an attacker. */
export const MANY_ADDRESSES = 4
/** What looks wrong is probed this often in all. With this pause, probes are over a second apart: a fail-over ends sooner. */
const TIMES = 3
const PAUSE_MS = 200
/** After this time, the Nodes are asked again whose a MAC address is. */
const KNOWN_MS = 300_000
/** An answer counts towards MANY_ADDRESSES for this time. */
const COUNTS_MS = 900_000
const MOST_STATIONS = 1024
/** Enough to use every turn while replies are awaited, and few enough that other probes get their turns. */
const MAX_CONCURRENT_NODE_PROBES = 4

export class Stations {
  readonly #options: StationsOptions
  readonly #stations = new Map<string, Station>()
  /** By the index of the link: the search among the Nodes that is under way. */
  readonly #searches = new Map<number, Promise<void>>()
  #onProxyFound: () => void = () => {}
  #proxyCount = 0

  constructor(options: StationsOptions) {
    this.#options = options
  }

  /** Sets the listener that is called when `proxies` has grown. */
  onProxyFound(listener: () => void): void {
    this.#onProxyFound = listener
  }

  /** The link of this node whose network contains the address (canonical text); null if there is none. */
  linkTo(ip: string): Link | null {
    const parsed = parseIp(ip)
    return (parsed && onLink(parsed, this.#options.questions.links)?.link) ?? null
  }

  /** Whether a probe for the address would be sent on the link. If not, the lack of replies means nothing. */
  canProbe(ip: string, link: Link): boolean {
    return this.#options.questions.canProbe(ip, link)
  }

  /**
   * Asks once for the address. If an unknown MAC address answers, asks for the addresses of the Nodes, too.
   */
  async whoHas(ip: string, link: Link, circumstances: Circumstances = {}): Promise<Answerers> {
    const macs = await this.probe(ip, link, circumstances)
    const nodes = new Set(macs.flatMap((mac) => this.#nodeOf(mac) ?? []))
    return { nodes: [...nodes].toSorted(), strangers: macs.filter((mac) => !this.isNoStranger(mac)) }
  }

  /** Like `whoHas`, but returns every MAC address that answered, sorted: also those of Nodes and of proxies. */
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

  /** Asks for the address, and twice more while `looksWrong` says so. Resolves with the last answers. */
  async confirmed(ip: string, link: Link, { looksWrong, ...known }: Doubts): Promise<Answerers> {
    let heard = await this.whoHas(ip, link, known)
    for (let asked = 1; asked < TIMES && looksWrong(heard); asked++) {
      await sleep(this.#options.clock, PAUSE_MS)
      heard = await this.whoHas(ip, link, { ...known, isRoutine: false })
    }
    return heard
  }

  /** Sends one probe of a burst (`Questions.probeAtOnce`), and returns the MAC addresses that answered, sorted. */
  async probeAtOnce(ip: string, link: Link): Promise<readonly string[]> {
    return [...(await this.#options.questions.probeAtOnce(ip, link))].toSorted()
  }

  /** The name of the Node that is known to have this MAC address; null if there is none. */
  findNode(mac: string): string | null {
    return this.#nodeOf(mac)
  }

  /** Whether a Node answers for its own address on this link; for one of this family, if it has one. */
  async hears(node: string, link: Link, family: Ip['family']): Promise<boolean> {
    const addresses = this.#options.nodes().get(node)?.addresses ?? []
    const address = addresses.find((one) => one.family === family) ?? addresses[0]
    const macs = address ? await this.#askFor(node, address, link) : []
    return macs.some((mac) => this.#nodeOf(mac) === node)
  }

  /** Whether a MAC address is known as that of a Node, or of a machine whose answers count for nothing. */
  isNoStranger(mac: string): boolean {
    const station = this.#stations.get(mac)
    return this.#nodeOf(mac) !== null || (station !== undefined && this.#isProxy(station))
  }

  /** The machines that have lately answered for many addresses. */
  proxies(): readonly ArpProxy[] {
    const found = [...this.#stations].filter(([mac, one]) => this.#isProxy(one) && this.#nodeOf(mac) === null)
    return found.map(([mac, { link }]) => ({ mac, link })).toSorted((a, b) => (a.mac < b.mac ? -1 : 1))
  }

  #countProxies(): void {
    const before = this.#proxyCount
    this.#proxyCount = this.proxies().length
    if (this.#proxyCount > before) this.#onProxyFound()
  }

  /** A speaker may probe fewer than MANY_ADDRESSES addresses, so a reply in the name of a Node counts as proof, too. */
  #isProxy({ nodes, ips, isImpersonating }: Station): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const { length } = [...ips.values()].filter((atMs) => nowMs - atMs < COUNTS_MS)
    return length + nodes.size >= MANY_ADDRESSES || (isImpersonating && length > 0)
  }

  /** A machine that answers for two Nodes, or for a Node that it cannot be, is none of them. */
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
   * Probes the Nodes whose speakers publish no MAC addresses. One other Node, whose MAC addresses are known, is probed as
   * a control: a proxy answers for it as well. A router may answer for a Node of another network, so such Nodes are left
   * out, unless this node is in no network either.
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
    // Otherwise the first answer of each Node that was found would start the search again.
    const nowMs = this.#options.clock.monotonicMs()
    for (const one of this.#stations.values()) if (one.link === link.name && one.nodes.size > 0) one.soughtMs = nowMs
  }

  async #askFor(node: string, address: Ip, link: Link): Promise<readonly string[]> {
    const macs = [...(await this.#options.questions.ask(formatIp(address), link))]
    // The address of a Node may have gone to another machine, and the Node may have gone.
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

  /** Where the Node's speaker has published no MAC addresses, only a gateway with another address can be ruled out. */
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
