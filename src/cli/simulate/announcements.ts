// SPDX-License-Identifier: Apache-2.0
/** Simulates the speakers for one step of `simulate`: what each node announces for each Service, or why it does not. */

import { type BgpRoute, mergeRoutes } from '../../bgp/route.ts'
import { SharerIndex } from '../../ipam/sharer-index.ts'
import { compareStrings } from '../../lib/compare.ts'
import { isAnnouncedWithoutEndpoints } from '../../model/service/compatibility.ts'
import { assumeEndpointsOn, type Endpoint, parseEndpointSlice } from '../../model/service/endpoint-slice.ts'
import { ADDRESS_BITS } from '../../net/ip.ts'
import { formatCidr } from '../../net/prefix.ts'
import { type BgpPlan, planBgp } from '../../plan/bgp.ts'
import { groupEquivalentBgpNodes } from '../../plan/equivalent-bgp-nodes.ts'
import { hasL2Announcer, planL2ForAllNodes } from '../../plan/l2.ts'
import {
  checkAnyNodeAnnounces,
  checkServiceHasAdvertisement,
  getNotAnnouncedReport,
  type NotAnnouncedStatus,
} from '../../plan/not-announced-reason.ts'
import type { ClusterState } from '../../plan/planner-input.ts'
import { hasDifferentBackends } from '../../plan/shared-nodes.ts'
import type { SkipReason } from '../../plan/skip-reason.ts'
import type { CliFeature, NodeShare } from '../feature.ts'
import type { SimulatedService } from './allocation.ts'
import { hasNodes, listGivenObjects, type SimulatedCluster } from './cluster.ts'

export type L2AnnouncementRow = Readonly<{ ip: string; node: string; interfaces: readonly string[] | 'all' }>

/**
 * A BGP route as a node would send it to one peer, merged from all Services that originate its prefix on that session.
 */
export type BgpRouteRow = Readonly<{
  node: string
  peer: string
  prefix: string
  localPref: number | null
  communities: readonly string[]
  largeCommunities: readonly string[]
  med: number | null
  prepend: readonly number[]
}>

export type NotAnnouncedRow = Readonly<{ node: string; protocol: 'layer2' | 'bgp'; reason: SkipReason }>

export type ServiceAnnouncements = Readonly<{
  l2: readonly L2AnnouncementRow[]
  bgp: readonly BgpRouteRow[]
  notAnnounced: readonly NotAnnouncedRow[]
}>

/** How a Service is announced. Nodes with equal routes share an entry of `bgp`, so that it is small enough to keep. */
export type ServicePaths = Readonly<{
  l2: readonly L2AnnouncementRow[]
  bgp: readonly Readonly<{ nodes: readonly string[]; routes: readonly BgpRouteRow[] }>[]
}>

/** Returns one row for each node and route, sorted by node, peer and prefix. */
export function listBgpRows({ bgp }: ServicePaths): readonly BgpRouteRow[] {
  const rows = bgp.flatMap(({ nodes, routes }) => nodes.flatMap((node) => routes.map((route) => ({ ...route, node }))))
  return rows.toSorted((a, b) => compareStrings(a.node, b.node))
}

const NO_ANNOUNCEMENTS: ServiceAnnouncements = { l2: [], bgp: [], notAnnounced: [] }

/**
 * Input of the simulated speakers. `state` is null if there is no valid configuration, in which case nothing is
 * announced. `speakers` lists the nodes with a running speaker. With `assumesEndpoints`, a Service without an
 * EndpointSlice has an endpoint on every node.
 */
type SpeakerContext = Readonly<{
  state: ClusterState | null
  speakers: readonly string[]
  features: readonly CliFeature[]
  assumesEndpoints: boolean
}>

/** Computes the Layer 2 announcements and BGP routes of all simulated speakers, using the real planner. */
export class AnnouncementSimulator {
  readonly sharers = new SharerIndex()
  readonly #state: ClusterState | null
  readonly #speakers: readonly string[]
  readonly #features: readonly CliFeature[]
  readonly #hasNodes: boolean
  readonly #groups: readonly (readonly string[])[]
  readonly #endpoints: ReadonlyMap<string, readonly Endpoint[]>
  readonly #assumedEndpoints: readonly Endpoint[]
  /** Merged routes for prefixes that several Services originate, keyed by `node peer prefix`. */
  readonly #mergedRoutes = new Map<string, BgpRoute>()
  readonly #sharedPrefixes: ReadonlySet<string>
  readonly #paths = new Map<SimulatedService, ServicePaths>()

  /**
   * Creates the simulator. `services` must contain all Services, because several of them may originate the same prefix.
   */
  constructor(
    cluster: SimulatedCluster,
    { state, speakers, features, assumesEndpoints }: SpeakerContext,
    services: readonly SimulatedService[],
  ) {
    this.#speakers = speakers.toSorted()
    this.#features = features
    this.#groups = state ? groupEquivalentBgpNodes(state) : []
    this.#endpoints = groupEndpointsByService(cluster)
    this.#assumedEndpoints = assumesEndpoints && state ? assumeEndpointsOn(state.model.nodes.keys()) : []

    const announcedServices = services.filter(isAnnounced)
    for (const assigned of announcedServices) {
      const service = assigned.announced ?? assigned.service
      this.sharers.set(assigned.service.key, { service, endpoints: this.#getEndpoints(assigned) })
    }

    this.#state = state && { ...state, sharers: this.sharers }
    this.#hasNodes = hasNodes(cluster)
    this.#sharedPrefixes = this.#mergeSharedRoutes(announcedServices)
  }

  /**
   * Returns the Layer 2 announcements, BGP routes and skip reasons of all nodes for a Service. The result is empty if
   * the speakers ignore the Service or it has no address. Without a valid configuration, it has only skip reasons.
   */
  getAnnouncements(assigned: SimulatedService): ServiceAnnouncements {
    if (!isAnnounced(assigned)) return NO_ANNOUNCEMENTS
    if (!this.#state) return { ...NO_ANNOUNCEMENTS, notAnnounced: this.#speakers.flatMap(buildUnconfiguredRows) }

    const service = assigned.announced ?? assigned.service
    const survey = planL2ForAllNodes(service, this.#getEndpoints(assigned), this.#state)
    const plans = this.#planBgpByNode(assigned)
    const { announcer } = survey

    const notAnnounced: NotAnnouncedRow[] = []
    for (const node of this.#speakers) {
      const plan = plans.get(node)
      if (plan && !plan.announce) notAnnounced.push({ node, protocol: 'bgp', reason: plan.reason })
      if (node !== announcer?.node) {
        notAnnounced.push({ node, protocol: 'layer2', reason: toMetallbReason(survey.getSkipReason(node)) })
      }
    }

    const bgp = this.#speakers.flatMap((node) => this.#buildBgpRows(node, plans.get(node)))
    return { l2: toL2Rows(survey), bgp, notAnnounced }
  }

  /** Returns how a Service is announced, without the skip reasons. The result is cached, because planning is slow. */
  getPaths(assigned: SimulatedService): ServicePaths {
    const state = this.#state
    if (!state || !isAnnounced(assigned)) return { l2: [], bgp: [] }

    return this.#paths.getOrInsertComputed(assigned, () => {
      const survey = planL2ForAllNodes(assigned.announced ?? assigned.service, this.#getEndpoints(assigned), state)
      const plans = this.#planBgpByNode(assigned)

      const bgp = [...Map.groupBy(this.#speakers, (node) => plans.get(node))].flatMap(([plan, nodes]) => {
        if (!plan?.announce) return []

        // A merged route depends on the other Services of each node.
        const isMerged = plan.routes.some(({ route }) => this.#sharedPrefixes.has(formatCidr(route.prefix)))
        const groups = isMerged ? nodes.map((node) => [node]) : [nodes]
        return groups.map((group) => ({ nodes: group, routes: this.#buildBgpRows(group[0] ?? '', plan) }))
      })
      return { l2: toL2Rows(survey), bgp }
    })
  }

  /** Returns the protocols with which any node announces a Service. This is cheaper than `getAnnouncements`. */
  listProtocols(assigned: SimulatedService): readonly NotAnnouncedRow['protocol'][] {
    if (!this.#state || !isAnnounced(assigned)) return []

    const protocols: NotAnnouncedRow['protocol'][] = []
    const service = assigned.announced ?? assigned.service
    if (hasL2Announcer(service, this.#getEndpoints(assigned), this.#state)) protocols.push('layer2')

    const bgpPlans = this.#state.model.bgpByPool.size > 0 ? [...this.#planBgpByNode(assigned).values()] : []
    if (bgpPlans.some(({ announce }) => announce)) protocols.push('bgp')
    return protocols
  }

  /** Returns the nodes over which a Service is balanced. The list is empty if the Service is not balanced. */
  listShares(assigned: SimulatedService): readonly NodeShare[] {
    const state = this.#state
    const service = assigned.announced
    if (!state || !service) return []

    return this.#features.flatMap(
      (feature) => feature.simulateShares?.(service, this.#getEndpoints(assigned), state) ?? [],
    )
  }

  /**
   * Returns whether the endpoints of the Service are known or irrelevant. They are known if the manifests contain one
   * of its EndpointSlices, because even a Service without endpoints has an EndpointSlice.
   */
  hasEndpointFacts({ service }: SimulatedService): boolean {
    return this.#endpoints.has(service.key) || isAnnouncedWithoutEndpoints(service)
  }

  /** Returns whether the Service has an address from a pool with an advertisement, whichever nodes that selects. */
  hasAdvertisement(assigned: SimulatedService): boolean {
    if (!this.#state || !isAnnounced(assigned)) return false

    const { l2ByPool, bgpByPool } = this.#state.model
    const pool = assigned.pool ?? ''
    return [l2ByPool, bgpByPool].some((byPool) => (byPool.get(pool) ?? []).length > 0)
  }

  /**
   * Returns why no node announces a Service, as a cluster would report it. Returns `Nodes` or `EndpointSlices` if the
   * answer depends on objects of that kind and the manifests lack them. Returns null if there is no configuration, or
   * if only the fleet controller's decision is missing.
   */
  explainNotAnnounced(assigned: SimulatedService): NotAnnouncedStatus | 'Nodes' | 'EndpointSlices' | null {
    const clusterState = this.#state
    if (!clusterState) return null

    const service = assigned.announced ?? assigned.service
    const areEndpointsKnown = this.hasEndpointFacts(assigned)

    // Without EndpointSlices, the best case is assumed: an endpoint on every node. A reason that applies even then is
    // certain. If none applies, the answer depends on the missing EndpointSlices.
    const endpoints = areEndpointsKnown
      ? this.#getEndpoints(assigned)
      : assumeEndpointsOn(clusterState.model.nodes.keys())
    const status =
      checkServiceHasAdvertisement(service, clusterState) ?? checkAnyNodeAnnounces(service, endpoints, clusterState)
    if (!status) return areEndpointsKnown ? null : 'EndpointSlices'

    // If the Service has an advertisement and endpoints, the reason must lie with the nodes. If the manifests contain
    // no Nodes, the simulated nodes are made up, so the reason cannot be trusted.
    const isServed = endpoints.some(({ canServe }) => canServe) || isAnnouncedWithoutEndpoints(service)
    if (!this.#hasNodes && this.hasAdvertisement(assigned) && isServed) return 'Nodes'

    // For `announceFailed`, a speaker's report would only add the interfaces of the speaker's own node.
    if (status.reason === 'announceFailed') return status

    // A speaker's report also says whether a node without a running speaker would announce the Service. No particular
    // speaker makes the report here, so the reporter has no node name and no interfaces.
    const reporter = { clusterState, node: '', interfaces: new Set<string>(), arpInterfaces: [] }
    return getNotAnnouncedReport(service, endpoints, reporter) ?? status
  }

  /** Returns the BGP plan of each node with a running speaker. Equivalent nodes share one plan. */
  #planBgpByNode(assigned: SimulatedService): ReadonlyMap<string, BgpPlan> {
    const plans = new Map<string, BgpPlan>()
    const clusterState = this.#state
    if (!clusterState) return plans

    const endpoints = this.#getEndpoints(assigned)
    const nodesWithEndpoints = new Set(endpoints.flatMap(({ nodeName }) => nodeName ?? []))
    const isLocal = assigned.service.externalTrafficPolicy === 'Local'
    const dependsOnSharers = hasDifferentBackends(assigned.service, clusterState)
    const planOn = (node: string) => planBgp(assigned.announced ?? assigned.service, endpoints, { clusterState, node })

    for (const group of this.#groups) {
      let groupPlan: BgpPlan | undefined
      for (const node of group) {
        // The nodes of a group are equivalent, except that they may host different endpoints. The endpoints affect a
        // node's plan if the traffic policy is Local, or if it shares the address with different backends.
        const hasOwnPlan = dependsOnSharers || (isLocal && nodesWithEndpoints.has(node))
        if (hasOwnPlan) {
          plans.set(node, planOn(node))
        } else {
          groupPlan ??= planOn(node)
          plans.set(node, groupPlan)
        }
      }
    }
    return plans
  }

  /**
   * Returns a node's routes for one Service, sorted by peer and prefix. If several Services originate a prefix, the row
   * shows the route that is merged from all of them.
   */
  #buildBgpRows(node: string, plan: BgpPlan | undefined): readonly BgpRouteRow[] {
    if (!plan?.announce) return []

    const rows = plan.routes.map(({ peer, route }) => {
      const prefix = formatCidr(route.prefix)
      const merged = this.#sharedPrefixes.has(prefix)
        ? this.#mergedRoutes.get(formatRouteKey(node, peer, prefix))
        : undefined
      return toBgpRow(node, { peer, prefix, route: merged ?? route })
    })

    if (rows.length < 2) return rows
    return rows.toSorted((a, b) => compareStrings(a.peer, b.peer) || compareStrings(a.prefix, b.prefix))
  }

  /**
   * Merges the routes for prefixes that several Services originate, and returns those prefixes. Most prefixes belong to
   * a single Service.
   */
  #mergeSharedRoutes(services: readonly SimulatedService[]): ReadonlySet<string> {
    // Planning on every node is expensive. Without aggregation, only Services with the same address share a prefix.
    const ads = [...(this.#state?.model.bgpByPool.values() ?? [])].flat()
    const hasAggregates = ads.some(
      (ad) => ad.aggregationLength < ADDRESS_BITS.ipv4 || ad.aggregationLengthV6 < ADDRESS_BITS.ipv6,
    )
    const usesByAddress = Map.groupBy(
      services.flatMap(({ ips }) => ips),
      (ip) => ip,
    )
    const candidates = services.filter(
      ({ ips }) => hasAggregates || ips.some((ip) => usesByAddress.get(ip)?.length !== 1),
    )

    const servicesByPrefix = new Map<string, SimulatedService[]>()
    for (const assigned of candidates) {
      const plans = new Set(this.#planBgpByNode(assigned).values())
      const routes = [...plans].flatMap((plan) => (plan.announce ? plan.routes : []))
      const prefixes = new Set(routes.map(({ route }) => formatCidr(route.prefix)))
      for (const prefix of prefixes) {
        const others = servicesByPrefix.get(prefix)
        if (others) others.push(assigned)
        else servicesByPrefix.set(prefix, [assigned])
      }
    }

    const sharedEntries = [...servicesByPrefix].filter(([, originators]) => originators.length > 1)
    const sharedPrefixes = new Set(sharedEntries.map(([prefix]) => prefix))
    const sharingServices = new Set(sharedEntries.flatMap(([, originators]) => originators))

    for (const assigned of sharingServices) {
      for (const [node, plan] of this.#planBgpByNode(assigned)) this.#mergeRoutes(node, plan, sharedPrefixes)
    }
    return sharedPrefixes
  }

  /** Merges a node's routes for the `shared` prefixes into `#mergedRoutes`. */
  #mergeRoutes(node: string, plan: BgpPlan, shared: ReadonlySet<string>): void {
    if (!plan.announce) return

    for (const { peer, route } of plan.routes) {
      const prefix = formatCidr(route.prefix)
      if (!shared.has(prefix)) continue

      const key = formatRouteKey(node, peer, prefix)
      const before = this.#mergedRoutes.get(key)
      this.#mergedRoutes.set(key, before ? mergeRoutes(before, route) : route)
    }
  }

  #getEndpoints({ service }: SimulatedService): readonly Endpoint[] {
    return this.#endpoints.get(service.key) ?? this.#assumedEndpoints
  }
}

function toL2Rows({ announcer }: ReturnType<typeof planL2ForAllNodes>): readonly L2AnnouncementRow[] {
  const rows = announcer ? announcer.claims.map(({ ip, interfaces }) => ({ ip, node: announcer.node, interfaces })) : []
  return rows.toSorted((a, b) => compareStrings(a.ip, b.ip))
}

function isAnnounced({ announced, service, ips }: SimulatedService): boolean {
  return announced !== null && service.type === 'LoadBalancer' && ips.length > 0
}

function groupEndpointsByService(cluster: SimulatedCluster): ReadonlyMap<string, readonly Endpoint[]> {
  const endpointsByService = new Map<string, Endpoint[]>()
  for (const object of listGivenObjects(cluster)) {
    const slice = object.kind === 'EndpointSlice' ? parseEndpointSlice(object) : null
    if (!slice) continue

    const known = endpointsByService.get(slice.service)
    if (known) known.push(...slice.endpoints)
    else endpointsByService.set(slice.service, slice.endpoints)
  }
  return endpointsByService
}

/** Returns the skip reasons of a node when there is no configuration and therefore no advertisement selects it. */
function buildUnconfiguredRows(node: string): readonly NotAnnouncedRow[] {
  return [
    { node, protocol: 'bgp', reason: 'notOwner' },
    { node, protocol: 'layer2', reason: 'noMatchingAdvertisement' },
  ]
}

/**
 * Maps a skip reason to one of MetalLB's, because the output of `simulate` is a stable interface. MetalLB reports a
 * node that is missing the interface as `notOwner`.
 */
function toMetallbReason(reason: SkipReason): SkipReason {
  return reason === 'announceFailed' ? 'notOwner' : reason
}

type SentRoute = Readonly<{ peer: string; prefix: string; route: BgpRoute }>

function toBgpRow(node: string, { peer, prefix, route }: SentRoute): BgpRouteRow {
  const { localPref, communities, largeCommunities, med, prepend } = route
  const communityTexts = communities.map((value) => `${value >>> 16}:${value & 0xffff}`)
  return { node, peer, prefix, localPref, communities: communityTexts, largeCommunities, med, prepend }
}

function formatRouteKey(node: string, peer: string, prefix: string): string {
  return `${node} ${peer} ${prefix}`
}
