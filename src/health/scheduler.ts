// SPDX-License-Identifier: Apache-2.0
/**
 * Schedules this node's health checks, each of which is probed every 2 s. Probes are spread over the interval, so that
 * two hundred checks cause no burst. Each tenant (namespace) has a fixed number of concurrent probe slots. A hung probe
 * occupies a slot but delays no other probe while slots are free. If none is free, the tenant's further probes wait, at
 * most one per check.
 */

import { runInBackground } from '../lib/background-task.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import {
  applyProbeResult,
  type HealthCheckState,
  type HealthCheckStatus,
  type HealthProbeResult,
  INITIAL_HEALTH_CHECK_STATE,
} from './fsm.ts'

export type { HealthProbeResult } from './fsm.ts'

/** Target of a health check, which is probed with `GET http://<node address>:<port><path>`. */
export type HealthCheckTarget = Readonly<{ port: number; path: string }>

/** A health check to run, with the names of all tenants (namespaces) that request it. */
export type DesiredHealthCheck = HealthCheckTarget & Readonly<{ tenants: readonly string[] }>

export type HealthCheckSchedulerOptions = Readonly<{
  /**
   * Sends one probe. It must not reject and should finish within a second. A probe that does not finish is treated as
   * failed.
   */
  probe(target: HealthCheckTarget): Promise<HealthProbeResult>
  clock: Clock
  /** Called when the status of a health check changes. The reason is a message without a trailing period. */
  onChange(target: HealthCheckTarget, state: HealthCheckStatus, reason: string): void
}>

/**
 * Interval between the probes of one health check. A shorter interval would detect failures sooner at the cost of more
 * probes. A check fails after three intervals (6 s).
 */
export const HEALTH_CHECK_INTERVAL_MS = 2000
/** Maximum number of concurrent health probes per tenant (namespace). */
export const MAX_CONCURRENT_PROBES_PER_TENANT = 50
const PHASE_COUNT = 100
/** Time after which a probe is considered hung. It is then treated as failed and its slot is reused. */
const HUNG_PROBE_TIMEOUT_MS = 1500

type ScheduledCheck = {
  target: DesiredHealthCheck
  /** Offset within the interval at which the check is probed. */
  readonly atMs: number
  session: HealthCheckState
  timer: Timer | null
  /** The running or waiting probe, or null if there is none. */
  attempt: ProbeAttempt | null
}

/**
 * One probe of a health check. `started` is null while the probe waits for a slot. Afterwards it has the start time and
 * the tenant whose slot the probe uses.
 */
type ProbeAttempt = { started: Readonly<{ sinceMs: number; tenant: string }> | null }

export class HealthCheckScheduler {
  readonly #options: HealthCheckSchedulerOptions
  readonly #startMs: number
  readonly #phases = new IntervalOffsetAllocator({ intervalMs: HEALTH_CHECK_INTERVAL_MS, phaseCount: PHASE_COUNT })
  readonly #checks = new Map<string, ScheduledCheck>()
  readonly #waiting = new Set<ScheduledCheck>()
  /** Number of probe slots in use, by tenant. */
  readonly #slotsInUse = new Map<string, number>()

  constructor(options: HealthCheckSchedulerOptions) {
    this.#options = options
    this.#startMs = options.clock.monotonicMs()
  }

  /** Replaces the set of health checks. New checks start as `unknown`, and the state of removed checks is discarded. */
  set(targets: readonly DesiredHealthCheck[]): void {
    const desired = new Map(targets.map((target) => [formatTargetKey(target), target]))
    for (const [key, check] of this.#checks) {
      if (!desired.has(key)) this.#remove(key, check)
    }

    for (const [key, target] of desired) {
      const check = this.#checks.get(key)
      if (check) check.target = target
      else this.#add(key, target)
    }

    this.#startWaitingProbes()
  }

  /** Returns the status of a health check, or `unknown` if it is not scheduled. */
  getStatus(target: HealthCheckTarget): HealthCheckStatus {
    return this.#checks.get(formatTargetKey(target))?.session.state ?? 'unknown'
  }

  /** Stops all health checks. The results of running probes are ignored. */
  close(): void {
    for (const [key, check] of this.#checks) this.#remove(key, check)
  }

  #add(key: string, target: DesiredHealthCheck): void {
    const phaseMs = this.#getPhaseMs()
    const atMs = this.#phases.allocate(phaseMs)
    const check: ScheduledCheck = { target, atMs, session: INITIAL_HEALTH_CHECK_STATE, timer: null, attempt: null }
    this.#checks.set(key, check)

    this.#arm(check, computeDelayToPhaseMs({ fromMs: phaseMs, toMs: atMs }))
  }

  #remove(key: string, check: ScheduledCheck): void {
    this.#checks.delete(key)
    this.#phases.release(check.atMs)
    check.timer?.cancel()
    this.#endAttempt(check)
  }

  /** Returns the current position within the repeating probe interval. */
  #getPhaseMs(): number {
    return (this.#options.clock.monotonicMs() - this.#startMs) % HEALTH_CHECK_INTERVAL_MS
  }

  #arm(check: ScheduledCheck, delayMs: number): void {
    check.timer = this.#options.clock.after(delayMs, () => this.#onDue(check))
  }

  /**
   * Schedules a check's next turn and queues its probe. This turn is skipped if the previous probe is still waiting or
   * running, unless that probe has hung.
   */
  #onDue(check: ScheduledCheck): void {
    // Each check has a fixed offset (phase) in the interval, and the timer is set for that phase so that it cannot
    // drift. If the phase is only a moment away, this timer has fired early, and the next turn is one interval later.
    const untilPhaseMs = computeDelayToPhaseMs({ fromMs: this.#getPhaseMs(), toMs: check.atMs })
    const hasFiredEarly = untilPhaseMs < HEALTH_CHECK_INTERVAL_MS / 2
    this.#arm(check, hasFiredEarly ? untilPhaseMs + HEALTH_CHECK_INTERVAL_MS : untilPhaseMs)

    const previousAttempt = check.attempt
    if (previousAttempt) {
      if (!this.#isHung(previousAttempt)) return
      this.#finish(check, { ok: false, reason: `the probe did not finish within ${HUNG_PROBE_TIMEOUT_MS} ms` })
    }

    // `#finish` may call `onChange`, which may remove the health check.
    const isStillScheduled = this.#checks.get(formatTargetKey(check.target)) === check
    if (isStillScheduled) {
      check.attempt = { started: null } // The probe waits for a slot.
      this.#waiting.add(check)
    }
    this.#startWaitingProbes()
  }

  #isHung({ started }: ProbeAttempt): boolean {
    return started !== null && this.#options.clock.monotonicMs() - started.sinceMs >= HUNG_PROBE_TIMEOUT_MS
  }

  /**
   * Starts waiting probes in first-in, first-out order, as far as their tenants have free slots. A check that several
   * tenants request uses a slot of the first tenant that has one free.
   */
  #startWaitingProbes(): void {
    for (const check of this.#waiting) {
      const tenant = check.target.tenants.find((name) => this.#countSlotsInUse(name) < MAX_CONCURRENT_PROBES_PER_TENANT)
      if (tenant === undefined) continue

      this.#waiting.delete(check)
      if (!check.attempt) continue

      check.attempt.started = { sinceMs: this.#options.clock.monotonicMs(), tenant }
      this.#slotsInUse.set(tenant, this.#countSlotsInUse(tenant) + 1)
      runInBackground('health probe', this.#probe(check, check.attempt))
    }
  }

  #countSlotsInUse(tenant: string): number {
    return this.#slotsInUse.get(tenant) ?? 0
  }

  async #probe(check: ScheduledCheck, attempt: ProbeAttempt): Promise<void> {
    const result = await this.#options.probe(check.target)
    const wasAbandoned = check.attempt !== attempt // The probe was treated as hung, or its check was removed.
    if (wasAbandoned) return

    this.#finish(check, result)
    this.#startWaitingProbes()
  }

  #finish(check: ScheduledCheck, result: HealthProbeResult): void {
    this.#endAttempt(check)

    const [session, reason] = applyProbeResult(check.session, result)
    check.session = session
    if (reason !== null) this.#options.onChange(check.target, session.state, reason)
  }

  /** Ends a check's running or waiting probe, if it has one. A running probe gives its slot back to its tenant. */
  #endAttempt(check: ScheduledCheck): void {
    const tenant = check.attempt?.started?.tenant
    if (tenant !== undefined) {
      const slotsInUse = this.#countSlotsInUse(tenant) - 1
      if (slotsInUse > 0) this.#slotsInUse.set(tenant, slotsInUse)
      else this.#slotsInUse.delete(tenant)
    }

    check.attempt = null
    this.#waiting.delete(check)
  }
}

/**
 * Returns the time from one position in the repeating probe interval to the next occurrence of another. For example,
 * with an interval of 2,000 ms it takes 600 ms to get from 1,500 to 100.
 */
function computeDelayToPhaseMs({ fromMs, toMs }: Readonly<{ fromMs: number; toMs: number }>): number {
  return (toMs - fromMs + HEALTH_CHECK_INTERVAL_MS) % HEALTH_CHECK_INTERVAL_MS
}

function formatTargetKey({ port, path }: HealthCheckTarget): string {
  return `${port}${path}`
}

/**
 * Spreads periodic events, such as health probes, evenly over time slots (phases) within their interval, so that they
 * do not all fire at once.
 */
export class IntervalOffsetAllocator {
  readonly #stepMs: number
  /** Number of events assigned to each phase. */
  readonly #eventsPerPhase: number[]

  constructor({ intervalMs, phaseCount }: Readonly<{ intervalMs: number; phaseCount: number }>) {
    this.#stepMs = intervalMs / phaseCount
    this.#eventsPerPhase = Array.from({ length: phaseCount }, () => 0)
  }

  /**
   * Allocates the first least-used phase at or after `phaseMs`, and returns its offset within the interval in
   * milliseconds.
   */
  allocate(phaseMs: number): number {
    const count = this.#eventsPerPhase.length
    const minEvents = Math.min(...this.#eventsPerPhase)
    let phase = Math.ceil(phaseMs / this.#stepMs) % count
    while (this.#eventsPerPhase[phase] !== minEvents) phase = (phase + 1) % count

    this.#eventsPerPhase[phase] = minEvents + 1
    return phase * this.#stepMs
  }

  /** Releases a phase that was allocated earlier. */
  release(atMs: number): void {
    const phase = Math.round(atMs / this.#stepMs)
    this.#eventsPerPhase[phase] = (this.#eventsPerPhase[phase] ?? 0) - 1
  }
}
