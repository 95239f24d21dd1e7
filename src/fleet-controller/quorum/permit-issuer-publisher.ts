// SPDX-License-Identifier: Apache-2.0

import type { KubeApiWithNamespace } from '../../daemon/last-good-configmap.ts'
import { PERMIT_ISSUER_CONFIG_MAP, readPermitIssuer, writePermitIssuer } from '../../daemon/permit-issuer-configmap.ts'
import { RetryErrorLogger } from '../../daemon/retry-error-logger.ts'
import { KubeError } from '../../kube/api.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import type { ObjectWatchEvent } from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'

const RETRY_MS = 1000

/**
 * Options of the component that publishes which fleet controller replica grants speakers permission to announce.
 * `issuer` is this replica's address and key, as formatted by `formatPermitIssuer`.
 */
export type PermitIssuerPublisherOptions = KubeApiWithNamespace &
  Readonly<{ issuer: string; isLeader(): boolean; clock: Clock; log: Log }>

/**
 * Keeps the leading fleet controller's address and public key in the ConfigMap that speakers watch, and repairs it
 * after a late write by a former leader.
 */
export class PermitIssuerPublisher {
  readonly #options: PermitIssuerPublisherOptions
  readonly #errorLog: RetryErrorLogger
  readonly #closing = new AbortController()
  /**
   * The issuer in the ConfigMap, or null before the initial list. Until then this replica cannot respond to any
   * speaker.
   */
  #stored: string | null = null
  #isWriting = false

  constructor(options: PermitIssuerPublisherOptions) {
    this.#options = options
    this.#errorLog = new RetryErrorLogger(
      options.log,
      `the ConfigMap ${PERMIT_ISSUER_CONFIG_MAP}, which strict GlobalServices need, could not be written`,
    )
  }

  /** Whether the ConfigMap directs the speakers to this replica. */
  get isPublished(): boolean {
    return this.#stored === this.#options.issuer
  }

  /** Applies a batch of watch events of any kind, starting with the initial list. */
  apply(events: readonly ObjectWatchEvent[]): void {
    this.#stored ??= ''
    for (const event of events) this.#stored = readPermitIssuer(event, this.#options.namespace) ?? this.#stored
    this.reconcile()
  }

  /**
   * Writes the ConfigMap until it names this replica, as long as this replica is the leader. Call it when this replica
   * becomes the leader.
   */
  reconcile(): void {
    if (!this.#isWriting && this.#needsWrite) runInBackground('publishing the issuer of permits', this.#write())
  }

  close(): void {
    this.#closing.abort()
  }

  get #needsWrite(): boolean {
    return this.#stored !== null && !this.isPublished && !this.#closing.signal.aborted && this.#options.isLeader()
  }

  async #write(): Promise<void> {
    const { issuer, clock } = this.#options
    const { signal } = this.#closing
    this.#isWriting = true
    while (this.#needsWrite) {
      try {
        await writePermitIssuer(this.#options, issuer, signal)
        this.#errorLog.reset()
      } catch (error) {
        if (!(error instanceof KubeError)) throw error
        if (!signal.aborted) this.#errorLog.report(error)
      }
      await sleep(clock, RETRY_MS, signal)
    }
    this.#isWriting = false
  }
}
