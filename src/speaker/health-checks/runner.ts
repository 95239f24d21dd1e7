// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the per-Service health checks on this node. It selects the ports to probe, publishes the results to the
 * memberlist, and warns about a port that has never passed on any node. The memberlist metadata holds a limited number
 * of checks, shared fairly between namespaces, and only those are probed. The prober is loaded lazily with the first
 * Service that needs it.
 */

import { createFinding, type Finding } from '../../findings/finding.ts'
import type { HealthCheckScheduler, HealthCheckSchedulerOptions } from '../../health/scheduler.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { formatHealthCheckKey, type HealthCheckKey, parseHealthCheckKey } from '../../plan/health-check.ts'
import type { HealthCheckAggregator } from '../../plan/members/health-check-aggregator.ts'
import {
  type HealthCheckResult,
  type HealthCheckResults,
  selectHealthChecksThatFit,
} from '../../plan/members/health-check-codec.ts'
import { MAX_HEALTH_CHECK_METADATA_BYTES } from '../../plan/members/node-meta.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import { HealthCheckNamespaceQuota } from './namespace-quota.ts'

export type HealthCheckRunnerOptions = Readonly<{
  clock: Clock
  log: Log
  /**
   * Value of --health-check-annotation, which lets Services name any port. If false, only kube-proxy's health check
   * port is probed, when a Service names it.
   */
  allowsAnyPort: boolean
  /** Returns the address of the local Node, or null while it is unknown. */
  address(): string | null
  /** Publishes this node's health check results to the other members. */
  publishResults(states: HealthCheckResults): void
  /** Returns the last results of a crashed speaker of this node whose addresses have not moved. */
  getInherited?(): HealthCheckResults | undefined
  /** Announces the Layer 2 addresses of a Service again, if this node has them. */
  reannounce?(service: string): void
  recordEvent(recordEvent: EventWrite): void
  /** Receives the `healthCheckNeverPassed` finding when it changes, and an empty list when it is resolved. */
  reportFindings?(findings: readonly Finding[]): void
  /** Creates the probe function. Defaults to an HTTP probe. */
  createProbe?(options: Pick<HealthCheckRunnerOptions, 'address'>): HealthCheckSchedulerOptions['probe']
}>

/** The health check that a Service requests. `isAnnounced` is whether this node announces the Service on Layer 2. */
type CheckRequest = Readonly<{ check: HealthCheckKey; isAnnounced: boolean; uid: string }>

/** Minimum interval between publications of results, so that flapping ports do not flood the memberlist. */
const PUBLISH_INTERVAL_MS = 100
/** The path of kube-proxy's own health check. Checks of all other ports request `/`. */
const KUBE_PROXY_HEALTH_PATH = '/healthz'

/** Maximum number of Services named in the condition. The others are named once these are fixed. */
const MAX_LISTED_SERVICES = 3

/** The aggregated health check results of all members. */
type ClusterResults = Pick<HealthCheckAggregator, 'isPassed' | 'takeChanged'>

/** Probes the health check ports that Services request on this node, and publishes the results to peer speakers. */
export class HealthCheckRunner {
  readonly #options: HealthCheckRunnerOptions
  /** The requested health check, by Service key. */
  readonly #requests = new Map<string, CheckRequest>()
  /**
   * Health checks that --health-check-annotation does not allow this node to probe, by Service key. While a change of
   * that flag rolls out, other nodes may probe these checks, and their results affect this node's plans.
   */
  readonly #unprobed = new Map<string, HealthCheckKey>()
  readonly #quota = new HealthCheckNamespaceQuota()
  /** The health checks that are probed and published to the memberlist. */
  #selected: readonly HealthCheckKey[] = []
  /**
   * Health checks that peers passed before this node started announcing, and that have no local result yet. Such a
   * check is published as failing. If this node's previous speaker left a result (`getInherited`), that result is
   * published instead.
   */
  readonly #awaited = new Set<HealthCheckKey>()
  /** Health checks that have passed on some node since this speaker learned of them. */
  readonly #everPassed = new Set<HealthCheckKey>()
  /** Services for which the warning Event has been recorded. */
  readonly #warned = new Set<string>()
  /** The warned Services that this node announces and whose health check has still not passed. */
  readonly #ignored = new Set<string>()
  /** Services whose health check results have changed since they were planned. */
  readonly #affected = new Set<string>()
  #clusterResults: ClusterResults | null = null
  #scheduler: HealthCheckScheduler | null = null
  #hasStartedLoading = false
  #isSyncScheduled = false
  #isClosed = false
  #isAnnouncing = false
  #isOverQuota = false
  /** Runs for `PUBLISH_INTERVAL_MS` after each publication. */
  #publishTimer: Timer | null = null
  #hasUnpublished = false

  constructor(options: HealthCheckRunnerOptions) {
    this.#options = options
  }

  /** Marks this node as announcing. Any health check that is requested later is new to all members. */
  markAnnouncing(): void {
    this.#isAnnouncing = true
  }

  /** Updates the requested health checks from a Service's plan. */
  onPlanned({ key, uid, healthCheck: requested, l2 }: PlannedService): void {
    const isAllowed = requested && (this.#options.allowsAnyPort || requested.path === KUBE_PROXY_HEALTH_PATH)
    if (requested && !isAllowed) this.#unprobed.set(key, formatHealthCheckKey(requested))
    else this.#unprobed.delete(key)

    // `check` is null if this node has nothing to probe for the Service.
    const check = isAllowed ? formatHealthCheckKey(requested) : null
    const before = this.#requests.get(key)
    if (!check && !before) return

    if (check) this.#requests.set(key, { check, isAnnounced: l2?.announce ?? false, uid })
    else this.#requests.delete(key)

    // A new, changed or removed check alters the set of probed ports, and may deserve a new warning.
    if (check !== before?.check) {
      if (before) this.#removeRequest(before.check, key)
      if (check) this.#addRequest(check, key)
      this.#warned.delete(key)
      this.#scheduleSync()
    }

    this.#updateNeverPassedWarning(key)
  }

  /** Applies the aggregated health check results of all members, and records the Services that they affect. */
  updateClusterResults(results: ClusterResults): void {
    this.#clusterResults = results
    for (const check of this.#selected) {
      if (results.isPassed(check)) this.#everPassed.add(check)
    }

    // A check that has now passed on some node clears the warning of its Services.
    for (const service of this.#ignored) this.#updateNeverPassedWarning(service)

    const changed = new Set(results.takeChanged())
    if (changed.size === 0) return

    // Both the Services that this node probes and those that only other nodes probe must be replanned.
    for (const check of changed) {
      for (const service of this.#quota.listServices(check)) this.#affected.add(service)
    }
    for (const [service, check] of this.#unprobed) {
      if (changed.has(check)) this.#affected.add(service)
    }
  }

  /** Returns and clears the Services whose health check results have changed since the last call. */
  takeAffectedServices(): readonly string[] {
    const services = [...this.#affected]
    this.#affected.clear()
    return services
  }

  close(): void {
    this.#isClosed = true
    this.#publishTimer?.cancel()
    this.#scheduler?.close()
  }

  #addRequest(check: HealthCheckKey, service: string): void {
    const isPassed = this.#clusterResults?.isPassed(check) ?? false
    if (isPassed) this.#everPassed.add(check)
    if (isPassed && !this.#isAnnouncing) this.#awaited.add(check)
    this.#quota.add(check, service)
  }

  #removeRequest(check: HealthCheckKey, service: string): void {
    this.#quota.remove(check, service)
    if (this.#quota.has(check)) return
    this.#everPassed.delete(check)
    this.#awaited.delete(check)
  }

  /**
   * Schedules one update of the probed checks for all Services that are planned in the current event loop iteration.
   */
  #scheduleSync(): void {
    if (this.#isSyncScheduled) return

    this.#isSyncScheduled = true
    queueMicrotask(() => {
      this.#isSyncScheduled = false
      if (!this.#isClosed) this.#sync()
    })
  }

  /** Selects the checks that fit into the memberlist metadata, publishes them, and has the prober probe them. */
  #sync(): void {
    this.#selected = selectHealthChecksThatFit(this.#quota.listRoundRobin(), MAX_HEALTH_CHECK_METADATA_BYTES)
    this.#warnIfOverQuota()

    // A starting node publishes without delay, because the peers must learn which checks it is still waiting for before
    // they include it in elections.
    if (this.#isAnnouncing) this.#publishThrottled()
    else this.#publish()

    if (this.#scheduler) this.#updateScheduler(this.#scheduler)
    else if (!this.#hasStartedLoading) runInBackground('loading the prober', this.#load())
  }

  #updateScheduler(scheduler: HealthCheckScheduler): void {
    const targets = this.#selected.map((check) => ({
      ...parseHealthCheckKey(check),
      tenants: this.#quota.listNamespaces(check),
    }))
    scheduler.set(targets)
  }

  /** Logs a warning once when some health checks do not fit into the metadata. */
  #warnIfOverQuota(): void {
    const probed = this.#selected.length
    const ignored = this.#quota.size - probed
    if (ignored > 0 && !this.#isOverQuota) {
      const msg =
        'Services request more health checks than fit into the memberlist metadata; each namespace gets an equal share'
      this.#options.log.warn(msg, { details: { probed, ignored } })
    }
    this.#isOverQuota = ignored > 0
  }

  /** Imports and starts the prober. Each change of a check's state is logged and published. */
  async #load(): Promise<void> {
    this.#hasStartedLoading = true
    const [{ HealthCheckScheduler }, { createHttpProbe }] = await Promise.all([
      import('../../health/scheduler.ts'),
      import('../../health/probe.ts'),
    ])
    if (this.#isClosed) return

    const { clock, log, address, createProbe = createHttpProbe } = this.#options
    this.#scheduler = new HealthCheckScheduler({
      probe: createProbe({ address }),
      clock,
      onChange: (check, state, reason) => {
        const { port, path } = check
        const fields = { event: 'healthCheck', details: { port, path } }
        if (state === 'failing') log.warn(`the health check on port ${port} is failing on this node: ${reason}`, fields)
        else log.info(`the health check on port ${port} is ${state}`, fields)

        this.#publishThrottled()

        // The scheduler returns the path as a plain string, which is narrowed to the two paths that a check can have.
        const key = formatHealthCheckKey({ port, path: path === KUBE_PROXY_HEALTH_PATH ? path : '/' })
        for (const service of this.#quota.listServices(key)) {
          this.#updateNeverPassedWarning(service)

          // If a peer's check began to pass at the same time, that peer announces the addresses until it learns this
          // result. Neighbor caches may then point to the peer.
          if (state === 'passing') this.#options.reannounce?.(service)
        }
      },
    })

    this.#updateScheduler(this.#scheduler)
  }

  /**
   * Publishes the results now, or at the end of the interval if they were published less than `PUBLISH_INTERVAL_MS`
   * ago. `#publish` clears `#hasUnpublished`, so the timer publishes again only if there was another call meanwhile.
   */
  #publishThrottled(): void {
    this.#hasUnpublished = true
    if (this.#publishTimer) return

    this.#publish()
    this.#publishTimer = this.#options.clock.after(PUBLISH_INTERVAL_MS, () => {
      this.#publishTimer = null
      if (this.#hasUnpublished) this.#publishThrottled()
    })
  }

  /**
   * Publishes the result of each selected check to the peers, and records the checks that have passed or are no longer
   * awaited. A check in the state `unknown` has no result yet, so an assumed result is published for it.
   */
  #publish(): void {
    this.#hasUnpublished = false
    const states = new Map<HealthCheckKey, HealthCheckResult>()
    for (const check of this.#selected) {
      const state = this.#scheduler?.getStatus(parseHealthCheckKey(check)) ?? 'unknown'
      if (state === 'passing') this.#everPassed.add(check)
      if (state !== 'unknown') this.#awaited.delete(check)
      states.set(check, state === 'unknown' ? this.#getAssumedResult(check) : state)
    }

    this.#options.publishResults(states)
  }

  /** Returns what is published for a health check that has no local result yet. */
  #getAssumedResult(check: HealthCheckKey): HealthCheckResult {
    if (!this.#awaited.has(check)) return 'pending'
    return this.#options.getInherited?.()?.get(check) ?? 'failing'
  }

  /** Records whether a Service's health check is ignored because it never passed, and reports the changed finding. */
  #setIgnored(service: string, isIgnored: boolean): void {
    if (isIgnored === this.#ignored.has(service)) return
    if (isIgnored) this.#ignored.add(service)
    else this.#ignored.delete(service)

    const services = this.#ignored.values().take(MAX_LISTED_SERVICES).toArray()
    const message =
      `The health check of ${services.join(', ')} has passed on no node, so it ` +
      'is ignored. Make the port in the healthCheckNodePort annotation return HTTP 200, or remove the annotation.'
    const concerns = services.map((key) => `Service ${key}` as const)
    const finding = createFinding('healthCheckNeverPassed', message, { concerns })
    this.#options.reportFindings?.(this.#ignored.size > 0 ? [finding] : [])
  }

  /**
   * Updates the warning for a Service that this node announces although its health check has never passed on any node.
   * The election ignores such a check. The finding follows the current state; the Event is recorded once per Service.
   */
  #updateNeverPassedWarning(service: string): void {
    const request = this.#requests.get(service)
    const isIgnored =
      request?.isAnnounced === true &&
      !this.#everPassed.has(request.check) &&
      this.#scheduler?.getStatus(parseHealthCheckKey(request.check)) === 'failing'
    this.#setIgnored(service, isIgnored)

    if (!isIgnored || this.#warned.has(service)) return
    this.#warned.add(service)

    const { port, path } = parseHealthCheckKey(request.check)
    const [namespace = '', name = ''] = service.split('/')
    const message =
      `Port ${port} (annotation healthCheckNodePort) has answered 200 on no node, so it is ignored. ` +
      `Serve GET http://<node>:${port}${path}, or remove the annotation.`
    const fields = { type: 'Warning', reason: 'healthCheckNeverPassed', message } as const
    const uid = request.uid === '' ? {} : { uid: request.uid }
    this.#options.recordEvent({ object: { kind: 'Service', namespace, name }, ...fields, ...uid })
  }
}
