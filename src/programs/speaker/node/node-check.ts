// SPDX-License-Identifier: Apache-2.0

import type { Finding } from '../../../advice/finding.ts'
import type { NodeCode } from '../../../advice/node-codes.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'

/** Debounce delay, so that changes within this time share one check run. */
const GATHER_MS = 2500
/**
 * Time for which a finding must persist before it is reported, because speakers briefly lose contact while they start
 * or stop.
 */
const LASTS_MS = 7500
/** Codes of findings whose resolution causes no event, so the checks are polled while one of them is present. */
const SILENT_ENDS: ReadonlySet<string> = new Set<NodeCode>(['reversePathFilter', 'hostPortInUse', 'speakerUnwatched'])

export type NodeCheckOptions = Readonly<{
  clock: Clock
  look(): readonly Finding[]
  /** Called after each check run with all findings that have persisted long enough. */
  tell(findings: readonly Finding[]): void
}>

/**
 * Runs the node checks after each change and reports the findings that persist. A healthy node runs no checks between
 * changes.
 */
export class NodeCheck {
  readonly #options: NodeCheckOptions
  #timer: Timer | null = null
  #dueMs = Number.POSITIVE_INFINITY
  /** The time at which each finding of the last run was first observed. */
  #sinceMs: ReadonlyMap<string, number> = new Map()
  #told: readonly Finding[] = []

  constructor(options: NodeCheckOptions) {
    this.#options = options
  }

  /** Schedules a check run because an input has changed. Further calls never postpone a scheduled run. */
  changed(): void {
    this.#lookAt(this.#options.clock.monotonicMs() + GATHER_MS)
  }

  close(): void {
    this.#timer?.cancel()
    this.#dueMs = Number.NEGATIVE_INFINITY
  }

  #lookAt(dueMs: number): void {
    if (dueMs >= this.#dueMs) return
    const { clock } = this.#options
    this.#timer?.cancel()
    this.#dueMs = dueMs
    this.#timer = clock.after(Math.max(0, Math.ceil(dueMs - clock.monotonicMs())), () => this.#look())
  }

  #look(): void {
    const { clock, look, tell } = this.#options
    const nowMs = clock.monotonicMs()
    const findings = look()
    this.#dueMs = Number.POSITIVE_INFINITY
    this.#sinceMs = new Map(findings.map(keyOf).map((key) => [key, this.#sinceMs.get(key) ?? nowMs]))
    this.#told = findings.flatMap((finding) => {
      const sureMs = (this.#sinceMs.get(keyOf(finding)) ?? nowMs) + LASTS_MS
      if (sureMs <= nowMs) return finding
      this.#lookAt(sureMs)
      return this.#told.filter(({ code }) => code === finding.code)
    })
    tell(this.#told)
    if (findings.some(({ code }) => SILENT_ENDS.has(code))) this.#lookAt(nowMs + LASTS_MS)
  }
}

/**
 * Returns the identity of a finding. It includes the peer nodes, so that the reporting delay restarts when they change.
 */
function keyOf({ code, peerNodes = [] }: Finding): string {
  return [code, ...peerNodes].join()
}
