// SPDX-License-Identifier: Apache-2.0
/**
 * Black-box probing of the data path: sends TCP SYNs to Services through the nodes that announce them, and reports the
 * results. No announcement depends on them.
 */

import { type DataPathResult, isDataPathFailure } from '../../../diagnostics/data-path-result.ts'
import { runInBackground } from '../../../lib/background-task.ts'
import { type Clock, sleep, type Timer } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import {
  buildDataPathReport,
  type DataPathReport,
  MAX_DATA_PATH_REPORT_AGE_MS,
  MAX_ON_DEMAND_DATA_PATH_TARGETS,
  type OnDemandDataPathRequest,
  type OnDemandDataPathResult,
} from '../report.ts'
import {
  type DataPathResultListener,
  type DataPathTarget,
  type DataPathTargetSpec,
  type DataPathTargetState,
  DataPathTargetTable,
  isSkipped,
} from './target-table.ts'
import type { DataPathTransport } from './transport.ts'

export type DataPathProberOptions = Readonly<{
  /** Returns what this node must currently probe for a Service (`namespace/name`). */
  listTargets(service: string): readonly DataPathTargetSpec[]
  /** Resolves when the rate limit allows one more probe. */
  waitForSlot(): Promise<void>
  transport: Pick<DataPathTransport, 'probe' | 'hasSeenDirectServerReturn'>
  /** Called by `stop`, to close the sockets. */
  onStop?(): void
  clock: Clock
  log: Log
}>

/** Delay between planning a Service and updating its targets, so that a failover completes first. */
const SYNC_DELAY_MS = 2000
/** Targets are updated in small batches, because each Service needs the plan of another node. */
export const SERVICES_PER_BATCH = 32
const BATCH_INTERVAL_MS = 20
/** Long enough to confirm a new failure. */
export const ON_DEMAND_DATA_PATH_TIMEOUT_MS = 12_000
/** Also limits the rate of the probes that an on-demand request sends outside the rate limit. */
const ON_DEMAND_POLL_INTERVAL_MS = 100

export class DataPathProber {
  readonly #options: DataPathProberOptions
  readonly #table = new DataPathTargetTable((previous, current) => this.#notify(previous, current))
  /** The Services whose targets are outdated. The value is false for those that existed when the speaker started. */
  readonly #planned = new Map<string, boolean>()
  readonly #inFlight = new Set<DataPathTarget>()
  readonly #listeners: DataPathResultListener[] = []
  #syncTimer: Timer | null = null
  #probeTimer: Timer | null = null
  /** Monotonic time of the last completed probe, or of the first target. It is null while there is nothing to probe. */
  #progressMs: number | null = null
  #isWaitingForSlot = false
  #isRunning = false

  constructor(options: DataPathProberOptions) {
    this.#options = options
  }

  /**
   * Adds a listener that is called for each target that is added, is removed or gets another outcome. It is not called
   * for a probe that repeats the last outcome. The arguments are valid only during the call.
   */
  listen(listener: DataPathResultListener): void {
    this.#listeners.push(listener)
  }

  /** Returns the current results. Later probes modify the objects. */
  results(): Iterable<DataPathResult> {
    return this.#table.values()
  }

  /**
   * Builds the bounded report of the current results. Takes time linear in the number of targets. If no probe has
   * completed for a long time, the report is dated to the last one, so that readers treat it as out of date.
   */
  report(): DataPathReport {
    const { clock } = this.#options
    const stalledMs = this.#progressMs === null ? 0 : clock.monotonicMs() - this.#progressMs
    const isStalled = stalledMs > MAX_DATA_PATH_REPORT_AGE_MS
    return buildDataPathReport(this.results(), clock.wallMs() - (isStalled ? stalledMs : 0))
  }

  /** Queues a Service whose plan, ports or endpoints may have changed, so that its targets are updated later. */
  onServicePlanned(service: string): void {
    this.#planned.set(service, this.#planned.get(service) ?? this.#isRunning)
    this.#scheduleSync(SYNC_DELAY_MS)
  }

  /** Starts probing. Call it once the speaker announces its addresses. */
  start(): void {
    this.#isRunning = true
    this.#scheduleSync(SYNC_DELAY_MS)
  }

  stop(): void {
    this.#isRunning = false
    this.#syncTimer?.cancel()
    this.#probeTimer?.cancel()
    this.#options.onStop?.()
  }

  /**
   * Probes the named Services, or the targets with failed and then with the oldest results, ahead of all others but within the
   * rate limit. Resolves when each has a new confirmed result, or after `timeoutMs` with those that have one. A
   * target whose failure is not confirmed by then is returned as `pending`. For named Services, the results include the
   * targets that are skipped, and a series of probes looks for intermittent failures. A target that has failed repeatedly
   * is probed outside the rate limit until it fails again or is cleared, which would otherwise take minutes.
   */
  async probeOnDemand(
    { service }: OnDemandDataPathRequest,
    timeoutMs = ON_DEMAND_DATA_PATH_TIMEOUT_MS,
  ): Promise<OnDemandDataPathResult> {
    const { clock } = this.#options
    const all = this.#listRequestedTargets(service)
    const chosen = all.toSorted(compareByUrgency).slice(0, MAX_ON_DEMAND_DATA_PATH_TARGETS)

    const startMs = clock.monotonicMs()
    const startWallMs = clock.wallMs()
    if (service !== null) {
      for (const target of chosen) {
        if (target.outcome === 'ok') this.#table.flaps.observe(target)
      }
    }

    // A retry keeps its delay, or frequent requests would confirm a failure within a moment.
    this.#addOnDemand(chosen.filter((target) => !this.#hasState(target, 'retrying', 'retryingInSeries')))

    const isDone = (target: DataPathTarget) =>
      !this.#table.has(target) || (isFresh(target, startWallMs) && this.#hasState(target, 'settled', 'retrying'))
    while (this.#isRunning && !chosen.every(isDone) && clock.monotonicMs() - startMs < timeoutMs) {
      this.#addOnDemand(chosen.filter((target) => this.#hasState(target, 'inSeries', 'suspected')))
      for (const target of chosen) {
        if (this.#hasState(target, 'suspected', 'recovering') && !this.#inFlight.has(target)) {
          runInBackground('probing the data path', this.#probe(target))
        }
      }
      await sleep(clock, ON_DEMAND_POLL_INTERVAL_MS)
    }

    const results = chosen.flatMap((target) => this.#getOnDemandResult(target, startWallMs) ?? [])
    return { results, omitted: all.length - results.length }
  }

  #listRequestedTargets(service: OnDemandDataPathRequest['service']): readonly DataPathTarget[] {
    if (service === null) return [...this.#table.values()].filter((target) => !isSkipped(target))

    const named = service.split(',', MAX_ON_DEMAND_DATA_PATH_TARGETS)
    for (const key of named) this.#syncService(key)
    return named.flatMap((key) => this.#table.get(key))
  }

  #getOnDemandResult(target: DataPathTarget, startWallMs: number): DataPathResult | null {
    if (!this.#table.has(target)) return null
    if (this.#hasState(target, 'retrying', 'retryingInSeries', 'suspected')) {
      return { ...target, outcome: 'pending', probedAtMs: 0 }
    }

    return isFresh(target, startWallMs) ? target : null
  }

  #hasState(target: DataPathTarget, ...states: DataPathTargetState[]): boolean {
    return states.includes(this.#table.getState(target))
  }

  #addOnDemand(targets: readonly DataPathTarget[]): void {
    for (const target of targets) {
      if (!isSkipped(target) && !this.#inFlight.has(target)) this.#table.schedule.addOnDemand(target)
    }
    this.#probeNext()
  }

  #scheduleSync(delayMs: number): void {
    if (!this.#isRunning || this.#syncTimer) return

    this.#syncTimer = this.#options.clock.after(delayMs, () => {
      this.#syncTimer = null
      for (const service of this.#planned.keys().take(SERVICES_PER_BATCH)) this.#syncService(service)
      if (this.#planned.size > 0) this.#scheduleSync(BATCH_INTERVAL_MS)
      this.#probeNext()
    })
  }

  #syncService(service: string): void {
    const isChange = this.#planned.get(service) ?? true
    this.#planned.delete(service)
    this.#table.set(service, this.#options.listTargets(service), isChange)
  }

  /** Waits until a probe is due and then for a slot, and only then selects the target, so that a new one goes first. */
  #probeNext(): void {
    if (!this.#isRunning || this.#isWaitingForSlot) return

    const { clock } = this.#options
    this.#probeTimer?.cancel()

    const delayMs = this.#table.schedule.dueMs - clock.monotonicMs()
    const isIdle = delayMs === Number.POSITIVE_INFINITY && this.#inFlight.size === 0
    this.#progressMs = isIdle ? null : (this.#progressMs ?? clock.monotonicMs())

    if (delayMs <= 0) runInBackground('probing the data path', this.#probeInNextSlot())
    else if (Number.isFinite(delayMs)) this.#probeTimer = clock.after(Math.ceil(delayMs), () => this.#probeNext())
  }

  async #probeInNextSlot(): Promise<void> {
    const { clock, waitForSlot } = this.#options
    this.#isWaitingForSlot = true
    await waitForSlot()
    this.#isWaitingForSlot = false

    const target = this.#isRunning ? this.#table.schedule.take(clock.monotonicMs()) : undefined
    // The Service may have opted out, or its address may have been released, since its targets were last updated.
    if (target && this.#planned.has(target.service)) this.#syncService(target.service)

    if (target && this.#table.has(target)) await this.#probe(target)
    else this.#probeNext()
  }

  async #probe(target: DataPathTarget): Promise<void> {
    const { clock, transport } = this.#options
    this.#inFlight.add(target)
    this.#probeNext()

    const outcome = await transport.probe(target, { verifiesLink: this.#table.isFailing(target) })
    this.#inFlight.delete(target)
    if (!this.#isRunning) return
    if (outcome !== 'pending') this.#progressMs = clock.monotonicMs()

    // In a large cluster, an address can move between two other nodes without a new plan on this node.
    if (outcome !== 'ok') this.#syncService(target.service)
    if (transport.hasSeenDirectServerReturn) this.#table.flaps.delete(target)
    this.#table.record(target, outcome, { monotonicMs: clock.monotonicMs(), wallMs: clock.wallMs() })

    this.#probeNext()
  }

  #notify(previous: DataPathResult | null, current: DataPathResult | null): void {
    if (current) this.#logChange(previous, current)
    for (const listener of this.#listeners) listener(previous, current)
  }

  /** Logs the start and the end of a failure. */
  #logChange(previous: DataPathResult | null, current: DataPathResult): void {
    const hadFailed = previous !== null && isDataPathFailure(previous.outcome)
    const hasRecovered = hadFailed && current.outcome === 'ok'
    const isNewFailure = !hadFailed && isDataPathFailure(current.outcome)
    if (!hasRecovered && !isNewFailure) return

    const { service, address, port, node, protocol, outcome } = current
    const subject = `the data path probe of ${address} port ${port} through ${node}`
    const fields = { service, ips: [address], node, protocol }
    if (hasRecovered) this.#options.log.info(`${subject} no longer fails`, { event: 'dataPathRecovered', ...fields })
    else this.#options.log.warn(`${subject} failed: ${outcome}`, { event: 'dataPathFailed', ...fields })
  }
}

/** Reports whether a target has been probed since the given time, or cannot be probed. */
function isFresh(target: DataPathTarget, sinceWallMs: number): boolean {
  return isSkipped(target) || target.outcome === 'noPeerOnLink' || target.probedAtMs >= sinceWallMs
}

/** Orders failed targets first, and the others by the age of their results. */
function compareByUrgency(a: DataPathTarget, b: DataPathTarget): number {
  const hasFailed = isDataPathFailure(a.outcome)
  if (hasFailed !== isDataPathFailure(b.outcome)) return hasFailed ? -1 : 1

  return a.probedAtMs - b.probedAtMs
}
