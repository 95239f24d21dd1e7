// SPDX-License-Identifier: Apache-2.0
/** Keeps the table `deadPods` of the nftables agent in sync with the outages of the other nodes. */

import { Listeners } from '../../../lib/listeners.ts'
import type { MetricRegistry } from '../../../lib/metric-registry.ts'
import type { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import type { PlanContext } from '../../../plan/planner-input.ts'
import type { NftablesFeature } from '../../../speaker/nftables/feature.ts'
import type { KubeProxyDetector } from '../../../speaker/nftables/kube-proxy-detector.ts'
import type { CachedService } from '../../../speaker/service-cache.ts'
import { type AffectedPods, findAffectedPods, planDeadPods } from '../dead-pods.ts'
import { listDeadPodEntries } from './nftables-entries.ts'
import { NodeOutageTracker, type NodeOutageTrackerOptions } from './node-outages.ts'

export type DeadPodsFeatureOptions = Pick<NodeOutageTrackerOptions, 'nodeProber' | 'clock' | 'log'> &
  Readonly<{
    agent: Pick<NftablesAgentClient, 'setEntries' | 'resetStaleConnections' | 'deadPodResets'>
    /** This feature need not watch the detector, because `RetryFeature` replans all Services when it changes. */
    kubeProxy: Pick<KubeProxyDetector, 'unsupportedReason'>
    membership: Pick<NodeOutageTrackerOptions, 'speakerList'> | null
  }>

/** Lists the Pods that may have died with their node, so that the agent can end their open flows. */
export class DeadPodsFeature implements NftablesFeature {
  readonly #options: DeadPodsFeatureOptions
  /** Null without the memberlist. */
  readonly #outages: NodeOutageTracker | null
  /** By the key of their Service. A Service without any is left out. */
  readonly #affectedPods = new Map<string, AffectedPods>()
  readonly #replanListeners = new Listeners()

  constructor(options: DeadPodsFeatureOptions) {
    const { membership, agent } = options
    this.#options = options
    this.#outages =
      membership &&
      new NodeOutageTracker({
        ...options,
        speakerList: membership.speakerList,
        onChange: () => this.#replanListeners.emit(),
        onSweepDue: () => agent.resetStaleConnections(),
      })
  }

  getOptionalTable(): 'deadPods' {
    return 'deadPods'
  }

  onReplanNeeded(listener: () => void): void {
    this.#replanListeners.add(listener)
  }

  onServicePlanned(cached: CachedService, _plans: unknown, { clusterState }: Pick<PlanContext, 'clusterState'>): void {
    const { agent, kubeProxy } = this.#options
    const { key } = cached.service
    const phases = this.#outages?.phases
    const earlier = this.#affectedPods.get(key)
    if (!phases || (phases.size === 0 && !earlier)) return

    const affected = findAffectedPods(cached, phases, earlier)
    if (affected.size > 0) this.#affectedPods.set(key, affected)
    else this.#affectedPods.delete(key)

    const pods = kubeProxy.unsupportedReason === null ? planDeadPods(cached, clusterState.model, phases, affected) : []
    agent.setEntries('deadPods', key, pods.flatMap(listDeadPodEntries))
  }

  onServiceDeleted(key: string): void {
    this.#affectedPods.delete(key)
    this.#options.agent.setEntries('deadPods', key, [])
  }

  registerMetrics(metrics: MetricRegistry): void {
    registerDeadPodMetrics(metrics, () => this.#options.agent.deadPodResets)
  }

  pollStatus(): ReturnType<NftablesFeature['pollStatus']> {
    return { findings: [] }
  }

  close(): void {
    this.#outages?.close()
  }
}

/** Registers `metallb_dead_pod_resets_total`. `read` returns the count that the nftables agent last reported. */
export function registerDeadPodMetrics(metrics: MetricRegistry, read: () => number): void {
  metrics
    .counter('metallb_dead_pod_resets_total', 'TCP resets that this node sent to the clients of dead Pods.', [])
    .setCollector(() => [[{}, read()]])
}
