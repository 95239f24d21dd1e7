// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the health checks of GlobalService members, spread evenly over their intervals.
 *
 * One timer starts the probes of many members, because 400 probes a second cost twice the CPU time if the process wakes
 * up for each one. Concurrency is limited. Members whose last probe was slow have a separate limit, so that they do not
 * delay the others. Free slots go to tenants round-robin, and each tenant has a few reserved slots beyond these limits.
 */

import { Job } from '../../../../daemon/job.ts'
import { parseListenAddress } from '../../../../flags/flag-types.ts'
import { sendHealthProbe } from '../../../../health/probe.ts'
import type { Clock } from '../../../../lib/clock.ts'
import { FairQueue, TenantQuota } from '../../../../lib/tenant-fair-share.ts'
import { formatIp } from '../../../../net/ip.ts'
import type { HealthCheckConfig } from '../../policy/global-service.ts'
import {
  createHealthProbeHistory,
  type HealthProbeHistory,
  type HealthProbeResult,
  recordProbeResult,
} from '../../policy/member-health.ts'

/**
 * The health check of one member cluster of a GlobalService, with the few addresses at which the cluster can be probed.
 * One address of each IP family must pass, because DNS publishes both families. After a failure, the next address of
 * each family is tried.
 */
export type ProbedMember = Readonly<{
  check: HealthCheckConfig
  /** Addresses to probe, as `ip:port` with IPv6 in brackets. */
  probeAddresses: readonly string[]
  /**
   * The party that can make these probes hang, such as a namespace or a remote cluster. Concurrency is shared fairly
   * among tenants.
   */
  tenant: string
}>

export type MemberHealthProberOptions = Readonly<{
  clock: Clock
  random(): number
  /** Called when a member's health or failure reason changes. */
  onChange(key: string): void
  /** Replaces the real probe in tests. */
  probe?: typeof probeAddress
}>

type ProbeState = {
  readonly key: string
  member: ProbedMember
  history: HealthProbeHistory
  dueMs: number
  /** Total number of failed probes. Each failure advances to the next probe address. */
  failures: number
  isRunning: boolean
  /** Whether the last probe took at least SLOW_PROBE_MS or timed out. */
  isSlow: boolean
}

const TICK_MS = 50
/** Maximum delay before a member's first probe, even if its interval is longer. */
const MAX_INITIAL_DELAY_MS = 5000
/**
 * Phase increment between members, as a fraction of the interval. The golden ratio spreads any number of members
 * evenly.
 */
const PHASE_STEP = (Math.sqrt(5) - 1) / 2
const SLOW_PROBE_MS = 1000
/**
 * Maximum number of concurrent health probes of member clusters. Slow clusters have one such limit, and all other
 * clusters have a separate one.
 */
export const MAX_CONCURRENT_PROBES = 500
/**
 * Number of health probes that a tenant may run even if other tenants have exhausted the overall concurrency limit. It
 * applies separately to slow probes and to other probes.
 */
export const MIN_CONCURRENT_PROBES_PER_TENANT = 10
const LANES = ['quick', 'slow'] as const

/** Schedules the health checks of all GlobalService members and records their results. */
export class MemberHealthProber {
  readonly #options: MemberHealthProberOptions
  readonly #states = new Map<string, ProbeState>()
  /** Members whose probe is due, in the order in which they get a slot. */
  readonly #waiting = { slow: new FairQueue<ProbeState>(), quick: new FairQueue<ProbeState>() }
  readonly #reserved = {
    slow: new TenantQuota(MIN_CONCURRENT_PROBES_PER_TENANT),
    quick: new TenantQuota(MIN_CONCURRENT_PROBES_PER_TENANT),
  }
  readonly #inFlight = { slow: 0, quick: 0 }
  /** Offset of the next new member's probes within its interval, from 0 to 1. */
  #phase: number
  readonly #job: Job

  constructor(options: MemberHealthProberOptions) {
    this.#options = options
    this.#job = new Job({ name: 'probing members', run: () => this.#tick(), clock: options.clock })
    this.#phase = options.random()
  }

  /**
   * Replaces the set of probed members, which may have any unique keys. Members that remain keep their probe history. A
   * member without probe addresses is not probed.
   */
  set(members: ReadonlyMap<string, ProbedMember>): void {
    for (const [key, state] of this.#states) {
      if ((members.get(key)?.probeAddresses.length ?? 0) > 0) continue
      this.#states.delete(key)
      this.#dequeue(state)
    }

    for (const [key, member] of members) {
      if (member.probeAddresses.length > 0) this.#upsert(key, member)
    }
    if (this.#states.size > 0) this.#job.triggerAfter(TICK_MS)
  }

  /** Returns the probe history of a member, or undefined if it is not probed. */
  getHistory(key: string): HealthProbeHistory | undefined {
    return this.#states.get(key)?.history
  }

  /** Stops probing. The results of probes in progress are ignored. */
  close(): void {
    this.set(new Map())
    this.#job.close()
  }

  /** Adds or updates a member. Its next probe is scheduled anew only if it is new or its interval has changed. */
  #upsert(key: string, member: ProbedMember): void {
    const state = this.#states.get(key)
    // A waiting probe is queued under its tenant, and could not be found there after the tenant has changed.
    if (state && state.member.tenant !== member.tenant) this.#dequeue(state)

    if (state?.member.check.intervalMs === member.check.intervalMs) {
      state.member = member
      return
    }

    // Each member starts at a different fraction of its interval, the phase, so that the probes are spread evenly.
    const { clock } = this.#options
    this.#phase = (this.#phase + PHASE_STEP) % 1
    const dueMs = clock.monotonicMs() + this.#phase * Math.min(member.check.intervalMs, MAX_INITIAL_DELAY_MS)
    if (state) {
      state.member = member
      state.dueMs = dueMs
    } else {
      const history = createHealthProbeHistory(clock.wallMs())
      this.#states.set(key, { key, member, history, dueMs, failures: 0, isRunning: false, isSlow: false })
    }
  }

  #dequeue(state: ProbeState): void {
    for (const lane of LANES) this.#waiting[lane].delete(state.member.tenant, state)
  }

  #tick(): void {
    if (this.#states.size > 0) this.#job.triggerAfter(TICK_MS)
    this.#enqueueDue(this.#options.clock.monotonicMs())
    this.#startQueuedProbes()
  }

  #enqueueDue(nowMs: number): void {
    for (const state of this.#states.values()) {
      // A due probe waits for the running one. Skipping it would double the time until a hanging member is marked down
      // whenever the timeout equals the interval.
      if (nowMs < state.dueMs || state.isRunning) continue

      // Advance by whole intervals to the first due time after now. This keeps the member's phase, however late the
      // tick.
      const { intervalMs } = state.member.check
      const missedIntervals = Math.floor((nowMs - state.dueMs) / intervalMs)
      state.dueMs += (missedIntervals + 1) * intervalMs
      this.#waiting[state.isSlow ? 'slow' : 'quick'].add(state.member.tenant, state)
    }
  }

  #startQueuedProbes(): void {
    for (const lane of LANES) {
      const mayRun = (tenant: string) =>
        this.#inFlight[lane] < MAX_CONCURRENT_PROBES || this.#reserved[lane].allows(tenant)
      const queue = this.#waiting[lane]
      for (let state = queue.take(mayRun); state; state = queue.take(mayRun)) this.#probe(state, lane)
    }
  }

  /** Starts the probe of one member. It occupies a slot of the lane and of its tenant until it ends. */
  #probe(state: ProbeState, lane: 'slow' | 'quick'): void {
    const { clock } = this.#options
    const { check, probeAddresses, tenant } = state.member
    const startMs = clock.monotonicMs()

    this.#inFlight[lane]++
    this.#reserved[lane].charge(tenant)
    state.isRunning = true

    // One address of each IP family is probed, and each failure moves on to the next address of the family.
    const addressesByFamily = Map.groupBy(probeAddresses, (address) => (address.startsWith('[') ? 'ipv6' : 'ipv4'))
    const addresses = [...addressesByFamily.values()].flatMap(
      (candidates) => candidates[state.failures % candidates.length] ?? [],
    )

    this.#probeAll(addresses, check, (result) => {
      this.#inFlight[lane]--
      this.#reserved[lane].charge(tenant, -1)
      state.isRunning = false
      state.isSlow = clock.monotonicMs() - startMs >= Math.min(SLOW_PROBE_MS, check.timeoutMs)

      const hasFailed = result.reason !== ''
      if (hasFailed) state.failures++

      const isStillProbed = this.#states.get(state.key) === state
      if (isStillProbed) this.#recordResult(state, result)
    })
  }

  /** Probes one address after the other, and ends at the first failure. */
  #probeAll(
    [first = '', ...rest]: readonly string[],
    check: HealthCheckConfig,
    onEnd: (result: HealthProbeResult) => void,
  ): void {
    const start = this.#options.probe ?? probeAddress
    start(first, check, (result) => {
      if (result.reason === '' && rest.length > 0) this.#probeAll(rest, check, onEnd)
      else onEnd(result)
    })
  }

  #recordResult(state: ProbeState, result: HealthProbeResult): void {
    const previous = state.history
    state.history = recordProbeResult(previous, result, { ...state.member.check, nowMs: this.#options.clock.wallMs() })
    const { health, reason, isUnresponsive } = state.history
    // A single failure of a member that stays up does not need a reconcile.
    const hasChanged =
      health !== previous.health ||
      isUnresponsive !== previous.isUnresponsive ||
      (health !== 'up' && reason !== previous.reason)
    if (hasChanged) this.#options.onChange(state.key)
  }
}

const NO_REQUEST = { path: null, host: null }

function probeAddress(
  text: string,
  { probe: config, timeoutMs }: HealthCheckConfig,
  onEnd: (result: HealthProbeResult) => void,
): void {
  const endpoint = parseListenAddress(text)
  if (!endpoint?.address) {
    onEnd({ reason: `'${text}' is not an IP address with a port`, isUnresponsive: false })
    return
  }

  const { path, host: serverName } = config.type === 'tcp' ? NO_REQUEST : config
  const isHttps = config.type === 'https'
  sendHealthProbe(
    { host: formatIp(endpoint.address), port: endpoint.port, path, serverName, isHttps, timeoutMs },
    onEnd,
  )
}
