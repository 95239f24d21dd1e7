// SPDX-License-Identifier: Apache-2.0
/** Publishes the results of this speaker's data path probes: in its ConfigurationState and as Events. */

import {
  DATA_PATH_EVENT_INTERVAL_MS,
  DATA_PATH_REPORT_INTERVAL_MS,
  type DataPathResult,
  isDataPathFailure,
} from '../../../findings/data-path-result.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'
import type { EventWrite } from '../../../lib/kube-object.ts'
import { describeFailedPath } from '../messages.ts'
import { type DataPathReport, getDataPathTargetKey } from '../report.ts'

export type DataPathReporterOptions = Readonly<{
  /** The node of this speaker, which sends the probes. */
  node: string
  buildReport(): DataPathReport
  /** Returns the UID of a Service (`namespace/name`), if it is known. */
  getUid(service: string): string | undefined
  publish(report: DataPathReport): void
  event(event: EventWrite): void
  clock: Clock
}>

/**
 * Decides when a change is published. The report follows the change by `delayMs`, so that changes that come together
 * share a write. It follows the previous report by at least `spacingMs`, so that the write rate does not depend on the
 * number of Services.
 */
const PACING = {
  failure: { delayMs: 500, spacingMs: 5000 },
  other: { delayMs: 5000, spacingMs: 60_000 },
  refresh: { delayMs: 0, spacingMs: DATA_PATH_REPORT_INTERVAL_MS },
} as const

/** Decides when to publish the results of the data path probes, and emits an Event when a probe fails or recovers. */
export class DataPathReporter {
  readonly #options: DataPathReporterOptions
  /**
   * Monotonic time of the last Event about each failure. An entry outlives its target, because the prober replaces the
   * targets of a Service whose endpoints change.
   */
  readonly #lastEventMs = new Map<string, number>()
  #report: DataPathReport = { updatedAtMs: 0, nodes: [], results: [] }
  #publishedAtMs = Number.NEGATIVE_INFINITY
  #next: Readonly<{ dueMs: number; timer: Timer }> | null = null
  #isClosed = false

  constructor(options: DataPathReporterOptions) {
    this.#options = options
  }

  /** The last published report. Metrics read it, so that a scrape does not iterate over all Services. */
  get report(): DataPathReport {
    return this.#report
  }

  /** Handles a target that is added (`previous` is null), is removed (`current` is null) or has another outcome. */
  onChange(previous: DataPathResult | null, current: DataPathResult | null): void {
    const hadFailed = previous !== null && isDataPathFailure(previous.outcome)
    const isFailing = current !== null && isDataPathFailure(current.outcome)
    const concernsClosedPort = current?.outcome === 'closed' || previous?.outcome === 'closed'
    this.#schedule(hadFailed || isFailing || concernsClosedPort ? 'failure' : 'other')

    if (isFailing) {
      this.#emitFailure(current)
    } else if (current?.outcome === 'ok') {
      const hadEvent = this.#lastEventMs.delete(getDataPathTargetKey(current))
      if (hadEvent || hadFailed) this.#emitRecovery(current)
    }
  }

  close(): void {
    this.#isClosed = true
    this.#next?.timer.cancel()
  }

  /** Emits the Event for a failed probe, unless there is a recent one. Does nothing for other results. */
  #emitFailure(result: DataPathResult): void {
    const { service, outcome } = result
    const key = getDataPathTargetKey(result)
    const nowMs = this.#options.clock.monotonicMs()
    const lastMs = this.#lastEventMs.get(key) ?? Number.NEGATIVE_INFINITY
    if (!isDataPathFailure(outcome) || nowMs - lastMs < DATA_PATH_EVENT_INTERVAL_MS) return
    this.#lastEventMs.set(key, nowMs)

    // An Event names no cause: a speaker reads no NetworkPolicies, and tenants must not learn about other Services.
    const symptom = describeFailedPath(result, outcome, this.#options.node)
    const message = `${symptom} An administrator can find the cause with kubectl metallb doctor.`
    this.#options.event({ ...this.#buildEventTarget(service), type: 'Warning', reason: 'dataPathFailed', message })
  }

  #emitRecovery({ service, address, port, node }: DataPathResult): void {
    const message = `At ${address}, port ${port} connects through ${node} again (probed from ${this.#options.node}).`
    this.#options.event({ ...this.#buildEventTarget(service), type: 'Normal', reason: 'dataPathRecovered', message })
  }

  #buildEventTarget(service: string): Pick<EventWrite, 'object' | 'uid'> {
    const [namespace = '', name = ''] = service.split('/')
    const uid = this.#options.getUid(service)
    return { object: { kind: 'Service', namespace, name }, ...(uid && { uid }) }
  }

  #schedule(cause: keyof typeof PACING): void {
    const { clock } = this.#options
    const { delayMs, spacingMs } = PACING[cause]
    const nowMs = clock.monotonicMs()
    const dueMs = Math.max(nowMs + delayMs, this.#publishedAtMs + spacingMs)
    if (this.#isClosed || (this.#next && this.#next.dueMs <= dueMs)) return

    this.#next?.timer.cancel()
    this.#next = { dueMs, timer: clock.after(dueMs - nowMs, () => this.#publish()) }
  }

  #publish(): void {
    const { clock, buildReport } = this.#options
    this.#next = null
    this.#publishedAtMs = clock.monotonicMs()

    this.#report = buildReport()
    this.#options.publish(this.#report)

    for (const [key, atMs] of this.#lastEventMs) {
      if (this.#publishedAtMs - atMs >= DATA_PATH_EVENT_INTERVAL_MS) this.#lastEventMs.delete(key)
    }

    // Repeat the Event of a persistent failure, because the API server deletes old Events.
    for (const result of this.#report.results) this.#emitFailure(result)

    if (this.#report.nodes.length > 0) this.#schedule('refresh')
  }
}
