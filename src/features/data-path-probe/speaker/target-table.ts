// SPDX-License-Identifier: Apache-2.0
/**
 * Holds the targets of a speaker's data path probes, turns single probes into confirmed results, and schedules the next
 * probe of each target. It performs no I/O.
 */

import {
  type DataPathOutcome,
  type DataPathResult,
  type DataPathSkipReason,
  isDataPathFailure,
} from '../../../findings/data-path-result.ts'
import type { DataPathAssignment, LocalPods } from '../plan.ts'
import { FlapDetector } from './flap-detector.ts'
import { DataPathSchedule, formatPathKey } from './schedule.ts'
import type { DataPathAttemptOutcome } from './transport.ts'

/** What to probe. A target with a skip reason has port 0 and is never probed. */
export type DataPathTargetSpec = DataPathAssignment &
  Readonly<{
    port: number
    outcome: 'pending' | DataPathSkipReason
    /** A hash of the Service's endpoints and policy. A result applies only to the revision that was probed. */
    revision: number
    /** Whether the Service also has a port that is not probed, such as a UDP port, and may work without this one. */
    hasUnprobedPort?: boolean | undefined
    localPods?: LocalPods | undefined
  }>

export type DataPathTarget = Omit<DataPathTargetSpec, 'outcome'> &
  Pick<DataPathResult, 'service'> & { outcome: DataPathOutcome; probedAtMs: number }

/**
 * How far the probes of a target are from a confirmed result. A "series" is a run of additional probes that looks for
 * intermittent failures.
 */
export type DataPathTargetState =
  /** The outcome needs no confirmation, whether it is good or bad. */
  | 'settled'
  /** The last probe has failed, and retries must confirm that. */
  | 'retrying'
  /** The target works, and is in a series. */
  | 'inSeries'
  /** The last probe has passed, after repeated failures in a series that are too few to report. */
  | 'suspected'
  /** The target was reported after repeated failures, and may have been repaired. */
  | 'recovering'

/** Called when the outcome of a target changes. `previous` is null for a new target, and `current` for a removed one. */
export type DataPathResultListener = (previous: DataPathResult | null, current: DataPathResult | null) => void

export type ProbeTime = Readonly<{ monotonicMs: number; wallMs: number }>

/** Consecutive failed probes. `isIsolated` is set once another target of the same node has passed between two of them. */
type FailureStreak = Readonly<{ count: number; lastMs: number; isIsolated: boolean }>

export const RETRY_DELAY_MS = 2000
/**
 * Number of consecutive failed probes that confirm a failure. These probes span several seconds, which gives Kubernetes
 * time to remove the endpoint of a Pod that has exited.
 */
export const ATTEMPTS_TO_CONFIRM = 3
/** A target that has never passed gets more time, because kube-proxy and a new Pod may lag behind the API server. */
const ATTEMPTS_TO_CONFIRM_NEW = 5
/**
 * Number of consecutive failed probes that turn an intermittent failure into a complete one. It is high, because an
 * intermittent failure causes shorter runs by chance.
 */
const ATTEMPTS_TO_CONFIRM_FLAPPING = 10
const MIN_PRIORITIZE_INTERVAL_MS = 60_000

export class DataPathTargetTable {
  readonly schedule = new DataPathSchedule<DataPathTarget>()
  readonly flaps = new FlapDetector<DataPathTarget>()
  readonly #onChange: DataPathResultListener
  readonly #targets = new Map<string, readonly DataPathTarget[]>()
  readonly #streaks = new Map<DataPathTarget, FailureStreak>()
  /** Counts the consecutive probes with the outcome `noReplyWithEbpf`, until that outcome is confirmed. */
  readonly #silentCounts = new WeakMap<DataPathTarget, number>()
  /** The wall-clock time at which the current failure of a target was confirmed. */
  readonly #failedAtMs = new WeakMap<DataPathTarget, number>()
  /** By `formatPathKey`: when a probe last passed, and when the targets of that path last got priority. */
  readonly #passedMs = new Map<string, number>()
  readonly #prioritizedMs = new Map<string, number>()

  constructor(onChange: DataPathResultListener) {
    this.#onChange = onChange
  }

  get(service: string): readonly DataPathTarget[] {
    return this.#targets.get(service) ?? []
  }

  /** Reports whether a target has been neither replaced nor removed. */
  has(target: DataPathTarget): boolean {
    return this.get(target.service).includes(target)
  }

  *values(): Generator<DataPathTarget> {
    for (const targets of this.#targets.values()) yield* targets
  }

  /** Returns the result to publish. A failure has the time of the probe that confirmed it, which tells its age. */
  toReported(target: DataPathTarget): DataPathResult {
    const probedAtMs = this.#failedAtMs.get(target)
    return probedAtMs === undefined ? target : { ...target, probedAtMs }
  }

  isFailing(target: DataPathTarget): boolean {
    return this.#streaks.has(target) || this.#silentCounts.has(target)
  }

  /** Returns the state of a target. One that is skipped or has been removed is `settled`. */
  getState(target: DataPathTarget): DataPathTargetState {
    const { flaps } = this
    if (this.isFailing(target)) return isDataPathFailure(target.outcome) ? 'settled' : 'retrying'
    if (target.outcome === 'ok' && flaps.isObserved(target)) return flaps.isSuspected(target) ? 'suspected' : 'inSeries'
    return flaps.isFlapping(target) || flaps.isSuspected(target) ? 'recovering' : 'settled'
  }

  /** Replaces the targets of a Service. Unchanged targets keep their results. With `isChange`, new targets get priority. */
  set(service: string, specs: readonly DataPathTargetSpec[], isChange: boolean): void {
    const before = this.get(service)
    const targets = specs.map((spec) => before.find((old) => isSameTarget(old, spec)) ?? createTarget(service, spec))
    if (targets.length > 0) this.#targets.set(service, targets)
    else this.#targets.delete(service)

    const removed = before.filter((target) => !targets.includes(target))
    for (const target of removed) {
      this.schedule.delete(target)
      this.#streaks.delete(target)
      this.flaps.delete(target)
      this.#onChange(target, null)
    }

    const added = targets.filter((target) => !before.includes(target))
    for (const target of added) {
      if (!isSkipped(target)) {
        if (isChange) this.schedule.addChanged(target)
        else this.schedule.addPeriodic(target, 'healthy')
      }
      this.#onChange(null, target)
    }
  }

  /** Records a single probe and schedules the next one. It is ignored if the target has been replaced meanwhile. */
  record(target: DataPathTarget, outcome: DataPathAttemptOutcome, time: ProbeTime): void {
    if (!this.has(target)) return

    // A missing reply changes the exit status of `doctor`, so it is confirmed like a failure.
    const silentCount = (this.#silentCounts.get(target) ?? 0) + 1
    if (outcome === 'noReplyWithEbpf' && target.outcome !== outcome && silentCount < getAttemptsToConfirm(target)) {
      this.#silentCounts.set(target, silentCount)
      this.schedule.addRetry(target, time.monotonicMs + RETRY_DELAY_MS)
      return
    }

    this.#silentCounts.delete(target)
    if (isDataPathFailure(outcome)) this.#recordFailure(target, outcome, time)
    else if (outcome === 'ok') this.#recordPass(target, time)
    else this.#recordInconclusive(target, outcome, outcome === 'noReplyWithEbpf' ? time.wallMs : 0)
  }

  /** Records an outcome that says nothing about the node. */
  #recordInconclusive(target: DataPathTarget, outcome: DataPathOutcome, probedAtMs: number): void {
    this.#streaks.delete(target)
    this.flaps.delete(target)
    this.schedule.addPeriodic(target, 'healthy')
    this.#setOutcome(target, outcome, probedAtMs)
  }

  #recordPass(target: DataPathTarget, { monotonicMs, wallMs }: ProbeTime): void {
    const streak = this.#streaks.get(target)
    const didLastProbeFail = streak !== undefined
    const hadConfirmedFailure = isCompleteFailure(target.outcome)
    this.#streaks.delete(target)

    // A failure that ended before it was confirmed may be intermittent, so the target is probed more often for a while.
    if (didLastProbeFail && target.outcome === 'ok') this.flaps.observe(target)
    this.flaps.recordPass(target, didLastProbeFail)

    if (this.flaps.isObserved(target)) this.schedule.addSuspect(target)
    else this.schedule.addPeriodic(target, 'healthy')
    this.#setOutcome(target, this.flaps.isFlapping(target) ? 'intermittent' : 'ok', wallMs)

    const path = formatPathKey(target)
    this.#passedMs.set(path, monotonicMs)
    if (!hadConfirmedFailure) return

    // The end of a failure suggests that the other failures through the node have ended, too.
    this.schedule.prioritizePath(path, 'failed')
    const mayHaveBeenNodeFault = !streak?.isIsolated
    if (mayHaveBeenNodeFault) this.#withdrawNodeFailures(path)
  }

  /**
   * Counts a failed probe. The outcome of the target changes only after several failures in a row, and until then the
   * probe is retried. A refused port of a Service that may work on other ports is taken to be unused, and is `closed`.
   */
  #recordFailure(target: DataPathTarget, outcome: DataPathOutcome, { monotonicMs, wallMs }: ProbeTime): void {
    const path = formatPathKey(target)
    const streak = this.#streaks.get(target)
    const count = (streak?.count ?? 0) + 1
    const lastPassThroughNodeMs = this.#passedMs.get(path) ?? -Infinity
    const hasOtherTargetPassed = streak !== undefined && lastPassThroughNodeMs > streak.lastMs
    const isIsolated = streak?.isIsolated === true || hasOtherTargetPassed
    this.#streaks.set(target, { count, lastMs: monotonicMs, isIsolated })

    // kube-proxy rejects a port without endpoints with an ICMP message, and a Pod that does not listen with a reset.
    const isRefused = outcome === 'reset' || outcome === 'unreachable'
    const otherPorts = isRefused ? this.#listOtherPorts(target) : []
    const mayOtherPortWork = target.hasUnprobedPort || otherPorts.some((other) => other.outcome === 'ok')
    // A target under observation may be flapping, so its refusals count as failures.
    const isUnusedPort = isRefused && mayOtherPortWork && !this.flaps.isObserved(target)
    const isKnownUnusedPort = isUnusedPort && target.outcome === 'closed'

    const isNewFailure = !streak && !isKnownUnusedPort
    if (isNewFailure) this.#prioritizeRelated(path, otherPorts, monotonicMs)

    const isConfirmed = count >= getAttemptsToConfirm(target) || isKnownUnusedPort || isDataPathFailure(target.outcome)
    if (!isConfirmed) {
      this.schedule.addRetry(target, monotonicMs + RETRY_DELAY_MS)
      return
    }

    if (isUnusedPort) {
      this.#recordInconclusive(target, 'closed', wallMs)
      return
    }

    this.schedule.addPeriodic(target, 'failed')
    // After this many failures in a row, the failure is no longer intermittent.
    if (count >= ATTEMPTS_TO_CONFIRM_FLAPPING) this.flaps.delete(target)
    this.#setOutcome(target, this.flaps.isFlapping(target) ? 'intermittent' : outcome, wallMs)
  }

  /**
   * Returns the targets for the Service's other ports at the same address and node. A target whose last probe has
   * failed is left out.
   */
  #listOtherPorts({ service, address, node, port }: DataPathTarget): readonly DataPathTarget[] {
    return this.get(service).filter(
      (other) => other.address === address && other.node === node && other.port !== port && !this.isFailing(other),
    )
  }

  /** Gives priority to the targets that may share a new failure, because their results may be older than its cause. */
  #prioritizeRelated(path: string, otherPorts: readonly DataPathTarget[], monotonicMs: number): void {
    for (const other of otherPorts) this.schedule.addRetry(other, monotonicMs)

    const lastPrioritizedMs = this.#prioritizedMs.get(path) ?? -Infinity
    if (monotonicMs - lastPrioritizedMs < MIN_PRIORITIZE_INTERVAL_MS) return
    this.#prioritizedMs.set(path, monotonicMs)
    this.schedule.prioritizePath(path, 'healthy')
  }

  /**
   * Sets the failed targets of a node back to `pending` after the node has recovered. Probing them all again would take
   * minutes under the rate limit. A target stays failed if it failed while other Services of the node worked.
   */
  #withdrawNodeFailures(path: string): void {
    for (const [target, { isIsolated }] of this.#streaks) {
      if (isIsolated || formatPathKey(target) !== path || !isCompleteFailure(target.outcome)) continue

      this.#streaks.delete(target)
      this.#setOutcome(target, 'pending', 0)
    }
  }

  #setOutcome(target: DataPathTarget, outcome: DataPathOutcome, probedAtMs: number): void {
    const previous = target.outcome === outcome ? null : { ...target }
    target.outcome = outcome
    target.probedAtMs = probedAtMs
    if (isDataPathFailure(outcome)) this.#failedAtMs.getOrInsert(target, probedAtMs)
    else this.#failedAtMs.delete(target)

    if (previous) this.#onChange(previous, target)
  }
}

/** Reports whether a target only records a skip reason. */
export function isSkipped({ port }: Pick<DataPathTargetSpec, 'port'>): boolean {
  return port === 0
}

function getAttemptsToConfirm({ outcome }: DataPathTarget): number {
  return outcome === 'ok' ? ATTEMPTS_TO_CONFIRM : ATTEMPTS_TO_CONFIRM_NEW
}

function isCompleteFailure(outcome: DataPathOutcome): boolean {
  return isDataPathFailure(outcome) && outcome !== 'intermittent'
}

/** Lists each field, because an object that is built with spread syntax takes more memory. */
function createTarget(service: string, spec: DataPathTargetSpec): DataPathTarget {
  const { address, node, protocol, nextHop, nodeAddress, isBalanced, port, revision, hasUnprobedPort, outcome } = spec
  return {
    service,
    address,
    node,
    protocol,
    nextHop,
    nodeAddress,
    isBalanced,
    port,
    revision,
    hasUnprobedPort,
    localPods: spec.localPods,
    outcome,
    probedAtMs: 0,
  }
}

/** Ignores the outcome of a probed target. The outcome of a skipped one is its skip reason, which must match. */
function isSameTarget(target: DataPathTarget, spec: DataPathTargetSpec): boolean {
  const fields = [
    'address',
    'node',
    'protocol',
    'nextHop',
    'nodeAddress',
    'isBalanced',
    'port',
    'revision',
    'hasUnprobedPort',
    'localPods',
  ] as const
  const hasSameFields = fields.every((field) => target[field] === spec[field])
  if (!hasSameFields) return false

  return isSkipped(spec) ? target.outcome === spec.outcome : true
}
