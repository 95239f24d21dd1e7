// SPDX-License-Identifier: Apache-2.0
import { KubeFault } from '../../../kube/api.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { ObjectEvent } from '../../../lib/object.ts'
import { supervise } from '../../../lib/supervise.ts'
import { FaultLog } from '../../daemon/fault-log.ts'
import type { Place } from '../../daemon/kept-configuration.ts'
import { ISSUER_CONFIG_MAP, readIssuer, writeIssuer } from '../../daemon/permit-issuer.ts'

const RETRY_MS = 1000

/**
 * Options of the permit issuer publisher. `issuer` is this replica's address and key, as formatted by
 * `formatPermitIssuer`.
 */
export type IssuerPublisherOptions = Place & Readonly<{ issuer: string; leads(): boolean; clock: Clock; log: Log }>

/**
 * Keeps the leader's address and public key in the ConfigMap that speakers watch, and repairs it after a late write by
 * a former leader.
 */
export class IssuerPublisher {
  readonly #options: IssuerPublisherOptions
  readonly #faults: FaultLog
  readonly #closing = new AbortController()
  /**
   * The issuer in the ConfigMap, or null before the initial list. Until then this replica cannot respond to any
   * speaker.
   */
  #stored: string | null = null
  #isWriting = false

  constructor(options: IssuerPublisherOptions) {
    this.#options = options
    this.#faults = new FaultLog(
      options.log,
      `the ConfigMap ${ISSUER_CONFIG_MAP}, which strict GlobalServices need, could not be written`,
    )
  }

  /** Whether the ConfigMap directs the speakers to this replica. */
  get isPublished(): boolean {
    return this.#stored === this.#options.issuer
  }

  /** Applies a batch of watch events of any kind, starting with the initial list. */
  apply(events: readonly ObjectEvent[]): void {
    this.#stored ??= ''
    for (const event of events) this.#stored = readIssuer(event, this.#options.namespace) ?? this.#stored
    this.reconcile()
  }

  /**
   * Writes the ConfigMap until it names this replica, as long as this replica is the leader. Call it when this replica
   * becomes the leader.
   */
  reconcile(): void {
    if (!this.#isWriting && this.#isDue) supervise('publishing the issuer of permits', this.#write())
  }

  close(): void {
    this.#closing.abort()
  }

  get #isDue(): boolean {
    return this.#stored !== null && !this.isPublished && !this.#closing.signal.aborted && this.#options.leads()
  }

  async #write(): Promise<void> {
    const { issuer, clock } = this.#options
    const { signal } = this.#closing
    this.#isWriting = true
    while (this.#isDue) {
      try {
        await writeIssuer(this.#options, issuer, signal)
        this.#faults.solved()
      } catch (thrown) {
        if (!(thrown instanceof KubeFault)) throw thrown
        if (!signal.aborted) this.#faults.say(thrown)
      }
      await sleep(clock, RETRY_MS, signal)
    }
    this.#isWriting = false
  }
}
