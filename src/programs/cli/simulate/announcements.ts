// SPDX-License-Identifier: Apache-2.0
/** Simulates the speakers for one step of `simulate`: what each node announces for each Service, or why it does not. */

import { type Route, uniteRoutes } from '../../../bgp/route.ts'
import { compareTexts } from '../../../lib/order.ts'
import { formatCidr } from '../../../lib/prefix.ts'
import { type Endpoint, parseEndpointSlice } from '../../../model/endpoint.ts'
import { alikeNodes } from '../../../plan/alike.ts'
import { type BgpPlan, planBgp } from '../../../plan/bgp.ts'
import { surveyL2 } from '../../../plan/l2.ts'
import type { SilenceReason } from '../../../plan/silence.ts'
import type { World } from '../../../plan/world.ts'
import type { Assigned } from './assignment.ts'
import { type Cluster, objectsOf } from './cluster.ts'

export type L2Row = Readonly<{ ip: string; node: string; interfaces: readonly string[] | 'all' }>

/**
 * A BGP route as a node would send it to one peer, merged from all Services that originate its prefix on that session.
 */
export type BgpRow = Readonly<{
  node: string
  peer: string
  prefix: string
  localPref: number | null
  communities: readonly string[]
  largeCommunities: readonly string[]
  med: number | null
  prepend: readonly number[]
}>

export type SilentRow = Readonly<{ node: string; protocol: 'layer2' | 'bgp'; reason: SilenceReason }>

export type Announced = Readonly<{ l2: readonly L2Row[]; bgp: readonly BgpRow[]; silent: readonly SilentRow[] }>

const NOTHING: Announced = { l2: [], bgp: [], silent: [] }

/**
 * Input of the simulated speakers. `state` is null if there is no valid configuration, in which case nothing is
 * announced. `speakers` lists the nodes with a running speaker.
 */
type Site = Readonly<{ world: World | null; speakers: readonly string[] }>

/** Computes the Layer 2 announcements and BGP routes of all simulated speakers, using the real planner. */
export class Announcements {
  readonly #world: World | null
  readonly #speakers: readonly string[]
  readonly #groups: readonly (readonly string[])[]
  readonly #endpoints: ReadonlyMap<string, readonly Endpoint[]>
  /** Merged routes for prefixes that several Services originate, keyed by `node peer prefix`. */
  readonly #united = new Map<string, Route>()
  readonly #shared: ReadonlySet<string>

  /**
   * Creates the simulator. `services` must contain all Services, because several of them may originate the same prefix.
   */
  constructor(cluster: Cluster, { world, speakers }: Site, services: readonly Assigned[]) {
    this.#speakers = speakers.toSorted()
    this.#groups = world ? alikeNodes(world) : []
    this.#endpoints = endpointsOf(cluster)
    this.#world = world
    this.#shared = this.#unite(services.filter(isAnnounced))
  }

  /**
   * Returns the Layer 2 announcements, BGP routes and skip reasons of all nodes for a Service. The result is empty if
   * the speakers ignore the Service or it has no address.
   */
  of(assigned: Assigned): Announced {
    if (!isAnnounced(assigned)) return NOTHING
    if (!this.#world) return { ...NOTHING, silent: this.#speakers.flatMap(withoutConfiguration) }
    const service = assigned.announced ?? assigned.service
    const survey = surveyL2(service, this.#endpointsOf(assigned), this.#world)
    const plans = this.#plans(assigned)
    const { announcer } = survey
    const silent = this.#speakers.flatMap((node): SilentRow[] => {
      const plan = plans.get(node)
      const isSilent = plan && !plan.announce
      return [
        ...(isSilent ? [{ node, protocol: 'bgp' as const, reason: plan.reason }] : []),
        ...(node === announcer?.node
          ? []
          : [{ node, protocol: 'layer2' as const, reason: wordOf(survey.reasonOf(node)) }]),
      ]
    })
    const l2 = (announcer?.claims ?? []).map(({ ip, interfaces }) => ({ ip, node: announcer?.node ?? '', interfaces }))
    const bgp = this.#speakers.flatMap((node) => this.#rowsOf(node, plans.get(node)))
    return { l2: l2.toSorted((a, b) => compareTexts(a.ip, b.ip)), bgp, silent }
  }

  /**
   * Returns true if the announcing node cannot be determined only because the manifests contain no EndpointSlices, as
   * is usual in a repository. That is the case if the Service would be announced given an endpoint on every node.
   */
  isUnknown(assigned: Assigned): boolean {
    const world = this.#world
    if (!world || this.#endpoints.size > 0 || !isAnnounced(assigned)) return false
    const service = assigned.announced ?? assigned.service
    const everywhere = this.#speakers.map((nodeName) => ({ nodeName, canServe: true, addresses: 1 }))
    if (surveyL2(service, everywhere, world).announcer) return true
    return this.#speakers.some((node) => planBgp(service, everywhere, { world, node }).announce)
  }

  /** Returns the BGP plan of each node with a running speaker. Equivalent nodes share one plan. */
  #plans(assigned: Assigned): ReadonlyMap<string, BgpPlan> {
    const plans = new Map<string, BgpPlan>()
    if (!this.#world) return plans
    const endpoints = this.#endpointsOf(assigned)
    const local = new Set(endpoints.flatMap(({ nodeName }) => nodeName ?? []))
    const isLocal = assigned.service.externalTrafficPolicy === 'Local'
    for (const group of this.#groups) {
      let common: BgpPlan | null = null
      for (const node of group) {
        const isSpecial = isLocal && local.has(node)
        const plan: BgpPlan =
          (isSpecial ? null : common) ??
          planBgp(assigned.announced ?? assigned.service, endpoints, { world: this.#world, node })
        if (!isSpecial) common = plan
        plans.set(node, plan)
      }
    }
    return plans
  }

  #rowsOf(node: string, plan: BgpPlan | undefined): readonly BgpRow[] {
    if (!plan?.announce) return []
    const rows = plan.routes.map(({ peer, route }) => {
      const prefix = formatCidr(route.prefix)
      const united = this.#shared.has(prefix) ? this.#united.get(sessionKey(node, peer, prefix)) : undefined
      return rowOf(node, { peer, prefix, route: united ?? route })
    })
    return rows.length < 2
      ? rows
      : rows.toSorted((a, b) => compareTexts(a.peer, b.peer) || compareTexts(a.prefix, b.prefix))
  }

  /**
   * Merges the routes for prefixes that several Services originate, and returns those prefixes. Most prefixes belong to
   * a single Service.
   */
  #unite(services: readonly Assigned[]): ReadonlySet<string> {
    const seen = new Map<string, Assigned[]>()
    for (const assigned of services) {
      const plans = new Set(this.#plans(assigned).values())
      const routes = [...plans].flatMap((plan) => (plan.announce ? plan.routes : []))
      for (const prefix of new Set(routes.map(({ route }) => formatCidr(route.prefix)))) {
        const others = seen.get(prefix)
        if (others) others.push(assigned)
        else seen.set(prefix, [assigned])
      }
    }
    const shared = new Set([...seen].flatMap(([prefix, users]) => (users.length > 1 ? prefix : [])))
    for (const assigned of new Set([...shared].flatMap((prefix) => seen.get(prefix) ?? [])))
      for (const [node, plan] of this.#plans(assigned)) this.#add(node, plan, shared)
    return shared
  }

  #add(node: string, plan: BgpPlan, shared: ReadonlySet<string>): void {
    if (!plan.announce) return
    for (const { peer, route } of plan.routes) {
      const prefix = formatCidr(route.prefix)
      if (!shared.has(prefix)) continue
      const key = sessionKey(node, peer, prefix)
      const before = this.#united.get(key)
      this.#united.set(key, before ? uniteRoutes(before, route) : route)
    }
  }

  #endpointsOf({ service }: Assigned): readonly Endpoint[] {
    return this.#endpoints.get(service.key) ?? []
  }
}

function isAnnounced({ announced, service, ips }: Assigned): boolean {
  return announced !== null && service.type === 'LoadBalancer' && ips.length > 0
}

function endpointsOf(cluster: Cluster): ReadonlyMap<string, readonly Endpoint[]> {
  const all = new Map<string, Endpoint[]>()
  for (const object of objectsOf(cluster)) {
    const slice = object.kind === 'EndpointSlice' ? parseEndpointSlice(object) : null
    if (!slice) continue
    const known = all.get(slice.service)
    if (known) known.push(...slice.endpoints)
    else all.set(slice.service, slice.endpoints)
  }
  return all
}

/** Returns the skip reasons of a node when there is no configuration and therefore no advertisement selects it. */
function withoutConfiguration(node: string): readonly SilentRow[] {
  return [
    { node, protocol: 'bgp', reason: 'notOwner' },
    { node, protocol: 'layer2', reason: 'noMatchingAdvertisement' },
  ]
}

/**
 * Maps a skip reason to one of MetalLB's, because the output of `simulate` is a stable interface. MetalLB reports a
 * node that is missing the interface as `notOwner`.
 */
function wordOf(reason: SilenceReason): SilenceReason {
  return reason === 'announceFailed' ? 'notOwner' : reason
}

type Sent = Readonly<{ peer: string; prefix: string; route: Route }>

function rowOf(node: string, { peer, prefix, route }: Sent): BgpRow {
  const { localPref, communities, largeCommunities, med, prepend } = route
  const words = communities.map((value) => `${value >>> 16}:${value & 0xffff}`)
  return { node, peer, prefix, localPref, communities: words, largeCommunities, med, prepend }
}

function sessionKey(node: string, peer: string, prefix: string): string {
  return `${node} ${peer} ${prefix}`
}
