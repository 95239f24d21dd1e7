// SPDX-License-Identifier: Apache-2.0

import { Job } from '../../daemon/job.ts'
import { describeCode } from '../../findings/catalogue.ts'
import type { Finding } from '../../findings/finding.ts'
import type { Clock } from '../../lib/clock.ts'

/** Debounce delay, so that changes within this time share one check run. */
const DEBOUNCE_MS = 2500
/**
 * Time for which a finding must persist before it is reported, because speakers briefly lose contact while they start
 * or stop.
 */
const MIN_FINDING_AGE_MS = 7500
/**
 * Interval of the checks while the node has a finding. Polling clears a finding whose cause ends without an event. The
 * interval is long because a working node may have a finding permanently, and some checks read the routing tables.
 */
const DEFAULT_POLL_INTERVAL_MS = 30_000

export type NodeCheckRunnerOptions = Readonly<{
  clock: Clock
  runChecks(): readonly Finding[]
  /** Called after each check run with all findings that have persisted long enough. */
  report(findings: readonly Finding[]): void
}>

/**
 * Runs the node checks after each change and reports the findings that persist. A healthy node runs no checks between
 * changes.
 */
export class NodeCheckRunner {
  readonly #options: NodeCheckRunnerOptions
  readonly #job: Job
  /** The time at which each finding of the last run was first observed. */
  #sinceMs: ReadonlyMap<string, number> = new Map()
  #reported: readonly Finding[] = []

  constructor(options: NodeCheckRunnerOptions) {
    this.#options = options
    this.#job = new Job({ name: 'checking the node', run: () => this.#run(), clock: options.clock })
  }

  /** Schedules a check run because an input has changed. Further calls never postpone a scheduled run. */
  trigger(): void {
    this.#job.triggerAfter(DEBOUNCE_MS)
  }

  close(): void {
    this.#job.close()
  }

  /** Runs the checks, reports the findings that have persisted long enough, and schedules the next run. */
  #run(): void {
    const { clock, runChecks, report } = this.#options
    const nowMs = clock.monotonicMs()
    const findings = runChecks()

    // A finding that the previous run also had keeps its start time. Findings that have disappeared are forgotten.
    const keys = findings.map(getFindingKey)
    this.#sinceMs = new Map(keys.map((key) => [key, this.#sinceMs.get(key) ?? nowMs]))

    const toReport: Finding[] = []
    for (const finding of findings) {
      const sinceMs = this.#sinceMs.get(getFindingKey(finding)) ?? nowMs
      // The memberlist has already confirmed the death of a speaker that it once heard, and its addresses have moved.
      const confirmedMs = finding.cause === 'NoResponse' ? sinceMs : sinceMs + MIN_FINDING_AGE_MS
      if (confirmedMs <= nowMs) {
        toReport.push(finding)
      } else {
        // Until the new finding is old enough, an earlier finding with the same code stays reported.
        toReport.push(...this.#reported.filter(({ code }) => code === finding.code))
        this.#job.triggerAfter(Math.ceil(confirmedMs - nowMs))
      }
    }
    this.#reported = toReport
    report(toReport)

    // Poll while there are findings. Of all the requested delays, the job uses the shortest.
    for (const { code } of findings) {
      this.#job.triggerAfter(describeCode(code).pollIntervalMs ?? DEFAULT_POLL_INTERVAL_MS)
    }
  }
}

/**
 * Returns the identity of a finding. It includes the peer nodes, so that the reporting delay restarts when they change.
 */
function getFindingKey({ code, peerNodes = [] }: Finding): string {
  return [code, ...peerNodes].join()
}
