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

/** `issuer` names this replica, as `issuerText` formats it. */
export type IssuerPublisherOptions = Place & Readonly<{ issuer: string; leads(): boolean; clock: Clock; log: Log }>

/** Keeps the leader's address and key in the ConfigMap that speakers watch, also after a late write of a former leader. */
export class IssuerPublisher {
  readonly #options: IssuerPublisherOptions
  readonly #faults: FaultLog
  readonly #closing = new AbortController()
  /** The issuer in the ConfigMap; null before the first list. Until then this replica could not answer any speaker. */
  #stored: string | null = null
  #isWriting = false

  constructor(options: IssuerPublisherOptions) {
    this.#options = options
    this.#faults = new FaultLog(
      options.log,
      `the ConfigMap ${ISSUER_CONFIG_MAP}, which strict GlobalServices need, could not be written`,
    )
  }

  /** Whether the ConfigMap sends the speakers to this replica. */
  get isPublished(): boolean {
    return this.#stored === this.#options.issuer
  }

  /** Takes each batch of events about any objects, beginning with the first list. */
  apply(events: readonly ObjectEvent[]): void {
    this.#stored ??= ''
    for (const event of events) this.#stored = readIssuer(event, this.#options.namespace) ?? this.#stored
    this.reconcile()
  }

  /** Writes the ConfigMap until it names this replica, as long as that leads. Call it when this replica begins to lead. */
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
