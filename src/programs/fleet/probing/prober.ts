// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the health checks of GlobalService members, spread evenly over their intervals.
 *
 * One timer starts the probes of many members, because 400 probes a second cost twice the CPU time if the process wakes
 * up for each one. Concurrency is limited. Members whose last probe was slow have a separate limit, so that they do not
 * delay the others. Free slots go to tenants round-robin, and each tenant has a few reserved slots beyond these limits.
 */

import type { HealthCheck } from '../../../fleet/global-service.ts'
import { afterProbe, type ProbeOutcome, type Sighting, unseen } from '../../../fleet/sighting.ts'
import { probe } from '../../../health/probe.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { FairQueue, TenantQuota } from '../../../lib/fair-share.ts'
import { formatIp } from '../../../lib/ip.ts'
import { placeOf } from '../../flags/flag.ts'

/** The health check of one member cluster and its few probe addresses. After a failure, the next address is tried. */
export type ProbedMember = Readonly<{
  check: HealthCheck
  /** Addresses to probe, as `ip:port` with IPv6 in brackets. */
  places: readonly string[]
  /**
   * The party that can make these probes hang, such as a namespace or a remote cluster. Concurrency is shared fairly
   * among tenants.
   */
  tenant: string
}>

export type ProberOptions = Readonly<{
  clock: Clock
  random(): number
  /** Called when a member's health or failure reason changes. */
  onChange(key: string): void
  /** Replaces the real probe in tests. */
  probe?: typeof probePlace
}>

type Probed = {
  readonly key: string
  member: ProbedMember
  sighting: Sighting
  dueMs: number
  /** Total number of failed probes. Each failure advances to the next probe address. */
  failures: number
  isRunning: boolean
  /** Whether the last probe took at least SLOW_PROBE_MS or timed out. */
  isSlow: boolean
}

const TICK_MS = 50
/** Maximum delay before a member's first probe, even if its interval is longer. */
const FIRST_MS = 5000
/**
 * Phase increment between members, as a fraction of the interval. The golden ratio spreads any number of members
 * evenly.
 */
const STEP = (Math.sqrt(5) - 1) / 2
const SLOW_MS = 1000
/** Maximum number of concurrent health probes. It applies separately to slow members and to all others. */
export const MOST_AT_ONCE = 500
/**
 * Number of slow probes, and of other probes, that a tenant may run even if other tenants have exhausted
 * MAX_CONCURRENT_PROBES.
 */
export const RESERVED_PROBES_PER_TENANT = 10
const PACES = ['quick', 'slow'] as const

/** Schedules the health checks of all GlobalService members and records their results. */
export class Prober {
  readonly #options: ProberOptions
  readonly #probed = new Map<string, Probed>()
  /** Members whose probe is due, in the order in which they get a slot. */
  readonly #waiting = { slow: new FairQueue<Probed>(), quick: new FairQueue<Probed>() }
  readonly #reserved = {
    slow: new TenantQuota(RESERVED_PROBES_PER_TENANT),
    quick: new TenantQuota(RESERVED_PROBES_PER_TENANT),
  }
  readonly #taken = { slow: 0, quick: 0 }
  /** Offset of the next new member's probes within its interval, from 0 to 1. */
  #phase: number
  #timer: Timer | null = null

  constructor(options: ProberOptions) {
    this.#options = options
    this.#phase = options.random()
  }

  /**
   * Replaces the set of probed members, which may have any unique keys. Members that remain keep their probe history. A
   * member without probe addresses is not probed.
   */
  set(members: ReadonlyMap<string, ProbedMember>): void {
    for (const [key, probed] of this.#probed) {
      if ((members.get(key)?.places.length ?? 0) > 0) continue
      this.#probed.delete(key)
      this.#dequeue(probed)
    }
    for (const [key, member] of members) if (member.places.length > 0) this.#keep(key, member)
    if (this.#probed.size > 0) this.#timer ??= this.#nextTick()
  }

  /** Returns the probe history of a member, or undefined if it is not probed. */
  sighting(key: string): Sighting | undefined {
    return this.#probed.get(key)?.sighting
  }

  /** Stops probing. The results of probes in progress are ignored. */
  close(): void {
    this.set(new Map())
    this.#timer?.cancel()
    this.#timer = null
  }

  #keep(key: string, member: ProbedMember): void {
    const probed = this.#probed.get(key)
    if (probed && probed.member.tenant !== member.tenant) this.#dequeue(probed)
    if (probed?.member.check.intervalMs === member.check.intervalMs) {
      probed.member = member
      return
    }
    const { clock } = this.#options
    this.#phase = (this.#phase + STEP) % 1
    const dueMs = clock.monotonicMs() + this.#phase * Math.min(member.check.intervalMs, FIRST_MS)
    if (probed) Object.assign(probed, { member, dueMs })
    else {
      const sighting = unseen(clock.wallMs())
      this.#probed.set(key, { key, member, sighting, dueMs, failures: 0, isRunning: false, isSlow: false })
    }
  }

  #dequeue(probed: Probed): void {
    for (const pace of PACES) this.#waiting[pace].delete(probed.member.tenant, probed)
  }

  #nextTick(): Timer {
    return this.#options.clock.after(TICK_MS, () => {
      this.#timer = this.#probed.size > 0 ? this.#nextTick() : null
      this.#findDue(this.#options.clock.monotonicMs())
      this.#fillPlaces()
    })
  }

  #findDue(nowMs: number): void {
    for (const probed of this.#probed.values()) {
      // A due probe waits for the running one. Skipping it would double the time until a hanging member is marked down
      // whenever the timeout equals the interval.
      if (nowMs < probed.dueMs || probed.isRunning) continue
      const { intervalMs } = probed.member.check
      // Keep the member's phase within the interval, however late this tick is.
      probed.dueMs += (Math.floor((nowMs - probed.dueMs) / intervalMs) + 1) * intervalMs
      this.#waiting[probed.isSlow ? 'slow' : 'quick'].add(probed.member.tenant, probed)
    }
  }

  #fillPlaces(): void {
    for (const pace of PACES) {
      const mayRun = (tenant: string) => this.#taken[pace] < MOST_AT_ONCE || this.#reserved[pace].allows(tenant)
      const queue = this.#waiting[pace]
      for (let probed = queue.take(mayRun); probed; probed = queue.take(mayRun)) this.#probe(probed, pace)
    }
  }

  #probe(probed: Probed, pace: 'slow' | 'quick'): void {
    const { clock } = this.#options
    const { check, places, tenant } = probed.member
    const beganMs = clock.monotonicMs()
    this.#taken[pace]++
    this.#reserved[pace].charge(tenant)
    probed.isRunning = true
    const start = this.#options.probe ?? probePlace
    start(places[probed.failures % places.length] ?? '', check, (why, isSilent) => {
      this.#taken[pace]--
      this.#reserved[pace].charge(tenant, -1)
      probed.isRunning = false
      probed.isSlow = clock.monotonicMs() - beganMs >= Math.min(SLOW_MS, check.timeoutMs)
      if (why !== '') probed.failures++
      if (this.#probed.get(probed.key) === probed) this.#note(probed, { why, isSilent })
    })
  }

  #note(probed: Probed, outcome: ProbeOutcome): void {
    const before = probed.sighting
    probed.sighting = afterProbe(before, outcome, { ...probed.member.check, nowMs: this.#options.clock.wallMs() })
    const { health, why, isSilent } = probed.sighting
    // A single failure of a member that stays up does not need a reconcile.
    const isNews = health !== before.health || isSilent !== before.isSilent || (health !== 'up' && why !== before.why)
    if (isNews) this.#options.onChange(probed.key)
  }
}

const NO_REQUEST = { path: null, host: null }

function probePlace(
  text: string,
  { probe: wanted, timeoutMs }: HealthCheck,
  onEnd: (why: string, isSilent: boolean) => void,
): void {
  const place = placeOf(text)
  if (!place?.address) return onEnd(`'${text}' is no IP address with a port`, false)
  const { path, host: serverName } = wanted.type === 'tcp' ? NO_REQUEST : wanted
  const isHttps = wanted.type === 'https'
  probe({ host: formatIp(place.address), port: place.port, path, serverName, isHttps, timeoutMs }, onEnd)
}
