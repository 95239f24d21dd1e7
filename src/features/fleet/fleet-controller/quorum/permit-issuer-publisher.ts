// SPDX-License-Identifier: Apache-2.0

import { ConfigMapPublisher } from '../../../../daemon/configmap-publisher.ts'
import { Job } from '../../../../daemon/job.ts'
import type { KubeApiWithNamespace } from '../../../../daemon/last-good-configmap.ts'
import { PERMIT_ISSUER_CONFIG_MAP, readPermitIssuer } from '../../../../daemon/permit-issuer-configmap.ts'
import type { Clock } from '../../../../lib/clock.ts'
import type { ObjectWatchEvent } from '../../../../lib/kube-object.ts'
import type { Log } from '../../../../lib/log.ts'

const WRITE_INTERVAL_MS = 1000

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
  readonly #publisher: ConfigMapPublisher<string>
  readonly #job: Job
  readonly #closing = new AbortController()
  /**
   * The issuer in the ConfigMap, or null before the initial list. Until then this replica cannot respond to any
   * speaker.
   */
  #stored: string | null = null

  constructor(options: PermitIssuerPublisherOptions) {
    this.#options = options
    const { signal } = this.#closing
    this.#publisher = new ConfigMapPublisher({
      ...options,
      name: PERMIT_ISSUER_CONFIG_MAP,
      fieldManager: 'metallb-fleet',
      encode: (issuer) => ({ data: { issuer } }),
      mayWrite: () => options.isLeader(),
      signal,
    })
    this.#job = new Job({
      ...options,
      name: 'publishing the issuer of permits',
      run: () => this.#write(),
      failureMessage: `the ConfigMap ${PERMIT_ISSUER_CONFIG_MAP}, which strict GlobalServices need, could not be written`,
      minIntervalMs: WRITE_INTERVAL_MS,
      retryMs: WRITE_INTERVAL_MS,
      signal,
    })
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
    if (this.#stored !== null && !this.isPublished && this.#options.isLeader()) this.#job.trigger()
  }

  close(): void {
    this.#closing.abort()
  }

  async #write(): Promise<boolean> {
    // Only the watch confirms a write, so the job runs again after each.
    this.#publisher.stored = this.#stored
    const hasWritten = await this.#publisher.publish(this.#options.issuer)
    if (hasWritten) this.#job.trigger()
    return hasWritten
  }
}
