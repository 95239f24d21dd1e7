// SPDX-License-Identifier: Apache-2.0
/**
 * Decides which target a speaker probes next. Retries come first, then on-demand probes, then changed Services, and then
 * the other Services of a node through which a probe has just failed. Periodic probes get every other remaining slot when
 * they are due, so that neither frequent changes nor a large fault can starve them.
 *
 * Only the probes of a burst need no slot of the rate limit. on-demand-request.ts decides which targets get a burst.
 */
import { FairQueue } from '../../../lib/tenant-fair-share.ts'
import { MAX_TARGETS_PER_ROUND } from '../report.ts'

export type ScheduledTarget = Readonly<{ service: string; node: string; address: string }>

/** Limits the priority of bulk changes. Further targets wait for their periodic probe. */
const MAX_CHANGED_TARGETS = 32
const MAX_SUSPECT_TARGETS = 64
/** Time in which each target of a periodic queue is probed once, if it has at most MAX_TARGETS_PER_ROUND. */
const ROUND_MS = { failed: 8000, healthy: 15_000 } as const
/**
 * Interval between periodic probes if a queue has more than MAX_TARGETS_PER_ROUND targets. The interval bounds the CPU
 * usage, but is short enough to detect the fault of a node.
 */
const LARGE_CLUSTER_GAP_MS = 2000
/** Even a single target is probed this often, so that a fault of its node is reported within 20 s. */
const MAX_GAP_MS = 4000

/** Identifies the targets that a fault of a node affects together: those of one node and IP family. */
export function formatPathKey({ node, address }: ScheduledTarget): string {
  return address.includes(':') ? `${node}/ipv6` : node
}

/** Targets that are probed periodically. Each announcing node and IP family is served in turn. */
class PeriodicQueue<Target extends ScheduledTarget> {
  readonly #targets = new FairQueue<Target>()
  readonly #roundMs: number
  #size = 0
  #lastMs = Number.NEGATIVE_INFINITY

  constructor(roundMs: number) {
    this.#roundMs = roundMs
  }

  get dueMs(): number {
    if (this.#size === 0) return Number.POSITIVE_INFINITY

    const isLarge = this.#size > MAX_TARGETS_PER_ROUND
    const gapMs = isLarge ? LARGE_CLUSTER_GAP_MS : Math.min(MAX_GAP_MS, this.#roundMs / this.#size)
    return this.#lastMs + gapMs
  }

  /** Adds a target that is not in the queue. */
  add(target: Target): void {
    this.#targets.add(formatPathKey(target), target)
    this.#size++
  }

  delete(target: Target): void {
    const wasQueued = this.#targets.delete(formatPathKey(target), target)
    if (wasQueued) this.#size--
  }

  takeDue(nowMs: number): Target | undefined {
    if (this.dueMs > nowMs) return undefined

    this.#lastMs = nowMs
    return this.take()
  }

  take(path?: string): Target | undefined {
    const target = this.#targets.take((key) => path === undefined || key === path)
    if (target) this.#size--
    return target
  }
}

/** The queues of a speaker's data path probes. A target is in at most one queue, and taking it removes it. */
export class DataPathSchedule<Target extends ScheduledTarget> {
  /** The due time of each retry. There are few, because no other probe starts while one is due. */
  readonly #retries = new Map<Target, number>()
  /** The due time of the next probe of each burst. There are few, because FlapDetector observes only a few targets. */
  readonly #bursts = new Map<Target, number>()
  readonly #onDemand = new Set<Target>()
  readonly #changed = new Set<Target>()
  readonly #suspect = new Set<Target>()
  readonly #periodic = {
    failed: new PeriodicQueue<Target>(ROUND_MS.failed),
    healthy: new PeriodicQueue<Target>(ROUND_MS.healthy),
  }
  #wasPeriodic = false

  /** The monotonic time at which the next probe that needs a slot is due, or infinity if there is none. */
  get dueMs(): number {
    if (this.#onDemand.size > 0 || this.#changed.size > 0 || this.#suspect.size > 0) return Number.NEGATIVE_INFINITY
    return Math.min(this.#periodic.failed.dueMs, this.#periodic.healthy.dueMs, ...this.#retries.values())
  }

  /** The monotonic time at which the next probe of a burst is due, or infinity if there is none. */
  get burstDueMs(): number {
    return Math.min(...this.#bursts.values())
  }

  addRetry(target: Target, dueMs: number): void {
    this.delete(target)
    this.#retries.set(target, dueMs)
  }

  addBurst(target: Target, dueMs: number): void {
    this.delete(target)
    this.#bursts.set(target, dueMs)
  }

  addOnDemand(target: Target): void {
    this.delete(target)
    this.#onDemand.add(target)
  }

  addChanged(target: Target): void {
    if (this.#changed.size >= MAX_CHANGED_TARGETS) {
      this.addPeriodic(target, 'healthy')
      return
    }

    this.delete(target)
    this.#changed.add(target)
  }

  /** Has a target probed again soon, without delaying changed Services or starving the periodic probes. */
  addSuspect(target: Target): void {
    this.delete(target)
    this.#suspect.add(target)
  }

  addPeriodic(target: Target, queue: 'failed' | 'healthy'): void {
    this.delete(target)
    this.#periodic[queue].add(target)
  }

  /** Gives priority to the targets of a node (`formatPathKey`) that have waited longest in a periodic queue. */
  prioritizePath(path: string, queue: 'failed' | 'healthy'): void {
    for (let count = 0; count < MAX_SUSPECT_TARGETS; count++) {
      const target = this.#periodic[queue].take(path)
      if (!target) return
      this.#suspect.add(target)
    }
  }

  delete(target: Target): void {
    this.#retries.delete(target)
    this.#bursts.delete(target)
    this.#onDemand.delete(target)
    this.#changed.delete(target)
    this.#suspect.delete(target)
    this.#periodic.failed.delete(target)
    this.#periodic.healthy.delete(target)
  }

  /** Removes and returns the targets whose next probe of a burst is due. */
  takeDueBursts(nowMs: number): readonly Target[] {
    const due = [...this.#bursts].flatMap(([target, dueMs]) => (dueMs <= nowMs ? [target] : []))
    for (const target of due) this.#bursts.delete(target)
    return due
  }

  /** Removes and returns the target that gets a slot now, if one is due. */
  take(nowMs: number): Target | undefined {
    const target = this.#findDueRetry(nowMs) ?? getFirst(this.#onDemand) ?? this.#takeInTurn(nowMs)
    if (target) this.delete(target)
    return target
  }

  #findDueRetry(nowMs: number): Target | undefined {
    for (const [target, dueMs] of this.#retries) {
      if (dueMs <= nowMs) return target
    }
    return undefined
  }

  /** Alternates between the periodic probes that are due and the probes of changed or suspect targets. */
  #takeInTurn(nowMs: number): Target | undefined {
    const prioritized = getFirst(this.#changed) ?? getFirst(this.#suspect)
    if (prioritized && this.#wasPeriodic) {
      this.#wasPeriodic = false
      return prioritized
    }

    const { failed, healthy } = this.#periodic
    const earliest = failed.dueMs <= healthy.dueMs ? failed : healthy
    const periodic = earliest.takeDue(nowMs)
    this.#wasPeriodic = periodic !== undefined
    return periodic ?? prioritized
  }
}

function getFirst<Item>(items: ReadonlySet<Item>): Item | undefined {
  return items.values().next().value
}
