// SPDX-License-Identifier: Apache-2.0
/** Keeps the retry table of the nftables agent in sync with the dead members and the endpoints of the Services. */

import { isDeepStrictEqual } from 'node:util'
import { runInBackground } from '../../../lib/background-task.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { CoalescingTaskRunner } from '../../../lib/coalescing-task-runner.ts'
import type { NftablesAgentClient } from '../../../nftables-agent/agent-client.ts'
import type { ClusterState } from '../../../plan/planner-input.ts'
import type { NftablesFeature } from '../../../speaker/nftables/feature.ts'
import type { KubeProxyDetector } from '../../../speaker/nftables/kube-proxy-detector.ts'
import type { CachedService, ServiceCache } from '../../../speaker/service-cache.ts'
import { planRetry, RETRY_PERIOD_MS, type RetryPlanInput } from '../plan.ts'
import { toRetryEntry } from './nftables-entries.ts'

export type RetryFeatureOptions = Readonly<{
  agent: Pick<NftablesAgentClient, 'setEntries'>
  services: Pick<ServiceCache, 'get' | 'keys'>
  kubeProxy: Pick<KubeProxyDetector, 'unsupportedReason' | 'watch'>
  /** `SpeakerList.deaths`, which changes in place. */
  deaths: RetryPlanInput['deaths']
  clock: Clock
  signal: AbortSignal
}>

/** Lists the ports of the Services that have Pods on a dead node. It has no state for any other Service. */
export class RetryFeature implements NftablesFeature {
  readonly #options: RetryFeatureOptions
  readonly #resync = new CoalescingTaskRunner(() => this.#writeAll())
  /** The input as of the last `onAllPlanned`, or null before the first. */
  #input: Omit<RetryPlanInput, 'nowMs'> | null = null
  /** The keys of the Services that have entries. */
  readonly #active = new Set<string>()
  #expiry: Timer | undefined

  constructor(options: RetryFeatureOptions) {
    this.#options = options
    runInBackground(
      'detecting kube-proxy',
      options.kubeProxy.watch(() => this.#resync.trigger(), options.signal),
    )
  }

  getOptionalTable(): 'retry' {
    return 'retry'
  }

  onServicePlanned({ service, endpoints }: CachedService): void {
    const { agent, kubeProxy, clock } = this.#options
    const input = kubeProxy.unsupportedReason === null ? this.#input : null
    const isActive = this.#active.delete(service.key)
    const ports = input ? planRetry(service, endpoints, { ...input, nowMs: clock.wallMs(), isActive }) : []
    if (ports.length > 0) this.#active.add(service.key)
    agent.setEntries('retry', service.key, ports.map(toRetryEntry))
  }

  onServiceDeleted(key: string): void {
    this.#active.delete(key)
    this.#options.agent.setEntries('retry', key, [])
  }

  /** Takes note of deaths only now, so that the dead node's addresses move first. */
  onAllPlanned({ model }: ClusterState): void {
    const { deaths, clock } = this.#options
    const hasChanged = !isDeepStrictEqual(deaths, this.#input?.deaths ?? new Map())
    this.#input = { model, deaths: new Map(deaths) }
    if (!hasChanged) return
    this.#resync.trigger()
    // The kernel removes its elements on time. This frees the entries of the speaker and the agent.
    this.#expiry?.cancel()
    this.#expiry = clock.after(RETRY_PERIOD_MS, () => this.#resync.trigger())
  }

  pollStatus(): ReturnType<NftablesFeature['pollStatus']> {
    return { findings: [] }
  }

  close(): void {
    this.#expiry?.cancel()
    this.#resync.close()
  }

  *#writeAll(): Generator<void> {
    const { services } = this.#options
    for (const key of services.keys()) {
      const cached = services.get(key)
      if (cached) this.onServicePlanned(cached)
      yield
    }
  }
}
