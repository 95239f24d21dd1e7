// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps the entries of the nftables agent's return path table in sync with the pools, the Services and the gateways.
 */

import { isDeepStrictEqual } from 'node:util'
import { createFinding, type Finding } from '../../../findings/finding.ts'
import type { AddressClaim } from '../../../l2/claimed-address-table.ts'
import type { L2Responder } from '../../../l2/responder.ts'
import type { Timer } from '../../../lib/clock.ts'
import { Listeners } from '../../../lib/listeners.ts'
import type { MetricRegistry } from '../../../lib/metric-registry.ts'
import type { ConfigModel } from '../../../model/config/config-model.ts'
import { findUnsupportedDataPlane } from '../../../net/data-plane.ts'
import { formatIp, type Ip, parseIp } from '../../../net/ip.ts'
import type { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import type { TableEntry } from '../../../nftables-agent/agent-protocol.ts'
import { findServiceAdvertisements, resolveAssignedAddresses } from '../../../plan/eligibility.ts'
import type { ClusterState, PlanContext } from '../../../plan/planner-input.ts'
import type { NftablesFeature } from '../../../speaker/nftables/feature.ts'
import type { GatewayStatus } from '../../../speaker/node-checks/checks.ts'
import type { ServicePlans } from '../../../speaker/planner.ts'
import type { CachedService } from '../../../speaker/service-cache.ts'
import type { GatewayResults } from '../../../speaker/standing/last-resort-tracker.ts'
import { listPoolGateways, type PoolGateway } from '../plan.ts'
import { MAX_REPORTED_GATEWAYS } from '../status.ts'
import { Gateway, type GatewayOptions } from './gateway.ts'
import { type GatewayObservation, getProbeIntervalMs } from './gateway-monitor.ts'
import {
  type GatewayRoute,
  listAddressEntries,
  listGatewayEntries,
  MAX_GATEWAYS_PER_FAMILY,
} from './nftables-entries.ts'
import { buildGatewayStatus, findGatewayProblem, type GatewaySnapshot, listGatewayFindings } from './status.ts'

export type ReturnPathOptions = Omit<GatewayOptions, 'countSpeakers' | 'onChange'> &
  Readonly<{
    agent: Pick<NftablesAgentClient, 'setEntries' | 'listOverQuota'>
    responder: Pick<L2Responder, 'sendAs' | 'listClaims' | 'onClaimChange'>
    /** The memberlist, whose election uses the results of the probes. */
    membership?: Readonly<{ lastResort: Readonly<{ setGateways(results: GatewayResults): void }> }> | null
  }>

/** Interval for polling rp_filter and the default route, because no event reports their changes. */
const REFRESH_INTERVAL_MS = 5000
/** The key of a logged problem that concerns all gateways. */
const ALL_GATEWAYS = ''

export class ReturnPath implements NftablesFeature {
  readonly #options: ReturnPathOptions
  /** The gateways that are in use, by address. */
  readonly #gateways = new Map<string, Gateway>()
  /** All gateways of the pools, by address. */
  #configured: ReadonlyMap<string, PoolGateway> = new Map()
  #model: ConfigModel | null = null
  #speakerCount = 1
  #unsupportedDataPlane: string | null = null
  /** The messages that have been logged about the current state, by gateway address or under `ALL_GATEWAYS`. */
  #logged: ReadonlyMap<string, string> = new Map()
  readonly #replanListeners = new Listeners()
  readonly #firstResults = Promise.withResolvers<void>()
  #timer: Timer | undefined
  #isClosed = false

  constructor(options: ReturnPathOptions) {
    this.#options = options
    options.links.onChange(() => this.#refresh())
    options.responder.onClaimChange(({ ip, after }) => this.#recordClaim(ip, after))
  }

  onServicePlanned({ service }: CachedService, _: ServicePlans, { clusterState }: Omit<PlanContext, 'node'>): void {
    this.#setCluster(clusterState)
    this.#options.agent.setEntries('returnPath', service.key, this.#listServiceEntries(service, clusterState))
  }

  onServiceDeleted(key: string): void {
    this.#options.agent.setEntries('returnPath', key, [])
  }

  onAllPlanned(cluster: ClusterState): void {
    this.#setCluster(cluster)
  }

  onAgentChange(): void {
    this.#refresh()
  }

  onReplanNeeded(listener: () => void): void {
    this.#replanListeners.add(listener)
  }

  /** Resolves when the first probes have a result, so that a restart does not turn a working redirection off. */
  waitUntilReady(): Promise<void> {
    return this.#firstResults.promise
  }

  /** Returns the route for the replies from a Service address, or null if they follow the routing table. */
  findRoute(ip: Ip): GatewayRoute | null {
    return this.#findGateway(ip)?.route ?? null
  }

  /** Returns `status.returnPath.gateways` of the speaker's ConfigurationState. */
  listGateways(): readonly GatewayStatus[] {
    return this.#readGateways().slice(0, MAX_REPORTED_GATEWAYS).map(buildGatewayStatus)
  }

  pollStatus(): ReturnType<NftablesFeature['pollStatus']> {
    return { findings: this.listFindings(), fields: { returnPath: { gateways: this.listGateways() } } }
  }

  /**
   * Returns the problems of the gateways. If the return path is disabled as a whole, that finding replaces the
   * `returnPathDisabled` findings of single gateways.
   */
  listFindings(): readonly Finding[] {
    const findings = listGatewayFindings(this.#readGateways())
    const reason = this.#explainDisabled()
    if (reason === null) return findings

    return [
      createFinding('returnPathDisabled', reason),
      ...findings.filter(({ code }) => code !== 'returnPathDisabled'),
    ]
  }

  registerMetrics(metrics: MetricRegistry): void {
    registerReturnPathMetrics(metrics, () => this.#readGateways().map(buildGatewayStatus))
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    for (const gateway of this.#gateways.values()) gateway.close()
    this.#firstResults.resolve()
  }

  #listServiceEntries(service: CachedService['service'], clusterState: ClusterState): TableEntry[] {
    if (this.#gateways.size === 0) return []
    const assigned = resolveAssignedAddresses(service, clusterState.model)
    if (!assigned.ok) return []

    const ads = findServiceAdvertisements(service, assigned.pool.name, clusterState)
    const isBgpOnly = ads.l2.length === 0 && ads.bgp.length > 0
    return [...assigned.ips.values()].flatMap((ip) => {
      const route = this.findRoute(ip)
      return route ? listAddressEntries(ip, route, { isBgpOnly }) : []
    })
  }

  #explainDisabled(): string | null {
    if (this.#unsupportedDataPlane !== null && this.#configured.size > 0) {
      return `The field spec.gateways has no effect, because ${this.#unsupportedDataPlane}. Route the replies on the nodes instead.`
    }

    const [service] = this.#options.agent.listOverQuota('returnPath')
    if (service === undefined) return null
    return `The replies of ${service} do not go to the gateway, because its namespace has too many addresses. Delete Services there, and then edit this one so that it is tried again.`
  }

  #findGateway(ip: Ip): Gateway | undefined {
    const gateway = this.#model?.poolIndex.find(ip)?.gateways[ip.family]
    return gateway && this.#gateways.get(formatIp(gateway))
  }

  /**
   * Records that this node announces `address` on Layer 2, or with a null `claim` that it has stopped. An announced
   * address can be the sender of the probes for its pool's gateway, so a probe may have become possible.
   */
  #recordClaim(address: string, claim: AddressClaim | null): void {
    if (this.#gateways.size === 0) return
    const ip = parseIp(address)
    const gateway = ip && this.#findGateway(ip)
    if (!gateway) return

    if (claim) {
      gateway.claims.set(address, claim)
      gateway.probeSoon()
    } else {
      gateway.claims.delete(address)
    }
  }

  #setCluster({ model, speakers }: ClusterState): void {
    this.#speakerCount = speakers.size
    if (model === this.#model) return

    this.#model = model
    this.#configured = listPoolGateways(model.pools)
    this.#refresh({ isReconfigured: true })
  }

  /** Updates the gateways, reports their state, and requests a new plan if the Services need other entries. */
  #refresh({ isReconfigured } = { isReconfigured: false }): void {
    const { links, responder, clock } = this.#options
    if (!this.#model || this.#isClosed) return

    const entriesBefore = this.#describeAddressEntries()
    this.#unsupportedDataPlane = findUnsupportedDataPlane(links.list())
    const hasNewGateway = this.#updateGateways(this.#model)

    // An announced address may now belong to another gateway, so all of them are assigned to their gateways again.
    if (this.#gateways.size > 0 && (isReconfigured || hasNewGateway)) {
      for (const { claims } of this.#gateways.values()) claims.clear()
      for (const claim of responder.listClaims()) this.#recordClaim(claim.ip, claim)
    }

    this.#logChanges()
    this.#reportResults()

    this.#timer?.cancel()
    if (this.#gateways.size > 0) this.#timer = clock.after(REFRESH_INTERVAL_MS, () => this.#refresh())

    // A change of the configuration replans all Services anyway.
    if (!isReconfigured && !isDeepStrictEqual(entriesBefore, this.#describeAddressEntries())) {
      this.#replanListeners.emit()
    }

    if (!this.#gateways.values().some(({ isPending }) => isPending)) this.#firstResults.resolve()
  }

  /** Adds, updates and removes gateways, and sets their entries. Returns whether one was added. */
  #updateGateways(model: ConfigModel): boolean {
    const wanted = this.#unsupportedDataPlane === null ? this.#configured : new Map<string, PoolGateway>()
    for (const [address, gateway] of this.#gateways) {
      if (wanted.has(address)) continue
      gateway.close()
      this.#gateways.delete(address)
      this.#setGatewayEntries(gateway, [])
    }

    const keptCount = this.#gateways.size
    for (const [address, config] of wanted) {
      const gateway = this.#gateways.get(address) ?? this.#createGateway(config)
      if (!gateway) continue
      this.#gateways.set(address, gateway)
      gateway.update(config, model)
      this.#setGatewayEntries(gateway, gateway.route ? listGatewayEntries(gateway.route) : [])
    }

    return this.#gateways.size > keptCount
  }

  /**
   * Creates a gateway in the lowest free slot of its IP family, or returns null if all slots are taken. The slot is the
   * number that identifies the gateway in the packet mark.
   */
  #createGateway(config: PoolGateway): Gateway | null {
    const sameFamily = this.#gateways.values().filter(({ ip }) => ip.family === config.ip.family)
    const used = new Set(sameFamily.map(({ slot }) => slot))
    const allSlots = Array.from({ length: MAX_GATEWAYS_PER_FAMILY }, (_, index) => index + 1)
    const slot = allSlots.find((candidate) => !used.has(candidate))
    if (slot === undefined) return null

    const hooks = { countSpeakers: () => this.#speakerCount, onChange: () => this.#refresh() }
    return new Gateway(config, slot, { ...this.#options, ...hooks })
  }

  #setGatewayEntries({ ip, slot }: Gateway, entries: readonly TableEntry[]): void {
    this.#options.agent.setEntries('returnPath', `gateway-${ip.family}-${slot}`, entries)
  }

  /**
   * Returns a value that changes when the Services need other entries, or connection forwarding needs other interfaces.
   */
  #describeAddressEntries(): unknown {
    return [...this.#gateways.values()].map(
      ({ ip, route }) => route && [route.interfaceName, listAddressEntries(ip, route)],
    )
  }

  #readGateways(): readonly GatewaySnapshot[] {
    if (this.#unsupportedDataPlane !== null) return []
    return [...this.#configured].map(([address, { pools }]) => {
      const ignored = { links: [], isOnLink: false, isAnnouncing: false, observation: null, route: null }
      return this.#gateways.get(address)?.read() ?? { address, pools: pools.map(({ name }) => name), ...ignored }
    })
  }

  /**
   * Passes the results for the on-link gateways to the election. Any other gateway can be probed only by the node that
   * announces an address, so that node's result cannot be compared with the results of other nodes.
   */
  #reportResults(): void {
    const onLink = this.#readGateways().filter(({ isOnLink }) => isOnLink)
    const select = (state: GatewayObservation['state']) =>
      new Set(onLink.flatMap(({ address, observation }) => (observation?.state === state ? address : [])))
    const intervalMs = getProbeIntervalMs(this.#speakerCount)

    this.#options.membership?.lastResort.setGateways({
      answering: select('answering'),
      silent: select('silent'),
      intervalMs,
    })
  }

  /** Logs the state of the feature and of each gateway, if its message differs from the one that was logged last. */
  #logChanges(): void {
    const { log } = this.#options
    const disabled = this.#explainDisabled()
    const messages = new Map<string, string>()
    if (disabled !== null) {
      messages.set(ALL_GATEWAYS, disabled)
      if (disabled !== this.#logged.get(ALL_GATEWAYS)) log.warn(disabled, { code: 'returnPathDisabled' })
    }

    for (const gateway of this.#readGateways()) {
      const problem = findGatewayProblem(gateway)
      const previousMessage = this.#logged.get(gateway.address) ?? ''
      // A gateway that has no problem but does not answer right now, such as one that is pending, keeps its last
      // message.
      const message = problem?.message ?? describeWorkingGateway(gateway) ?? previousMessage
      messages.set(gateway.address, message)
      if (message === previousMessage) continue

      if (!problem) log.info(message, { event: 'gatewayReachable' })
      else if (problem.severity === 'note') log.info(message, { code: problem.code })
      else log.warn(message, { code: problem.code })
    }

    this.#logged = messages
  }
}

/** Registers the metrics of the return path, which read the state of the gateways on each scrape. */
export function registerReturnPathMetrics(metrics: MetricRegistry, list: () => readonly GatewayStatus[]): void {
  const help = 'Whether the gateway of a pool answers ARP or NDP. Absent while this node does not probe it.'
  metrics.gauge('metallb_gateway_up', help, ['gateway']).setCollector(() =>
    list()
      .filter(({ state }) => state === 'Reachable' || state === 'Unreachable')
      .map(({ address, state }) => [{ gateway: address }, Number(state === 'Reachable')] as const),
  )
}

function describeWorkingGateway({ address, observation, route }: GatewaySnapshot): string | null {
  if (observation?.state !== 'answering' || !observation.location) return null

  const { link, mac } = observation.location
  const methods = { duplicate: 'nftables dup', policyRouting: 'policy routing' }
  // The message says "selected", because only the agent can report whether the rules are in effect.
  return `gateway ${address} answers on ${link} from ${mac}; selected ${route ? methods[route.method] : 'the default route'} for replies`
}
