// SPDX-License-Identifier: Apache-2.0
/**
 * Black-box probing of the data path: sends TCP SYNs to Services through the nodes that announce them, and reports the
 * results. No announcement depends on the results.
 *
 * Every probe takes the same way. The schedule says which target is due, `#dispatch` starts its probe, and the target
 * table records the outcome and puts the target back into the schedule.
 */

import { type DataPathResult, isDataPathFailure } from '../../../findings/data-path-result.ts'
import { runInBackground } from '../../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, type Timer } from '../../../lib/clock.ts'
import { Listeners } from '../../../lib/listeners.ts'
import type { Log } from '../../../lib/log.ts'
import {
  buildDataPathReport,
  type DataPathReport,
  MAX_DATA_PATH_REPORT_AGE_MS,
  MAX_ON_DEMAND_DATA_PATH_TARGETS,
  type OnDemandDataPathRequest,
  type OnDemandDataPathResult,
} from '../report.ts'
import { OnDemandRequest } from './on-demand-request.ts'
import {
  type DataPathResultListener,
  type DataPathTarget,
  type DataPathTargetSpec,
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
export const SERVICES_PER_BATCH = 8
const BATCH_INTERVAL_MS = 5
/** Long enough to confirm a new failure. */
export const ON_DEMAND_DATA_PATH_TIMEOUT_MS = 12_000

export class DataPathProber {
  readonly #options: DataPathProberOptions
  readonly #table = new DataPathTargetTable((previous, current) => this.#notify(previous, current))
  /**
   * The Services whose targets are outdated. The value says whether the Service has changed while the prober was
   * running, which gives its probes priority. It is false for the Services that existed when the speaker started.
   */
  readonly #outdatedServices = new Map<string, boolean>()
  readonly #inFlight = new Set<DataPathTarget>()
  /** The on-demand requests that wait for results, each with the function that ends its wait. */
  readonly #requests = new Map<OnDemandRequest, () => void>()
  readonly #listeners = new Listeners<Parameters<DataPathResultListener>>()
  #syncTimer: Timer | null = null
  #dispatchTimer: Timer | null = null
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
    this.#listeners.add(listener)
  }

  /** Returns the current results. Later probes modify the objects. */
  results(): Iterable<DataPathResult> {
    return this.#table.values().map((target) => this.#table.toReported(target))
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
    this.#outdatedServices.getOrInsert(service, this.#isRunning)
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
    this.#dispatchTimer?.cancel()
    for (const endWait of this.#requests.values()) endWait()
    this.#options.onStop?.()
  }

  /**
   * Probes the named Services ahead of all others. Without a name, it probes the targets that most need it. Resolves
   * when each target has a new confirmed result, or after `timeoutMs` with the results so far. A failure that is not
   * confirmed by then is returned as `pending`.
   *
   * For named Services, the results include the skipped targets, and a series of probes looks for intermittent failures.
   */
  async probeOnDemand(
    { service }: OnDemandDataPathRequest,
    timeoutMs = ON_DEMAND_DATA_PATH_TIMEOUT_MS,
  ): Promise<OnDemandDataPathResult> {
    const { clock } = this.#options
    const request = new OnDemandRequest(this.#table, this.#listRequestedTargets(service), clock.wallMs())
    if (!this.#isRunning) return request.buildResult()

    if (service !== null) request.startSeries()
    for (const target of request.targets) {
      if (!this.#inFlight.has(target)) request.scheduleFirstProbe(target, clock.monotonicMs())
    }

    const answered = Promise.withResolvers<void>()
    this.#requests.set(request, answered.resolve)
    this.#dispatch()
    await awaitWithTimeout(clock, timeoutMs, answered.promise)
    this.#requests.delete(request)

    return request.buildResult()
  }

  #listRequestedTargets(service: OnDemandDataPathRequest['service']): readonly DataPathTarget[] {
    if (service === null) return [...this.#table.values()].filter((target) => !isSkipped(target))

    const named = service.split(',', MAX_ON_DEMAND_DATA_PATH_TARGETS)
    for (const key of named) this.#syncService(key)
    return named.flatMap((key) => this.#table.get(key))
  }

  /** Updates the targets of the outdated Services after `delayMs`, in batches so that other work can run in between. */
  #scheduleSync(delayMs: number): void {
    if (!this.#isRunning || this.#syncTimer) return

    this.#syncTimer = this.#options.clock.after(delayMs, () => {
      this.#syncTimer = null
      for (const service of this.#outdatedServices.keys().take(SERVICES_PER_BATCH)) this.#syncService(service)
      if (this.#outdatedServices.size > 0) this.#scheduleSync(BATCH_INTERVAL_MS)
      this.#dispatch()
    })
  }

  #syncService(service: string): void {
    const isChange = this.#outdatedServices.get(service) ?? true
    this.#outdatedServices.delete(service)
    this.#table.set(service, this.#options.listTargets(service), isChange)
  }

  /**
   * Starts the probes that are due, sets the timer for the next probe, and ends the requests that are answered. It is
   * called whenever the schedule or a result may have changed.
   */
  #dispatch(): void {
    if (!this.#isRunning) return
    const { clock } = this.#options
    const { schedule } = this.#table
    const nowMs = clock.monotonicMs()

    // The probes of a burst, a quick series for an on-demand request, start at once. Any other probe first waits for a
    // slot of the rate limit.
    for (const target of schedule.takeDueBursts(nowMs)) this.#startProbe(target)
    if (schedule.dueMs <= nowMs && !this.#isWaitingForSlot) {
      runInBackground('probing the data path', this.#probeInNextSlot())
    }

    // The end of the wait for a slot calls this method again, so only a burst needs the timer until then.
    const nextMs = this.#isWaitingForSlot ? schedule.burstDueMs : Math.min(schedule.dueMs, schedule.burstDueMs)
    this.#dispatchTimer?.cancel()
    this.#dispatchTimer = Number.isFinite(nextMs)
      ? clock.after(Math.ceil(nextMs - nowMs), () => this.#dispatch())
      : null

    // The time of the last progress lets `report` detect stalled probes. A prober with nothing to do is not stalled.
    const isIdle = this.#dispatchTimer === null && !this.#isWaitingForSlot && this.#inFlight.size === 0
    this.#progressMs = isIdle ? null : (this.#progressMs ?? nowMs)

    for (const [request, endWait] of this.#requests) {
      if (request.isAnswered) endWait()
    }
  }

  /** Selects the target only after the wait for a slot, so that a target that has become urgent meanwhile goes first. */
  async #probeInNextSlot(): Promise<void> {
    const { clock, waitForSlot } = this.#options
    this.#isWaitingForSlot = true
    await waitForSlot()
    this.#isWaitingForSlot = false
    if (!this.#isRunning) return

    const target = this.#table.schedule.take(clock.monotonicMs())
    if (target) this.#startProbe(target)
    this.#dispatch()
  }

  #startProbe(target: DataPathTarget): void {
    // Two probes at once would count one short fault twice. The running probe puts the target back into the schedule.
    if (this.#inFlight.has(target)) return

    // The Service may have opted out, or its address may have been released, since its targets were last updated.
    if (this.#outdatedServices.has(target.service)) this.#syncService(target.service)
    if (this.#table.has(target)) runInBackground('probing the data path', this.#probe(target))
  }

  async #probe(target: DataPathTarget): Promise<void> {
    const { clock, transport } = this.#options
    this.#inFlight.add(target)
    const outcome = await transport.probe(target, { verifiesLink: this.#table.isFailing(target) })
    this.#inFlight.delete(target)
    if (!this.#isRunning) return

    const nowMs = clock.monotonicMs()
    const couldNotSend = outcome === 'pending'
    if (!couldNotSend) this.#progressMs = nowMs

    // In a large cluster, an address can move between two other nodes without a new plan on this node.
    if (outcome !== 'ok') this.#syncService(target.service)

    // With direct server return, the replies of Pods on this node are never seen, so occasional failures are normal.
    if (transport.hasSeenDirectServerReturn) this.#table.flaps.delete(target)
    this.#table.record(target, outcome, { monotonicMs: nowMs, wallMs: clock.wallMs() })

    for (const request of this.#requests.keys()) {
      if (request.targets.includes(target)) request.scheduleNextProbe(target, nowMs)
    }
    this.#dispatch()
  }

  #notify(previous: DataPathResult | null, current: DataPathResult | null): void {
    if (current) this.#logChange(previous, current)
    this.#listeners.emit(previous, current)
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
