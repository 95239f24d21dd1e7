// SPDX-License-Identifier: Apache-2.0
/**
 * Translates the speaker's announcement plans into rules for the forwarding agent (the `connections` container): the
 * nodes to which packets of unknown connections are forwarded, and the addresses whose packets are rejected.
 */
import { isDeepStrictEqual } from 'node:util'
import type { ConnectionRules } from '../../../connections/client.ts'
import type { ConnectionList, ConnectionSearch } from '../../../connections/codec.ts'
import type { NamePattern } from '../../../l2/scan.ts'
import { type Clock, within } from '../../../lib/clock.ts'
import { type Family, formatIp, parseIp } from '../../../lib/ip.ts'
import { type Link, type Links, networksOf } from '../../../lib/net.ts'
import type { Model } from '../../../model/model.ts'
import { type AnnouncedService, keptPorts } from '../../../model/service.ts'
import { holdingOf } from '../../../plan/eligibility.ts'
import { advertisementsOf, planSearch, type ResetRisk, type Search } from '../../../plan/search.ts'
import { NodeSegment } from '../../../plan/segment.ts'
import type { Site, World } from '../../../plan/world.ts'
import type { Known } from '../catalog.ts'
import type { Plans } from '../planner.ts'
import { AddressHistory } from './address-history.ts'
import { explainRefusedLinks, explainTruncatedSources, listAdmittedLinks, listAdmittedSources } from './admission.ts'
import { chooseTargets, explainFiltered, type ForwardingTargets } from './forwarding-targets.ts'
import { findIngressLinks } from './ingress-links.ts'
import type { Presence } from './presence.ts'
import { listForwardingLinks, type SearchSurroundings, surroundingsOf } from './surroundings.ts'
import { TopologyTracker, type TopologyTrackerOptions } from './topology-tracker.ts'

export type FinderOptions = Readonly<{
  node: string
  /** Whether connections are forwarded. If false, only the reject rule is written. */
  finds: boolean
  rules: Pick<ConnectionRules, 'set' | 'retain' | 'begin' | 'written'>
  links: Pick<Links, 'list' | 'onChange'>
  excludeInterfaces: readonly NamePattern[]
  kernel: TopologyTrackerOptions['kernel']
  /**
   * Reachability of the forwarding targets, or null without a memberlist. Every Node is then assumed to have the
   * forwarding rules until Kubernetes considers it lost.
   */
  presence: Pick<Presence, 'asksOn'> | null
  /** Returns whether the memberlist's link is down or has just come back up. Defaults to false. */
  isLinkDown?: () => boolean
  clock: Clock
}>

/** The interfaces on which the packets of an address arrive and through which they are forwarded. */
type PacketPath = Pick<ForwardingTargets, 'ingress' | 'egress'> & Readonly<{ hasTransitSenders: boolean }>

/**
 * Maximum time that the speaker delays announcing until the first forwarding rules are written. A node without rules
 * would reset the connections of an address that it takes over.
 */
const FIRST_RULES_MS = 2000
const NOTHING: ConnectionList = { finds: [], rejects: [] }
const NO_SEGMENT = new NodeSegment([], () => false)

/** Keeps the forwarding agent's connection forwarding and reject rules in sync with the speaker's plans. */
export class Finder {
  readonly topology: TopologyTracker
  /**
   * Resolves when the first rules are written or that write times out. Valid after the first call to `onAllPlanned`.
   */
  written: Promise<void> = Promise.resolve()
  readonly #options: FinderOptions
  readonly #listeners: (() => void)[] = []
  readonly #watchers: (() => void)[] = []
  readonly #history: AddressHistory
  /**
   * The reason why some forwarding targets or source ranges are omitted, by Service key. Most Services have no entry.
   */
  readonly #filtered = new Map<string, string>()
  /**
   * The reason why forwarding can reset a connection whose conntrack entry was lost, by Service key. Most Services have
   * no entry.
   */
  readonly #resetRisks = new Map<string, ResetRisk>()
  /** Cached forwarding targets, keyed by IP family and ingress interfaces. */
  readonly #targets = new Map<string, ForwardingTargets>()
  #forwardingLinks: readonly Link[] = []
  #phase: 'planning' | 'writing' | 'ready' = 'planning'
  #around: Readonly<{ nodes: Model['nodes']; links: readonly Link[]; found: SearchSurroundings }> | null = null
  #segments: Readonly<{ world: World; found: Map<ForwardingTargets, NodeSegment> }> | null = null

  constructor(options: FinderOptions) {
    this.#options = options
    this.#history = new AddressHistory(options.rules, options.clock)
    const onChange = () => {
      this.#targets.clear()
      this.changed()
    }
    this.topology = new TopologyTracker({ ...options, onChange })
    options.links.onChange(() => this.#linksChanged())
  }

  /** Registers a listener that is called when all Services must be replanned. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Registers a listener that is called when `nodes` or `disabledReason` may have changed. */
  onSurroundings(listener: () => void): void {
    this.#watchers.push(listener)
  }

  /** The Nodes used for the most recent forwarding plan. */
  get nodes(): Model['nodes'] | undefined {
    return this.#around?.nodes
  }

  /** Requests a replan of all Services. Must be called when the reachability of a node changes. */
  changed(): void {
    this.#segments = null
    for (const listener of this.#listeners) listener()
  }

  /** Whether the first rules were written or timed out. The speaker announces nothing until then. */
  get isReady(): boolean {
    return this.#phase === 'ready'
  }

  /** The reason why connection forwarding is disabled on this node; null if it is enabled or not yet checked. */
  get obstacle(): string | null {
    return this.#around?.found.obstacle ?? null
  }

  /** The reason why some connections of a Service are not forwarded; null if all are forwarded. */
  get limitation(): string | null {
    return this.#filtered.values().next().value ?? null
  }

  /** The first Service for which forwarding can reset a connection whose conntrack entry was lost; null if there is none. */
  get resetRisk(): Readonly<{ service: string; cause: ResetRisk }> | null {
    const [first] = this.#resetRisks
    return first ? { service: first[0], cause: first[1] } : null
  }

  /** Rereads the kernel's rp_filter settings and default route, because no event reports their changes. */
  refresh(): void {
    if (this.#around) this.topology.updateOwn(this.#around.nodes, this.#forwardingLinks)
  }

  /** Cancels the timers that retain the rules of released addresses. */
  close(): void {
    this.#history.close()
  }

  /** Updates the forwarding and reject rules of a Service from its Layer 2 and BGP plans. */
  planned({ service, endpoints }: Known, { l2, bgp }: Plans, { world, restsOn }: Omit<Site, 'node'>): void {
    const { node, finds, rules } = this.#options
    const rejects = bgp?.announce ? service.ingress.flatMap(({ ip }) => parseIp(ip) ?? []) : []
    const ports = finds ? keptPorts(service.ports) : []
    this.#history.assign(service.key, ports.length === 0 ? [] : service.ingress.map(({ ip }) => ip))
    this.#filtered.delete(service.key)
    this.#resetRisks.delete(service.key)
    if (ports.length === 0) return rules.set(service.key, { finds: [], rejects })
    const { segments, paths } = this.#chooseSegments(service, world)
    const site = { world, node, restsOn, segments, answers: l2.announce }
    const { searches, ...history } = planSearch(service, endpoints, { ...site, ...this.#history.get(service.key) })
    this.#history.set(service.key, history)
    for (const { resetRisk } of searches) if (resetRisk) this.#resetRisks.set(service.key, resetRisk)
    const all = searches.flatMap((search) => {
      const { family } = search.ip
      const { ranges, isTruncated } = listAdmittedSources(service.sourceRanges ?? [], family, ports.length)
      if (isTruncated) this.#filtered.set(service.key, explainTruncatedSources(service.key))
      const entry = this.#describeEntry(service.key, search, paths[family])
      return ports.map(({ port }) => ({ ...entry, port, sourceRanges: ranges }))
    })
    rules.set(service.key, { finds: all, rejects })
  }

  /** Removes the forwarding rules of the deleted Service `namespace/name`. */
  forget(key: string): void {
    this.#history.assign(key, [])
    this.#filtered.delete(key)
    this.#resetRisks.delete(key)
    this.#options.rules.set(key, NOTHING)
  }

  /** Starts writing rules to the forwarding agent. Must be called after all Services are planned. */
  settled(world: World): void {
    // Sets `disabledReason` even if there is no Service.
    if (this.#options.finds) this.#surroundingsOf(world.model.nodes)
    if (this.#phase !== 'planning') return
    this.#phase = 'writing'
    this.written = this.#begin()
  }

  /**
   * Returns the part of a forwarding rule that all ports of an address share: the target of each hop, and the
   * interfaces on which packets are forwarded.
   */
  #describeEntry(
    key: string,
    { ip, ask, returnTo }: Search,
    path: PacketPath | undefined,
  ): Omit<ConnectionSearch, 'port'> {
    const targets = returnTo && ask.length > 0 ? [...ask, returnTo] : ask
    const admission = {
      ingress: path?.ingress ?? [],
      own: path?.egress.get(this.#options.node),
      egress: targets.map(({ name }) => path?.egress.get(name)),
      isAsymmetric: (link: string) => this.topology.isAsymmetric(link),
    }
    const routing = { defaultLink: this.topology.defaultLink, hasTransitSenders: path?.hasTransitSenders === true }
    const refused = explainRefusedLinks(formatIp(ip), admission, routing)
    if (refused !== null && !this.#filtered.has(key)) this.#filtered.set(key, refused)
    return { ip, ask: targets.map(({ address }) => address), links: listAdmittedLinks(admission) }
  }

  async #begin(): Promise<void> {
    const { rules, clock } = this.#options
    rules.begin()
    await within(clock, FIRST_RULES_MS, rules.written())
    this.#phase = 'ready'
    this.changed()
  }

  /**
   * Requests a replan only if a link change affects forwarding. Every Pod start or stop changes the links, and almost
   * none of those changes matter.
   */
  #linksChanged(): void {
    const before = this.#around
    if (!before) return
    const listNetworks = () =>
      this.#forwardingLinks.flatMap((link) => networksOf([link]).map((one) => [link.name, one]))
    const networks = listNetworks()
    const found = this.#surroundingsOf(before.nodes)
    if (!isDeepStrictEqual([before.found, networks], [found, listNetworks()])) this.changed()
  }

  #surroundingsOf(nodes: Model['nodes']): SearchSurroundings {
    // A network manager removes the addresses of a link without carrier. Keep the previous links so that the rules are
    // still installed when the carrier returns.
    const links = this.#around && this.#options.isLinkDown?.() ? this.#around.links : this.#options.links.list()
    if (this.#around?.nodes !== nodes || this.#around.links !== links) {
      this.#around = { nodes, links, found: surroundingsOf(this.#options.node, nodes, links) }
      this.#forwardingLinks = listForwardingLinks(links)
      this.#targets.clear()
      this.#segments = null
      this.refresh()
      for (const watcher of this.#watchers) watcher()
    }
    return this.#around.found
  }

  /** Returns, for each address of the Service, the nodes that this node can reach on the address's ingress network. */
  #chooseSegments(service: AnnouncedService, world: World) {
    const { node, excludeInterfaces } = this.#options
    const paths: Partial<Record<Family, PacketPath>> = {}
    const segments = { ipv4: NO_SEGMENT, ipv6: NO_SEGMENT }
    const around = this.#surroundingsOf(world.model.nodes)
    const held = holdingOf(service, world.model)
    if (!held.ok) return { segments, paths }
    const { l2, bgp } = advertisementsOf(service, held.pool.name, world)
    const links = this.#forwardingLinks
    const { published, defaultLink } = this.topology
    for (const [text, ip] of held.ips) {
      const ingress = findIngressLinks(ip, { node, l2, bgp, peers: world.model.peers, links })
      const key = `${ip.family} ${ingress?.join(' ') ?? ''}`
      const targets =
        this.#targets.get(key) ?? chooseTargets(around[ip.family], ingress, { node, links, published, defaultLink })
      this.#targets.set(key, targets)
      segments[ip.family] = this.#getSegment(targets, world)
      // Layer 2 announces nothing on an excluded interface.
      const isAnnounced = (link: string) => bgp.length > 0 || excludeInterfaces.every((one) => link.search(one) < 0)
      // A node that is known to be outside the Layer 2 network of the address has none of its connections.
      const isOutside = (name: string) => bgp.length === 0 && targets.hasOwnAddress && published.has(name)
      const isSelected = (name: string) => [...l2, ...bgp].some(({ nodes }) => nodes.has(name))
      const { egress } = targets
      const own = egress.get(node)
      const isSender = (name: string) =>
        name !== node && egress.get(name) === own && isSelected(name) && published.has(name)
      const isSplit = bgp.length > 0 && targets.hasOwnAddress && own !== targets.ingress[0]
      const hasTransitSenders = isSplit && egress.keys().some(isSender)
      paths[ip.family] = { ingress: targets.ingress.filter(isAnnounced), egress, hasTransitSenders }
      const missed = targets.filtered.filter(
        (name) => isSelected(name) && !isOutside(name) && this.#asksOn(name, world) !== undefined,
      )
      if (missed.length > 0) this.#filtered.set(service.key, explainFiltered(text, missed, targets.ingress))
    }
    return { segments, paths }
  }

  #asksOn(name: string, { model }: World): boolean | undefined {
    const { node, presence } = this.#options
    if (name === node) return true
    if (presence) return presence.asksOn(name)
    return model.nodes.get(name)?.isLost ? undefined : true
  }

  #getSegment(targets: ForwardingTargets, world: World): NodeSegment {
    if (this.#segments?.world !== world) this.#segments = { world, found: new Map() }
    const known = this.#segments.found.get(targets)
    if (known) return known
    const { model, speakers, drained } = world
    const isLeaving = (name: string) =>
      !speakers.has(name) || drained?.has(name) || Boolean(model.nodes.get(name)?.leaving)
    const nodes = targets.nodes.flatMap((one) => {
      const asksOn = this.#asksOn(one.name, world)
      return asksOn === undefined ? [] : { ...one, asksOn }
    })
    const segment = new NodeSegment(nodes, isLeaving)
    this.#segments.found.set(targets, segment)
    return segment
  }
}
