// SPDX-License-Identifier: Apache-2.0

import { createFinding, type Finding } from '../../findings/finding.ts'
import { Listeners } from '../../lib/listeners.ts'
import type { MetricRegistry } from '../../lib/metric-registry.ts'
import { describeNamespacesOverQuota } from './checkpoint-quota.ts'

/**
 * Reports whether the speaker can write its on-disk checkpoint of Kubernetes objects. The result is exposed as a
 * metric, and as a finding for the `status` and `doctor` commands.
 */
export class CheckpointHealth {
  #error: string | null = null
  /** Message that names the namespaces over their checkpoint quota; null if there are none. */
  #omission: string | null = null
  readonly #findingsListeners = new Listeners<[findings: readonly Finding[]]>()

  registerMetrics(metrics: MetricRegistry): void {
    metrics
      .gauge('metallb_speaker_checkpoint_failing', 'Whether the checkpoint for a restart cannot be written.', [])
      .setCollector(() => [[{}, this.#error === null ? 0 : 1]])
  }

  /**
   * Records the result of the latest checkpoint write: its error (null on success) and the namespaces that it omitted.
   */
  record(error: string | null, omitted?: ReadonlySet<string>): void {
    const omission = omitted?.size ? describeNamespacesOverQuota(omitted) : null
    if (error === this.#error && omission === this.#omission) return

    this.#omission = omission
    this.#error = error
    this.#findingsListeners.emit(this.#listFindings())
  }

  /** Calls the listener with the current findings, and again whenever they change. */
  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#findingsListeners.add(listener)
    listener(this.#listFindings())
  }

  #listFindings(): readonly Finding[] {
    if (this.#error !== null) {
      const message = `The speaker cannot write its checkpoint (${this.#error}). After a restart, it announces nothing until the API server answers. Make its run directory writable, or free space there.`
      return [createFinding('checkpointFailed', message)]
    }
    if (this.#omission !== null) return [createFinding('checkpointFailed', this.#omission)]
    return []
  }
}
