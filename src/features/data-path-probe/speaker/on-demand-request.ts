// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks one request for fresh results, such as that of `doctor --probe`. A request sends no probe itself. It moves its
 * targets ahead in the schedule, and tells when they all have a confirmed result.
 */

import { type DataPathResult, isDataPathFailure } from '../../../findings/data-path-result.ts'
import { MAX_ON_DEMAND_DATA_PATH_TARGETS, type OnDemandDataPathResult } from '../report.ts'
import { type DataPathTarget, type DataPathTargetState, type DataPathTargetTable, isSkipped } from './target-table.ts'

/** Pause before each probe of a burst. It limits the rate of the probes that do not wait for a slot. */
export const BURST_PAUSE_MS = 100

type StateHandling = Readonly<{
  /**
   * When the target is probed next. `asUsual` keeps its normal schedule. `nextSlot` uses the next slot of the rate
   * limit. `burst` probes it in a quick series that bypasses the rate limit.
   */
  nextProbe: 'asUsual' | 'nextSlot' | 'burst'
  /** Whether the target has a failure that is not confirmed. If the request ends in this state, it returns `pending`. */
  isInDoubt: boolean
}>

const HANDLING_BY_STATE: Readonly<Record<DataPathTargetState, StateHandling>> = {
  settled: { nextProbe: 'asUsual', isInDoubt: false },
  // A retry keeps its delay, or frequent requests would confirm a failure within a moment.
  retrying: { nextProbe: 'asUsual', isInDoubt: true },
  inSeries: { nextProbe: 'nextSlot', isInDoubt: false },
  // Within the rate limit, it would take minutes until these targets fail again or are cleared.
  suspected: { nextProbe: 'burst', isInDoubt: true },
  recovering: { nextProbe: 'burst', isInDoubt: false },
}

export class OnDemandRequest {
  /** The targets that are probed: first those that have failed, and then those with the oldest results. */
  readonly targets: readonly DataPathTarget[]
  readonly #table: DataPathTargetTable
  readonly #candidateCount: number
  readonly #startWallMs: number

  constructor(table: DataPathTargetTable, candidates: readonly DataPathTarget[], startWallMs: number) {
    this.targets = candidates.toSorted(compareByUrgency).slice(0, MAX_ON_DEMAND_DATA_PATH_TARGETS)
    this.#table = table
    this.#candidateCount = candidates.length
    this.#startWallMs = startWallMs
  }

  /** Whether each target has a fresh result that needs no confirmation, or has been removed. */
  get isAnswered(): boolean {
    const remaining = this.targets.filter((target) => this.#table.has(target))
    return remaining.every((target) => this.#isFresh(target) && this.#table.getState(target) === 'settled')
  }

  /** Starts a series of probes for each target that works, to look for intermittent failures. */
  startSeries(): void {
    for (const target of this.targets) {
      if (target.outcome === 'ok') this.#table.flaps.observe(target)
    }
  }

  /** Schedules the first probe of a target. Even a settled target needs one, because its result is old. */
  scheduleFirstProbe(target: DataPathTarget, nowMs: number): void {
    if (isSkipped(target)) return

    if (this.#table.getState(target) === 'settled') this.#table.schedule.addOnDemand(target)
    else this.scheduleNextProbe(target, nowMs)
  }

  /** Moves a target ahead in the schedule if its state calls for another probe. */
  scheduleNextProbe(target: DataPathTarget, nowMs: number): void {
    const { nextProbe } = HANDLING_BY_STATE[this.#table.getState(target)]
    if (nextProbe === 'nextSlot') this.#table.schedule.addOnDemand(target)
    else if (nextProbe === 'burst') this.#table.schedule.addBurst(target, nowMs + BURST_PAUSE_MS)
  }

  /** Returns the results so far. A target that has no fresh result yet counts as omitted. */
  buildResult(): OnDemandDataPathResult {
    const results = this.targets.flatMap((target) => this.#getResult(target) ?? [])
    return { results, omitted: this.#candidateCount - results.length }
  }

  #getResult(target: DataPathTarget): DataPathResult | null {
    if (!this.#table.has(target)) return null

    const { isInDoubt } = HANDLING_BY_STATE[this.#table.getState(target)]
    if (isInDoubt) return { ...target, outcome: 'pending', probedAtMs: 0 }
    return this.#isFresh(target) ? target : null
  }

  /** Reports whether a target has been probed since the start of the request, or cannot be probed. */
  #isFresh(target: DataPathTarget): boolean {
    return isSkipped(target) || target.outcome === 'noPeerOnLink' || target.probedAtMs >= this.#startWallMs
  }
}

/** Orders failed targets first, and the others by the age of their results. */
function compareByUrgency(a: DataPathTarget, b: DataPathTarget): number {
  const hasFailed = isDataPathFailure(a.outcome)
  if (hasFailed !== isDataPathFailure(b.outcome)) return hasFailed ? -1 : 1

  return a.probedAtMs - b.probedAtMs
}
