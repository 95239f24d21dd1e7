// SPDX-License-Identifier: Apache-2.0
/** Chooses the ports whose traffic is counted, and connects their totals to the nftables agent. */

import { createFinding, type Finding } from '../../../findings/finding.ts'
import type { Clock } from '../../../lib/clock.ts'
import { Listeners } from '../../../lib/listeners.ts'
import type { Log } from '../../../lib/log.ts'
import type { MetricRegistry } from '../../../lib/metric-registry.ts'
import type { ConfigModel } from '../../../model/config/config-model.ts'
import { MAX_TRAFFIC_METRICS_PORTS, type SpeakerCachedService } from '../../../model/service/service.ts'
import { findUnsupportedDataPlane } from '../../../net/data-plane.ts'
import type { LinkMonitor } from '../../../net/links.ts'
import type { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import { MAX_ENTRIES_PER_NAMESPACE } from '../../../nftables-agent/entry-table.ts'
import { encodeTrafficKey, type TrafficKey, toTrafficEntry } from '../../../nftables-agent/traffic-protocol.ts'
import { resolveAssignedAddresses } from '../../../plan/eligibility.ts'
import type { PlanContext } from '../../../plan/planner-input.ts'
import { type NftablesFeature } from '../../../speaker/nftables/feature.ts'
import type { ServicePlans } from '../../../speaker/planner.ts'
import type { CachedService } from '../../../speaker/service-cache.ts'
import { CounterPoller } from './counter-poller.ts'
import { registerTrafficMetrics } from './metrics.ts'
import { TrafficTotals } from './traffic-totals.ts'

export type TrafficFeatureOptions = Readonly<{
  agent: Pick<NftablesAgentClient, 'setEntries' | 'listOverQuota' | 'readTraffic'>
  links: Pick<LinkMonitor, 'list'> & Readonly<{ onChange(listener: () => void): void }>
  clock: Clock
  log: Pick<Log, 'warn' | 'debug'>
}>

/**
 * Counts the traffic of Services. Every node counts every Service, because kube-proxy translates the connections of Pods
 * and local processes on their own node.
 */
export class TrafficFeature implements NftablesFeature {
  readonly #options: TrafficFeatureOptions
  readonly #totals: TrafficTotals
  readonly #poller: CounterPoller
  readonly #replanListeners = new Listeners()
  /** The keys of the Services that have more than MAX_TRAFFIC_METRICS_PORTS. */
  readonly #withTooManyPorts = new Set<string>()
  #disabledReason: string | null = null

  constructor(options: TrafficFeatureOptions) {
    const { agent, links, clock } = options
    this.#options = options
    this.#poller = new CounterPoller(clock, () => this.#readCounters())

    this.#totals = new TrafficTotals({
      setEntries: (owner, keys) => agent.setEntries('traffic', owner, keys.map(toTrafficEntry)),
      onPortMoved: () => this.#poller.request(),
    })

    this.#checkDataPlane()
    links.onChange(() => this.#checkDataPlane())
  }

  onServicePlanned({ service }: CachedService, _: ServicePlans, { clusterState }: Omit<PlanContext, 'node'>): void {
    this.setService(service, clusterState.model)
  }

  /** Updates the ports that are counted for a Service. */
  setService(service: SpeakerCachedService, model: ConfigModel): void {
    const { key, ports } = service
    const keys = this.#disabledReason ? [] : listTrafficKeys(service, model)
    this.#totals.setPorts(key, keys)

    if (keys.length === 0 || ports.length <= MAX_TRAFFIC_METRICS_PORTS) {
      this.#withTooManyPorts.delete(key)
    } else if (!this.#withTooManyPorts.has(key)) {
      this.#withTooManyPorts.add(key)
      this.#options.log.warn(explainTooManyPorts(key))
    }
  }

  onServiceDeleted(key: string): void {
    this.#totals.deleteService(key)
    this.#withTooManyPorts.delete(key)
  }

  onReplanNeeded(listener: () => void): void {
    this.#replanListeners.add(listener)
  }

  onAgentChange(): void {
    this.#poller.request()
  }

  pollStatus(): ReturnType<NftablesFeature['pollStatus']> {
    if (this.#disabledReason) return { findings: [createFinding('trafficMetricsDisabled', this.#disabledReason)] }
    return { findings: listIncompleteFindings(this.#withTooManyPorts, this.#options.agent.listOverQuota('traffic')) }
  }

  registerMetrics(metrics: MetricRegistry): void {
    registerTrafficMetrics(metrics, () => (this.#poller.isCurrent ? this.#totals.list() : null))
  }

  close(): void {
    this.#poller.close()
  }

  /** Adds the kernel's counters to the totals. Resolves to whether the totals are current. */
  async #readCounters(): Promise<boolean> {
    const { agent, log } = this.#options
    const finishRead = this.#totals.beginRead()
    const reading = await agent.readTraffic()

    if (reading.ok) await finishRead(reading)
    else log.debug?.('cannot read the traffic counters', { error: reading.reason })
    return reading.ok && this.#disabledReason === null
  }

  #checkDataPlane(): void {
    const { links, log } = this.#options
    const dataPlane = findUnsupportedDataPlane(links.list())
    const reason = dataPlane && explainUnsupportedDataPlane(dataPlane)
    if (reason === this.#disabledReason) return

    this.#disabledReason = reason
    if (reason) log.warn(reason)
    this.#replanListeners.emit()
    this.#poller.request()
  }
}

function listTrafficKeys(service: SpeakerCachedService, model: ConfigModel): readonly TrafficKey[] {
  const assigned = resolveAssignedAddresses(service, model)
  if (!assigned.ok) return []

  const ports = service.ports.slice(0, MAX_TRAFFIC_METRICS_PORTS)
  const ips = [...assigned.ips.values()]
  return [...new Set(ips.flatMap((ip) => ports.map(({ protocol, port }) => encodeTrafficKey(ip, protocol, port))))]
}

function explainUnsupportedDataPlane(dataPlane: string): string {
  return `Traffic metrics are off, because ${dataPlane}. They need kube-proxy in nftables or iptables mode. Use the metrics of your data plane, and set the Helm value speaker.trafficMetrics=false.`
}

function explainTooManyPorts(service: string): string {
  return `The traffic metrics of ${service} cover only its first ${MAX_TRAFFIC_METRICS_PORTS} ports. Move the others to Services that share its address.`
}

/**
 * Returns at most one finding, which names one affected Service and counts the others. A Service that is not counted at
 * all is named in preference to one with too many ports. `overQuota` has the owners of entries that the agent left out.
 */
function listIncompleteFindings(withTooManyPorts: ReadonlySet<string>, overQuota: ReadonlySet<string>): Finding[] {
  // An owner whose name contains a space is not a Service. It holds the released ports of a Service.
  const uncounted = [...overQuota].filter((owner) => !owner.includes(' '))
  const hasUncounted = uncounted.length > 0
  const [service] = hasUncounted ? uncounted : withTooManyPorts
  if (service === undefined) return []

  const example = hasUncounted
    ? `The traffic of ${service} is not counted. Its namespace has more than ${MAX_ENTRIES_PER_NAMESPACE} ports over all addresses. Delete Services that have many ports, and then change the ports of this one.`
    : explainTooManyPorts(service)

  const count = withTooManyPorts.union(new Set(uncounted)).size
  const message = count > 1 ? `${example} In total, ${count} Services are affected.` : example
  return [createFinding('trafficMetricsIncomplete', message)]
}
