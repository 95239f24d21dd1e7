// SPDX-License-Identifier: Apache-2.0
/**
 * Translates the speaker's announcement plans into rules for the nftables agent (the `connections` container): the
 * nodes to which packets of unknown connections are forwarded, and the addresses whose packets are rejected.
 */
import { isDeepStrictEqual } from 'node:util'
import type { InterfaceNamePattern } from '../../../l2/interface-filter.ts'
import { type Clock } from '../../../lib/clock.ts'
import type { ConfigModel } from '../../../model/config/config-model.ts'
import { type SpeakerCachedService, selectConnectionForwardingPorts } from '../../../model/service/service.ts'
import { formatIp, type Ip, type IpFamily, parseIp } from '../../../net/ip.ts'
import { type Link, type LinkMonitor, listAttachedNetworks } from '../../../net/links.ts'
import type { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import type { ForwardingEntry, ServiceForwardingRules } from '../../../nftables-agent/agent-protocol.ts'
import { findServiceAdvertisements, resolveAssignedAddresses } from '../../../plan/eligibility.ts'
import { OnLinkNodeSet } from '../../../plan/on-link-nodes.ts'
import type { ClusterState, PlanContext } from '../../../plan/planner-input.ts'
import type { ServicePlans } from '../../../speaker/planner.ts'
import type { CachedService } from '../../../speaker/service-cache.ts'
import { type AddressForwardingTargets, type ConnectionResetRisk, planConnectionForwarding } from '../plan.ts'
import {
  explainDisallowedIngressLinks,
  explainTruncatedSourceRanges,
  listAllowedIngressLinks,
  listAllowedSourceRanges,
} from './allowed-interfaces-and-sources.ts'
import {
  chooseForwardingTargets,
  explainTargetsBlockedByRpFilter,
  type ForwardingTargets,
} from './forwarding-targets.ts'
import { findIngressLinks, type IngressLinkLookupInput } from './ingress-links.ts'
import { checkForwardingLinks, type ForwardingLinkCheck, listForwardingLinks } from './link-checks.ts'
import type { NodeReachability } from './node-reachability.ts'
import { PreviousAddressOwnerTracker } from './previous-address-owners.ts'
import { ForwardingTopologyTracker, type ForwardingTopologyTrackerOptions } from './topology-tracker.ts'

export type ForwardingRuleSyncOptions = Readonly<{
  node: string
  /** Whether this node forwards established connections to other nodes. */
  isForwardingEnabled: boolean
  /** Whether this node rejects packets for ports that no Service has. */
  rejectsUnusedPorts: boolean
  rules: Pick<NftablesAgentClient, 'set' | 'retain'>
  links: Pick<LinkMonitor, 'list' | 'onChange'>
  excludeInterfaces: readonly InterfaceNamePattern[]
  kernel: ForwardingTopologyTrackerOptions['kernel']
  /**
   * Reachability of the forwarding targets, or null without a memberlist. Every Node is then assumed to have the
   * forwarding rules until Kubernetes considers it lost.
   */
  reachability: Pick<NodeReachability, 'canForward'> | null
  /** Returns whether the memberlist's link is down or has just come back up. Defaults to false. */
  isLinkDown?: () => boolean
  /** Returns the interface through which the return path sends the replies of an address, or null if it does not. */
  findGatewayLink?: ((ip: Ip) => string | null) | undefined
  clock: Clock
}>

/** The interfaces on which the packets of an address arrive and through which they are forwarded. */
type PacketPath = Pick<ForwardingTargets, 'ingress' | 'egress'> & Readonly<{ hasTransitSenders: boolean }>

const NO_RULES: ServiceForwardingRules = { forwards: [], rejects: [] }
const NO_SEGMENT = new OnLinkNodeSet([], () => false)

/** Keeps the nftables agent's connection forwarding and reject rules in sync with the speaker's plans. */
export class ForwardingRuleSync {
  readonly topology: ForwardingTopologyTracker
  readonly #options: ForwardingRuleSyncOptions
  readonly #replanListeners: (() => void)[] = []
  readonly #topologyListeners: (() => void)[] = []
  readonly #history: PreviousAddressOwnerTracker
  /**
   * The reason why some forwarding targets or source ranges are omitted, by Service key. Most Services have no entry.
   */
  readonly #limitations = new Map<string, string>()
  /**
   * The reason why forwarding can reset a connection whose conntrack entry was lost, by Service key. Most Services have
   * no entry.
   */
  readonly #resetRisks = new Map<string, ConnectionResetRisk>()
  /** Cached forwarding targets, keyed by IP family and ingress interfaces. */
  readonly #targets = new Map<string, ForwardingTargets>()
  #forwardingLinks: readonly Link[] = []
  #linkCheck: Readonly<{ nodes: ConfigModel['nodes']; links: readonly Link[]; result: ForwardingLinkCheck }> | null =
    null
  #segments: Readonly<{ cluster: ClusterState; result: Map<ForwardingTargets, OnLinkNodeSet> }> | null = null

  constructor(options: ForwardingRuleSyncOptions) {
    this.#options = options
    this.#history = new PreviousAddressOwnerTracker(options.rules, options.clock)
    const onChange = () => {
      this.#targets.clear()
      this.requestReplan()
    }
    this.topology = new ForwardingTopologyTracker({ ...options, onChange })
    options.links.onChange(() => this.#onLinksChanged())
  }

  /** Registers a listener that is called when all Services must be replanned. */
  onReplanNeeded(listener: () => void): void {
    this.#replanListeners.push(listener)
  }

  /** Registers a listener that is called when `nodes` or `disabledReason` may have changed. */
  onTopologyChange(listener: () => void): void {
    this.#topologyListeners.push(listener)
  }

  /** The Nodes used for the most recent forwarding plan. */
  get nodes(): ConfigModel['nodes'] | undefined {
    return this.#linkCheck?.nodes
  }

  /** Requests a replan of all Services. Must be called when the reachability of a node changes. */
  requestReplan(): void {
    this.#segments = null
    for (const listener of this.#replanListeners) listener()
  }

  /** The reason why connection forwarding is disabled on this node; null if it is enabled or not yet checked. */
  get disabledReason(): string | null {
    return this.#linkCheck?.result.disabledReason ?? null
  }

  /** The reason why some connections of a Service are not forwarded; null if all are forwarded. */
  get limitation(): string | null {
    return this.#limitations.values().next().value ?? null
  }

  /** The first Service for which forwarding can reset a connection whose conntrack entry was lost; null if there is none. */
  get resetRisk(): Readonly<{ service: string; cause: ConnectionResetRisk }> | null {
    const [first] = this.#resetRisks
    return first ? { service: first[0], cause: first[1] } : null
  }

  /** Rereads the kernel's rp_filter settings and default route, because no event reports their changes. */
  refresh(): void {
    if (this.#linkCheck) this.topology.updateLocal(this.#linkCheck.nodes, this.#forwardingLinks)
  }

  /** Cancels the timers that retain the rules of released addresses. */
  close(): void {
    this.#history.close()
  }

  /** Updates the forwarding and reject rules of a Service from its Layer 2 and BGP plans. */
  onServicePlanned(
    { service, endpoints }: CachedService,
    { l2, bgp }: ServicePlans,
    { clusterState: cluster, dependsOn }: Omit<PlanContext, 'node'>,
  ): void {
    const { node, isForwardingEnabled, rejectsUnusedPorts, rules } = this.#options
    const rejects = rejectsUnusedPorts && bgp?.announce ? service.ingress.flatMap(({ ip }) => parseIp(ip) ?? []) : []
    const ports = isForwardingEnabled ? selectConnectionForwardingPorts(service.ports) : []
    this.#history.assign(service.key, ports.length === 0 ? [] : service.ingress.map(({ ip }) => ip))
    this.#limitations.delete(service.key)
    this.#resetRisks.delete(service.key)
    if (ports.length === 0) return rules.set(service.key, { forwards: [], rejects })
    const { segments, paths } = this.#chooseSegments(service, cluster)
    const context = { clusterState: cluster, node, dependsOn, segments, isL2Owner: l2.announce }
    const { forwardings, ...history } = planConnectionForwarding(service, endpoints, {
      ...context,
      ...this.#history.get(service.key),
    })
    this.#history.set(service.key, history)
    for (const { resetRisk } of forwardings) if (resetRisk) this.#resetRisks.set(service.key, resetRisk)
    const all = forwardings.flatMap((search) => {
      const { family } = search.ip
      const { ranges, isTruncated } = listAllowedSourceRanges(service.sourceRanges ?? [], family, ports.length)
      if (isTruncated) this.#limitations.set(service.key, explainTruncatedSourceRanges(service.key))
      const entry = this.#buildAddressEntry(service.key, search, paths[family])
      return ports.map(({ port }) => ({ ...entry, port, sourceRanges: ranges }))
    })
    rules.set(service.key, { forwards: all, rejects })
  }

  /** Removes the forwarding rules of the deleted Service `namespace/name`. */
  onServiceDeleted(key: string): void {
    this.#history.assign(key, [])
    this.#limitations.delete(key)
    this.#resetRisks.delete(key)
    this.#options.rules.set(key, NO_RULES)
  }

  /** Checks the node's links, so that `disabledReason` is set even if there is no Service. */
  onAllPlanned(cluster: ClusterState): void {
    if (this.#options.isForwardingEnabled) this.#checkLinks(cluster.model.nodes)
  }

  /**
   * Returns the part of a forwarding rule that all ports of an address share: the target of each hop, and the
   * interfaces on which packets are forwarded.
   */
  #buildAddressEntry(
    key: string,
    { ip, targets: ask, returnTo }: AddressForwardingTargets,
    path: PacketPath | undefined,
  ): Omit<ForwardingEntry, 'port'> {
    const targets = returnTo && ask.length > 0 ? [...ask, returnTo] : ask
    const admission = {
      ingress: path?.ingress ?? [],
      internalIpLink: path?.egress.get(this.#options.node),
      egress: targets.map(({ name }) => path?.egress.get(name)),
      isAsymmetric: (link: string) => this.topology.isAsymmetric(link),
      gatewayLink: this.#options.findGatewayLink?.(ip) ?? null,
    }
    const routing = { defaultLink: this.topology.defaultLink, hasTransitSenders: path?.hasTransitSenders === true }
    const rejection = explainDisallowedIngressLinks(formatIp(ip), admission, routing)
    if (rejection !== null && !this.#limitations.has(key)) this.#limitations.set(key, rejection)
    return { ip, targets: targets.map(({ address }) => address), links: listAllowedIngressLinks(admission) }
  }

  /**
   * Requests a replan only if a link change affects forwarding. Every Pod start or stop changes the links, and almost
   * none of those changes matter.
   */
  #onLinksChanged(): void {
    const before = this.#linkCheck
    if (!before) return
    const listNetworks = () =>
      this.#forwardingLinks.flatMap((link) => listAttachedNetworks([link]).map((one) => [link.name, one]))
    const networks = listNetworks()
    const result = this.#checkLinks(before.nodes)
    if (!isDeepStrictEqual([before.result, networks], [result, listNetworks()])) this.requestReplan()
  }

  #checkLinks(nodes: ConfigModel['nodes']): ForwardingLinkCheck {
    // A network manager removes the addresses of a link without carrier. Keep the previous links so that the rules are
    // still installed when the carrier returns.
    const links = this.#linkCheck && this.#options.isLinkDown?.() ? this.#linkCheck.links : this.#options.links.list()
    if (this.#linkCheck?.nodes !== nodes || this.#linkCheck.links !== links) {
      this.#linkCheck = { nodes, links, result: checkForwardingLinks(this.#options.node, nodes, links) }
      this.#forwardingLinks = listForwardingLinks(links)
      this.#targets.clear()
      this.#segments = null
      this.refresh()
      for (const listener of this.#topologyListeners) listener()
    }
    return this.#linkCheck.result
  }

  /** Returns, for each address of the Service, the nodes that this node can reach on the address's ingress network. */
  #chooseSegments(service: SpeakerCachedService, cluster: ClusterState) {
    const { node, excludeInterfaces } = this.#options
    const paths: Partial<Record<IpFamily, PacketPath>> = {}
    const segments = { ipv4: NO_SEGMENT, ipv6: NO_SEGMENT }
    const linkCheck = this.#checkLinks(cluster.model.nodes)
    const assigned = resolveAssignedAddresses(service, cluster.model)
    if (!assigned.ok) return { segments, paths }
    const { l2, bgp } = findServiceAdvertisements(service, assigned.pool.name, cluster)
    const links = this.#forwardingLinks
    const { published } = this.topology
    for (const [text, ip] of assigned.ips) {
      const targets = this.#chooseTargets(ip, linkCheck, { node, l2, bgp, peers: cluster.model.peers, links })
      segments[ip.family] = this.#getSegment(targets, cluster)
      // Layer 2 announces nothing on an excluded interface.
      const isAnnounced = (link: string) => bgp.length > 0 || excludeInterfaces.every((one) => link.search(one) < 0)
      // A node that is known to be outside the Layer 2 network of the address has none of its connections.
      const isOutside = (name: string) => bgp.length === 0 && targets.hasIngressAddress && published.has(name)
      const isSelected = (name: string) => [...l2, ...bgp].some(({ nodes }) => nodes.has(name))
      const { egress } = targets
      const internalIpLink = egress.get(node)
      const isSender = (name: string) =>
        name !== node && egress.get(name) === internalIpLink && isSelected(name) && published.has(name)
      const isSplit = bgp.length > 0 && targets.hasIngressAddress && internalIpLink !== targets.ingress[0]
      const hasTransitSenders = isSplit && egress.keys().some(isSender)
      paths[ip.family] = { ingress: targets.ingress.filter(isAnnounced), egress, hasTransitSenders }
      const missed = targets.filtered.filter(
        (name) => isSelected(name) && !isOutside(name) && this.#canForward(name, cluster) !== undefined,
      )
      if (missed.length > 0)
        this.#limitations.set(service.key, explainTargetsBlockedByRpFilter(text, missed, targets.ingress))
    }
    return { segments, paths }
  }

  #chooseTargets(ip: Ip, linkCheck: ForwardingLinkCheck, input: IngressLinkLookupInput): ForwardingTargets {
    const { node, links, bgp } = input
    const { published, defaultLink } = this.topology
    const gatewayLink = this.#options.findGatewayLink?.(ip) ?? null
    const hasReturnPath = gatewayLink !== null
    const ingress = findIngressLinks(ip, input) ?? (hasReturnPath && bgp.length === 0 ? [gatewayLink] : null)
    const key = `${ip.family} ${hasReturnPath} ${ingress?.join(' ') ?? ''}`
    const targets =
      this.#targets.get(key) ??
      chooseForwardingTargets(linkCheck[ip.family], ingress, { node, links, published, defaultLink, hasReturnPath })
    this.#targets.set(key, targets)
    return targets
  }

  #canForward(name: string, { model }: ClusterState): boolean | undefined {
    const { node, reachability } = this.#options
    if (name === node) return true
    if (reachability) return reachability.canForward(name)
    return model.nodes.get(name)?.isUnreachable ? undefined : true
  }

  #getSegment(targets: ForwardingTargets, cluster: ClusterState): OnLinkNodeSet {
    if (this.#segments?.cluster !== cluster) this.#segments = { cluster, result: new Map() }
    const cached = this.#segments.result.get(targets)
    if (cached) return cached
    const { model, speakers, drained } = cluster
    const isLeaving = (name: string) =>
      !speakers.has(name) || drained?.has(name) || Boolean(model.nodes.get(name)?.leaving)
    const nodes = targets.nodes.flatMap((one) => {
      const asksOn = this.#canForward(one.name, cluster)
      return asksOn === undefined ? [] : { ...one, canForward: asksOn }
    })
    const segment = new OnLinkNodeSet(nodes, isLeaving)
    this.#segments.result.set(targets, segment)
    return segment
  }
}
