// SPDX-License-Identifier: Apache-2.0
/** Keeps the ping table of the nftables agent in sync with the speaker's plans. */

import { isDeepStrictEqual } from 'node:util'
import { createFinding } from '../../../findings/finding.ts'
import type { Log } from '../../../lib/log.ts'
import type { MetricRegistry } from '../../../lib/metric-registry.ts'
import { findUnsupportedDataPlane } from '../../../net/data-plane.ts'
import { formatIp, IP_FAMILY_NAMES, type Ip, type IpFamily } from '../../../net/ip.ts'
import type { LinkMonitor } from '../../../net/links.ts'
import type { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import type { PingCounters } from '../../../nftables-agent/agent-protocol.ts'
import { MAX_ENTRIES_PER_NAMESPACE } from '../../../nftables-agent/entry-table.ts'
import type { ClusterState, PlanContext } from '../../../plan/planner-input.ts'
import type { NftablesFeature } from '../../../speaker/nftables/feature.ts'
import type { ServicePlans } from '../../../speaker/planner.ts'
import type { CachedService } from '../../../speaker/service-cache.ts'
import { planPing } from '../plan.ts'
import { PingSourceIndex } from '../sources.ts'
import { listPingEntries } from './nftables-entries.ts'
import { choosePingTarget } from './ping-target.ts'

export type PingFeatureOptions = Readonly<{
  node: string
  agent: Pick<NftablesAgentClient, 'setEntries' | 'listOverQuota' | 'pingCounters'>
  links: Pick<LinkMonitor, 'list' | 'onChange'>
  log: Pick<Log, 'warn'>
}>

/** The properties of this node on which all entries depend. A family without a target does not answer. */
type NodeState = Readonly<{ unsupportedDataPlane: string | null; targets: Readonly<Record<IpFamily, Ip | null>> }>

/**
 * kube-proxy in IPVS mode assigns the Service addresses to this interface. An echo request is translated before IPVS
 * sees it, so ping also works in that mode. However, no address of this interface can be the target.
 */
const IPVS_INTERFACE = 'kube-ipvs0'

/** Makes this node answer ping for announced addresses, and reports where it cannot. */
export class PingFeature implements NftablesFeature {
  readonly #options: PingFeatureOptions
  readonly #index = new PingSourceIndex()
  /** One address of each Service that has an address in a family without a target. */
  readonly #withoutTarget = new Map<string, Ip>()
  #nodeAddresses: readonly Ip[] | undefined
  #state: NodeState = { unsupportedDataPlane: null, targets: { ipv4: null, ipv6: null } }
  #logged: readonly string[] = []
  #isClosed = false

  constructor(options: PingFeatureOptions) {
    this.#options = options
    this.#refreshNodeState()
    options.links.onChange(() => {
      this.#refreshNodeState()
      this.#logProblems()
    })
  }

  onServicePlanned(
    { service, endpoints }: CachedService,
    plans: ServicePlans,
    { clusterState }: Omit<PlanContext, 'node'>,
  ): void {
    this.#updateNodeAddresses(clusterState)

    const addresses = planPing(service, endpoints, { ...plans, clusterState })
    const affected = this.#index.set(service.key, addresses)
    this.#write(affected)
  }

  onServiceDeleted(key: string): void {
    const affected = this.#index.set(key, [])
    this.#write(affected)
  }

  onAllPlanned(): void {
    this.#logProblems()
  }

  pollStatus(): ReturnType<NftablesFeature['pollStatus']> {
    const problems = this.#listProblems()
    const findings = problems.length > 0 ? [createFinding('pingDisabled', problems.join(' '))] : []
    return { findings, fields: { pingEnabled: true } }
  }

  registerMetrics(metrics: MetricRegistry): void {
    registerPingMetrics(metrics, () => this.#options.agent.pingCounters)
  }

  close(): void {
    this.#isClosed = true
  }

  #updateNodeAddresses({ model }: ClusterState): void {
    const addresses = model.nodes.get(this.#options.node)?.addresses
    if (addresses === this.#nodeAddresses) return

    this.#nodeAddresses = addresses
    this.#refreshNodeState()
  }

  /**
   * Rewrites all entries if the ping targets have changed. Every Pod start changes the links, but a target is kept for
   * as long as it is valid.
   */
  #refreshNodeState(): void {
    const links = this.#options.links.list().filter(({ name }) => name !== IPVS_INTERFACE)
    const unsupportedDataPlane = findUnsupportedDataPlane(links)

    const choose = (family: IpFamily) => {
      const preferred = [...(this.#nodeAddresses ?? []), this.#state.targets[family]].filter((ip) => ip !== null)
      return unsupportedDataPlane === null ? choosePingTarget(family, links, preferred) : null
    }

    const state = { unsupportedDataPlane, targets: { ipv4: choose('ipv4'), ipv6: choose('ipv6') } }
    if (isDeepStrictEqual(state, this.#state)) return

    this.#state = state
    this.#write(this.#index.keys())
  }

  /** Passes the Services' entries to the agent. An address whose family has no target is recorded instead. */
  #write(services: Iterable<string>): void {
    if (this.#isClosed) return

    for (const service of services) {
      this.#withoutTarget.delete(service)
      const entries = this.#index.resolve(service).flatMap(({ ip, sources }) => {
        const target = this.#state.targets[ip.family]
        if (target) return listPingEntries(ip, target, sources)

        this.#withoutTarget.set(service, ip)
        return []
      })
      this.#options.agent.setEntries('ping', service, entries)
    }
  }

  #listProblems(): readonly string[] {
    const { unsupportedDataPlane } = this.#state
    if (unsupportedDataPlane !== null) {
      return [
        `This node answers no ping for Service addresses, because ${unsupportedDataPlane}. Set the Helm value speaker.ping=false.`,
      ]
    }

    const problems: string[] = []
    const [ip] = this.#withoutTarget.values()
    if (ip) {
      const family = IP_FAMILY_NAMES[ip.family]
      problems.push(
        `This node answers no ping for ${family} addresses such as ${formatIp(ip)}. It has no ${family} address of its own, apart from link-local and loopback ones. Assign one to any interface.`,
      )
    }

    const [service] = this.#options.agent.listOverQuota('ping')
    if (service !== undefined) {
      problems.push(
        `Service ${service} answers no ping. Its namespace needs more than ${MAX_ENTRIES_PER_NAMESPACE} nftables entries for addresses and source ranges. Use fewer loadBalancerSourceRanges there, and then change those of this Service.`,
      )
    }

    return problems
  }

  /** Logs each new problem, because a speaker that runs from a directory of manifests writes no status. */
  #logProblems(): void {
    const problems = this.#listProblems()
    for (const problem of problems) {
      if (!this.#logged.includes(problem)) this.#options.log.warn(problem)
    }
    this.#logged = problems
  }
}

/** Registers `metallb_ping_requests_total`. `read` returns the counters that the nftables agent has last reported. */
export function registerPingMetrics(metrics: MetricRegistry, read: () => PingCounters): void {
  metrics
    .counter('metallb_ping_requests_total', 'Echo requests for Service addresses, by result.', ['result'])
    .setCollector(() => Object.entries(read()).map(([result, count]) => [{ result }, count]))
}
