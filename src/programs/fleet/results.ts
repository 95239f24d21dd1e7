// SPDX-License-Identifier: Apache-2.0
/**
 * Writes the status of each GlobalService and the fleet annotations of its Service. Only changes are written. Changes
 * that affect only messages have a stricter rate limit, because each failed probe may have a different error. An
 * unchanged status is rewritten only for its heartbeat.
 */

import { isDeepStrictEqual } from 'node:util'
import type { FleetOutcome } from '../../fleet/outcome-types.ts'
import { type MemberProblem, worstOf } from '../../fleet/problems.ts'
import { statusOf } from '../../fleet/report.ts'
import type { ServiceProblem } from '../../fleet/service-problems.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import { formatIp } from '../../lib/ip.ts'
import { type KubeObject, refOf, type StatusWrite } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { sentenceOf } from '../../lib/problem.ts'
import { type Fields, fieldsOf, isRecord, listAt, textAt } from '../../lib/unchecked.ts'
import { FLEET_ADDRESS, FLEET_PERMITS, FLEET_RANK, fleetRankText, fleetRouteOf } from '../../model/fleet.ts'
import { StatusHeartbeat } from './status-heartbeat.ts'

export type ResultsOptions = Readonly<{
  writer: Readonly<{ status(write: StatusWrite): void }>
  /** Returns whether this replica is the leader and may write. */
  leads(): boolean
  clock: Clock
  /** Requests another reconcile of the GlobalService `namespace/name`, because a write is pending. */
  onDue(key: string): void
}>

export type FleetResult = Readonly<{
  outcome: FleetOutcome
  /** The GlobalService object. */
  object: KubeObject
  service: KubeObject | null
  /** Validation errors of the GlobalService. */
  problems: readonly Problem[]
  /** Problems that keep DNS or the balancer from publishing the result. */
  unpublished: readonly ServiceProblem[]
  /**
   * Whether this process has determined the local member's health itself, instead of repeating what a previous process
   * wrote.
   */
  isConfirmed?: boolean
}>

type Flaw = Problem | MemberProblem | ServiceProblem

type Content = Readonly<{ fields: Fields; flaws: readonly Flaw[]; warnings: readonly Flaw[] }>

/** The value last queued for writing to an object, and the object's resourceVersion at that time. */
type Handed = Readonly<{ value: Fields; version: string; atMs: number }>

const STATUS_MS = 200
const REASONS_MS = 30_000

/** Rate-limited writer of GlobalService statuses and of the fleet annotations on their Services. */
export class Results {
  readonly #options: ResultsOptions
  readonly #statuses = new Map<string, Handed>()
  readonly #annotations = new Map<string, Handed>()
  /** Timers of the GlobalServices whose next write is delayed by the rate limit. */
  readonly #due = new Map<string, Readonly<{ atMs: number; timer: Timer }>>()
  readonly #heartbeat: StatusHeartbeat
  #leaderSince = ''

  constructor(options: ResultsOptions) {
    this.#options = options
    this.#heartbeat = new StatusHeartbeat(options.clock, options.onDue)
  }

  close(): void {
    this.#heartbeat.close()
  }

  /** Forgets the queued writes, which may never have been sent. Call it when this replica becomes the leader. */
  begin(): void {
    this.#statuses.clear()
    this.#annotations.clear()
    this.#leaderSince = ''
  }

  /** Sets the `leaderSince` field of subsequent statuses to the `acquireTime` of this leader's Lease. */
  confirm(leaderSince: string): void {
    this.#leaderSince = leaderSince
  }

  /**
   * Writes the Service annotations and the GlobalService status for one reconcile result. Does nothing unless this
   * replica is the leader.
   */
  write(key: string, { outcome, object, service, problems, unpublished, isConfirmed }: FleetResult): void {
    const { route, hasService, service: wanted } = outcome
    const address = hasService && wanted.address ? formatIp(wanted.address) : null
    const isStrict = hasService && wanted.isStrict
    this.#annotate(key, service, {
      [FLEET_ADDRESS]: address,
      [FLEET_RANK]: address !== null || isStrict ? fleetRankText(route) : null,
      [FLEET_PERMITS]: isStrict ? 'required' : null,
    })
    const worst = worstOf(outcome.status.problems)
    const { isServed, warnings, status } = outcome
    const idle: readonly ServiceProblem[] = isServed ? [] : [{ code: 'noClusterServes', message: status.message }]
    const flaws = [...problems, ...unpublished, ...(worst ? [worst[1]] : []), ...idle]
    const leaderSince = (isConfirmed && this.#leaderSince) || textAt(object['status'], 'leaderSince') || null
    this.#say(key, object, { fields: { ...statusOf(status), leaderSince }, flaws, warnings })
  }

  /** Writes the validation errors of a GlobalService that has never had a valid version to its Ready condition. */
  refuse(key: string, object: KubeObject, problems: readonly Problem[]): void {
    this.#say(key, object, { fields: {}, flaws: problems, warnings: [] })
  }

  /**
   * Removes the fleet annotations from the Service of a deleted GlobalService. A Service that has withdrawn the shared
   * address keeps them, so that it does not announce that address again.
   */
  release(key: string, service: KubeObject | null): void {
    this.#statuses.delete(key)
    this.#heartbeat.forget(key)
    if (service && keepsWithdrawn(service)) return
    this.#annotate(key, service, { [FLEET_ADDRESS]: null, [FLEET_RANK]: null, [FLEET_PERMITS]: null })
    if (!service) this.#annotations.delete(key)
  }

  #annotate(key: string, service: KubeObject | null, annotations: Readonly<Record<string, string | null>>): void {
    if (!service || !this.#options.leads()) return
    const handed = this.#annotations.get(key)
    const version = service.metadata.resourceVersion ?? ''
    const now = Object.fromEntries(
      Object.keys(annotations).map((name) => [name, service.metadata.annotations[name] ?? null]),
    )
    if (isDeepStrictEqual(handed?.version === version ? handed.value : now, annotations)) return
    this.#annotations.set(key, { value: annotations, version, atMs: 0 })
    this.#options.writer.status({ object: refOf(service), status: {}, annotations })
  }

  /**
   * Writes the status of a GlobalService if it has changed and the rate limit allows. The problems are ordered most
   * severe first.
   */
  #say(key: string, object: KubeObject, { fields, flaws, warnings }: Content): void {
    const { leads, clock, writer } = this.#options
    if (!leads()) return
    const handed = this.#statuses.get(key)
    const version = object.metadata.resourceVersion ?? ''
    const stored = { ...fieldsOf(object['status']), lastHeartbeatTime: null }
    const now = handed?.version === version ? handed.value : stored
    const ready = { type: 'Ready', status: flaws.length > 0 ? 'False' : 'True', flaws }
    const warning = warnings.length > 0 ? [{ type: 'Warning', status: 'True', flaws: warnings }] : []
    const status = { ...fields, conditions: [ready, ...warning].map((one) => conditionOf(now, one, clock.wallMs())) }
    // Only the conditions of an invalid GlobalService are written, so its heartbeat must not make the other fields
    // appear current.
    const isComplete = Object.keys(fields).length > 0
    const isHeartbeatDue = isComplete && this.#heartbeat.isDue(key)
    if (!isHeartbeatDue && isDeepStrictEqual(present(now), present(status))) return
    const isNews = isHeartbeatDue || !isDeepStrictEqual(withoutReasons(now), withoutReasons(status))
    const nowMs = clock.monotonicMs()
    const waitMs = (handed?.atMs ?? Number.NEGATIVE_INFINITY) + (isNews ? STATUS_MS : REASONS_MS) - nowMs
    if (waitMs > 0) return this.#later(key, waitMs)
    this.#statuses.set(key, { value: status, version, atMs: nowMs })
    if (isComplete) this.#heartbeat.recordWrite(key)
    const heartbeat = isComplete ? { lastHeartbeatTime: formatTimestamp(clock.wallMs()) } : {}
    writer.status({ object: refOf(object), status: { ...status, ...heartbeat }, annotations: {} })
  }

  #later(key: string, waitMs: number): void {
    const { clock, onDue } = this.#options
    const atMs = clock.monotonicMs() + waitMs
    const due = this.#due.get(key)
    if (due && due.atMs <= atMs) return
    due?.timer.cancel()
    const timer = clock.after(waitMs, () => {
      this.#due.delete(key)
      onDue(key)
    })
    this.#due.set(key, { atMs, timer })
  }
}

function keepsWithdrawn({ metadata, status }: KubeObject): boolean {
  const isShared = (entry: unknown) => textAt(entry, 'ip') === metadata.annotations[FLEET_ADDRESS]
  return !fleetRouteOf(metadata).announces && listAt(status, 'loadBalancer', 'ingress').some(isShared)
}

type Finding = Readonly<{ type: string; status: string; flaws: readonly Flaw[] }>

/**
 * Builds a status condition, keeping the `lastTransitionTime` in `currentStatus` if its value is unchanged. The message
 * has one line per problem, and the code of the first problem is the reason.
 */
function conditionOf(said: Fields, { type, status, flaws }: Finding, wallMs: number): Fields {
  const before = listAt(said, 'conditions').find((one) => textAt(one, 'type') === type)
  const since = textAt(before, 'status') === status ? textAt(before, 'lastTransitionTime') : ''
  return {
    type,
    status,
    reason: flaws[0]?.code ?? 'Ready',
    message: flaws.map((flaw) => ('severity' in flaw ? sentenceOf(flaw) : flaw.message)).join('\n'),
    lastTransitionTime: since || formatTimestamp(wallMs),
  }
}

/** Formats a time as RFC 3339 in whole seconds, as Kubernetes does. */
function formatTimestamp(wallMs: number): string {
  return `${new Date(wallMs).toISOString().slice(0, 19)}Z`
}

/** Returns the fields without the null values, which a write removes. */
function present(fields: Fields): Fields {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== null))
}

/**
 * Returns a status without failure details: the messages of members and conditions, and the parenthesized parts of the
 * summary message.
 */
function withoutReasons({ message, ...fields }: Fields): Fields {
  return { ...withoutMessages(fields), message: String(message).replace(/\(.*?\)/g, '') }
}

function withoutMessages(fields: Fields): Fields {
  const kept = Object.entries(fields).filter(([key, value]) => key !== 'message' && value !== null)
  return Object.fromEntries(
    kept.map(([key, value]) => [
      key,
      Array.isArray(value) ? value.map((one) => (isRecord(one) ? withoutMessages(one) : one)) : value,
    ]),
  )
}
