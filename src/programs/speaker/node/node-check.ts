// SPDX-License-Identifier: Apache-2.0

import type { Finding } from '../../../advice/finding.ts'
import type { NodeCode } from '../../../advice/node-codes.ts'
import type { Clock, Timer } from '../../../lib/clock.ts'

/** Changes within this time share a look. */
const GATHER_MS = 2500
/** A finding has to last this long: while speakers start or stop, they miss each other for a while. */
const LASTS_MS = 7500
/** No event tells when these end, so the node is looked at again while one of them lasts. */
const SILENT_ENDS: ReadonlySet<string> = new Set<NodeCode>(['reversePathFilter', 'hostPortInUse', 'speakerUnwatched'])

export type NodeCheckOptions = Readonly<{
  clock: Clock
  look(): readonly Finding[]
  /** Gets all findings that have lasted, after each look. */
  tell(findings: readonly Finding[]): void
}>

/** Looks for what is wrong with the node after each change, and tells what lasts. A healthy node costs nothing meanwhile. */
export class NodeCheck {
  readonly #options: NodeCheckOptions
  #timer: Timer | null = null
  #dueMs = Number.POSITIVE_INFINITY
  /** When each finding of the last look was first seen. */
  #sinceMs: ReadonlyMap<string, number> = new Map()
  #told: readonly Finding[] = []

  constructor(options: NodeCheckOptions) {
    this.#options = options
  }

  /** Something has changed that a finding depends on. No change puts a look off. */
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

/** A finding about other speakers counts as a new one when those speakers change, so its delay starts again. */
function keyOf({ code, peerNodes = [] }: Finding): string {
  return [code, ...peerNodes].join()
}
