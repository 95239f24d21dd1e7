// SPDX-License-Identifier: Apache-2.0
/** Publishes the serving clusters of each GlobalService to the HAProxy Pods. */
import { isDeepStrictEqual } from 'node:util'
import type { Clock } from '../../../../lib/clock.ts'
import type { Log } from '../../../../lib/log.ts'
import type { GlobalServiceProblem } from '../../policy/global-service-problems.ts'
import { buildHaproxyCommands, type HaproxyBackend, type HaproxyBackendTargets } from '../../policy/haproxy-backend.ts'
import type { DnsOrHaproxyControlClient } from './dns-haproxy-control-client.ts'
import { type DnsOrHaproxyPodSource, DnsOrHaproxySyncerManager } from './dns-haproxy-pod-syncers.ts'
import { HaproxySyncer } from './haproxy-syncer.ts'
import type { TrafficTargetPublisher } from './traffic-target-publisher.ts'

type HaproxyPublisherOptions = Readonly<{
  servers: DnsOrHaproxyPodSource
  clock: Clock
  log: Log
  /** Called when HAProxy's runtime API starts or stops failing. */
  onChange(): void
}>

const NO_TARGETS: HaproxyBackendTargets = { members: [], targets: [] }

/** Keeps the backends of all HAProxy Pods pointed at the serving clusters. */
export class HaproxyPublisher implements TrafficTargetPublisher {
  readonly #options: HaproxyPublisherOptions
  /** Desired targets, keyed by the `namespace/name` of the GlobalService. */
  readonly #desired = new Map<string, HaproxyBackendTargets>()
  /** Backends as last read from HAProxy, or null before the first read. */
  #backends: readonly HaproxyBackend[] | null = null
  readonly #syncers: DnsOrHaproxySyncerManager<HaproxySyncer>
  /** Names of the backends whose GlobalService does not exist. */
  #orphanedBackends: ReadonlySet<string> = new Set()

  constructor(options: HaproxyPublisherOptions) {
    this.#options = options
    const buildCommands = (backends: readonly HaproxyBackend[]) => this.#buildCommands(backends)
    const createSyncer = (port: DnsOrHaproxyControlClient) => new HaproxySyncer({ ...options, port, buildCommands })
    this.#syncers = new DnsOrHaproxySyncerManager({ ...options, createSyncer, onChange: () => this.#reportSyncState() })
  }

  /**
   * Sets the desired targets of a GlobalService. HAProxy keeps its current servers if the GlobalService is deleted:
   * only removing the port from its configuration ends the service.
   */
  publish(key: string, evaluation: HaproxyBackendTargets | null): void {
    const desired = evaluation && { members: evaluation.members, targets: evaluation.targets }
    if (isDeepStrictEqual(this.#desired.get(key) ?? null, desired)) return

    if (desired) this.#desired.set(key, desired)
    else this.#desired.delete(key)
    for (const haproxy of this.#syncers.all) haproxy.wake()
  }

  getProblem(key: string): GlobalServiceProblem | null {
    // Until the backends have been read, any GlobalService may be behind the balancer.
    const isBalanced = this.#backends?.some(({ service }) => service === key) ?? true
    return isBalanced ? this.#getSyncProblem() : null
  }

  close(): void {
    this.#syncers.close()
  }

  #buildCommands(backends: readonly HaproxyBackend[]): readonly string[] {
    this.#backends = backends
    this.#warnOrphanedBackends(backends)
    return backends.flatMap((backend) =>
      buildHaproxyCommands(backend, this.#desired.get(backend.service) ?? NO_TARGETS),
    )
  }

  #warnOrphanedBackends(backends: readonly HaproxyBackend[]): void {
    if (this.#desired.size === 0) return // The first reconcile might not have run yet.

    const orphaned = backends.filter(({ service }) => !this.#desired.has(service))
    for (const { name, service } of orphaned) {
      if (this.#orphanedBackends.has(name)) continue
      const port = name.split(':', 1)[0]
      this.#options.log.warn(`port ${port} of the balancer refers to a GlobalService that does not exist`, { service })
    }
    this.#orphanedBackends = new Set(orphaned.map(({ name }) => name))
  }

  #getSyncProblem(): GlobalServiceProblem | null {
    const { persistentFailure } = this.#syncers
    const message = `The fleet controller cannot update HAProxy, which keeps its previous backends: ${persistentFailure}`
    return persistentFailure === '' ? null : { code: 'balancerUnreachable', message }
  }

  #reportSyncState(): void {
    const { log, onChange } = this.#options
    const problem = this.#getSyncProblem()
    if (problem) log.warn(problem.message, { code: problem.code })
    else log.info('HAProxy runtime API is reachable again')
    onChange()
  }
}
