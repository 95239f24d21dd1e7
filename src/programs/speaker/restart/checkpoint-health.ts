// SPDX-License-Identifier: Apache-2.0
import type { Finding } from '../../../advice/finding.ts'
import { NODE_CODES } from '../../../advice/node-codes.ts'
import type { Metrics } from '../../../lib/metrics.ts'

/** Reports whether the speaker can write its checkpoint: as a metric, and as a finding for `status` and `doctor`. */
export class CheckpointHealth {
  #error: string | null = null
  #listener: ((findings: readonly Finding[]) => void) | null = null

  registerMetrics(metrics: Metrics): void {
    metrics
      .gauge('metallb_speaker_checkpoint_failing', 'Whether the checkpoint for a restart cannot be written.', [])
      .readFrom(() => [[{}, Number(this.#error !== null)]])
  }

  /** Takes the error of the latest write, or null if it succeeded. */
  record(error: string | null): void {
    if (error === this.#error) return
    this.#error = error
    this.#listener?.(this.#listFindings())
  }

  /** Calls the listener with the current findings, and again whenever they change. */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#listener = listener
    listener(this.#listFindings())
  }

  #listFindings(): readonly Finding[] {
    if (this.#error === null) return []
    const message = `the speaker cannot write its checkpoint (${this.#error}), so after a restart it announces nothing until the API server answers; make its run directory writable, or free space there`
    return [{ code: 'checkpointFailed', severity: NODE_CODES.checkpointFailed, message, fix: '' }]
  }
}
