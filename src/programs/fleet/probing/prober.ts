// SPDX-License-Identifier: Apache-2.0
/**
 * Probes the members of GlobalServices, each at its own moment in its interval.
 *
 * One timer starts the probes of many members: 400 probes a second take twice the processor time if the process wakes up
 * for each of them. The number of probes at once is limited. Members whose last probe was slow have a limit of their own,
 * so that they delay no others. Tenants get free places round-robin, and each has a few places beyond these limits.
 */

import type { HealthCheck } from '../../../fleet/global-service.ts'
import { afterProbe, type ProbeOutcome, type Sighting, unseen } from '../../../fleet/sighting.ts'
import { probe } from '../../../health/probe.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import { FairQueue, TenantQuota } from '../../../lib/fair-share.ts'
import { formatIp } from '../../../lib/ip.ts'
import { placeOf } from '../../flags/flag.ts'

/** What is probed of one member: at most a few places, tried in turn after a failure. */
export type ProbedMember = Readonly<{
  check: HealthCheck
  /** `ip:port`, IPv6 in brackets. */
  places: readonly string[]
  /** Who can make these probes hang, such as a namespace or a remote cluster. */
  tenant: string
}>

export type ProberOptions = Readonly<{
  clock: Clock
  random(): number
  /** The health of a member, or the reason of its failure, has changed. */
  onChange(key: string): void
  /** Replaces the real probe in tests. */
  probe?: typeof probePlace
}>

type Probed = {
  readonly key: string
  member: ProbedMember
  sighting: Sighting
  dueMs: number
  /** Number of failed probes; each one moves on to the next place. */
  failures: number
  isRunning: boolean
  /** Its last probe took SLOW_MS, or its whole time limit. */
  isSlow: boolean
}

const TICK_MS = 50
/** The first probe of a member comes within this time, even if its interval is longer. */
const FIRST_MS = 5000
/** Points that are this part of a circle apart spread evenly, however many there are: it is the golden ratio. */
const STEP = (Math.sqrt(5) - 1) / 2
const SLOW_MS = 1000
/** For the slow members together, and for the others together. */
export const MOST_AT_ONCE = 500
/** A tenant may run this many slow probes, and as many others, even if other tenants have used up MOST_AT_ONCE. */
export const RESERVED_PROBES_PER_TENANT = 10
const PACES = ['quick', 'slow'] as const

export class Prober {
  readonly #options: ProberOptions
  readonly #probed = new Map<string, Probed>()
  /** Members whose probe is due, in the order in which they get a place. */
  readonly #waiting = { slow: new FairQueue<Probed>(), quick: new FairQueue<Probed>() }
  readonly #reserved = {
    slow: new TenantQuota(RESERVED_PROBES_PER_TENANT),
    quick: new TenantQuota(RESERVED_PROBES_PER_TENANT),
  }
  readonly #taken = { slow: 0, quick: 0 }
  /** Where in its interval the next new member is probed, as a part of 1. */
  #phase: number
  #timer: Timer | null = null

  constructor(options: ProberOptions) {
    this.#options = options
    this.#phase = options.random()
  }

  /**
   * Probes exactly these members, by any unique key; members that stay keep what was seen. One without places is not
   * probed.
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

  /** What was seen of a member; undefined: it is not probed. */
  sighting(key: string): Sighting | undefined {
    return this.#probed.get(key)?.sighting
  }

  /** Ends all probes. The results of running ones are ignored. */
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
      // A probe that is due waits for the running one. To skip it would double the time until a hanging member is down
      // whenever the timeout equals the interval.
      if (nowMs < probed.dueMs || probed.isRunning) continue
      const { intervalMs } = probed.member.check
      // At the same moment of a later interval, however late we are.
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
    // A single failure of a member that stays up is no news.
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
