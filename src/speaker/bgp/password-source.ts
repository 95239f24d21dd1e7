// SPDX-License-Identifier: Apache-2.0
import { MIN_WRITE_TIMEOUT_MS } from '../../kube/api.ts'
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Problem } from '../../lib/config-problem.ts'
import type { KubeObject, ObjectSource, ObjectWatchEvent, ObjectWatchListener } from '../../lib/kube-object.ts'
import {
  buildUncopiedSecretPlaceholder,
  getPasswordSecretName,
  parseBgpPasswordsSecret,
} from '../../model/peer/bgp-passwords-secret.ts'

/**
 * Maximum time that a BGPPeer waits for the copy of its password, which the controller has to write. A longer
 * delay is reported as a missing Secret.
 */
const PASSWORD_WAIT_MS = MIN_WRITE_TIMEOUT_MS

type DeferredPeer = Readonly<{ event: ObjectWatchEvent; timer: Timer }>

/**
 * An object source that unpacks the aggregated BGP password Secret (see `parseBgpPasswordsSecret`) into the original
 * Secrets. The aggregated copy is the only Secret that the speaker watches.
 *
 * A BGPPeer that references a Secret missing from the copy is deferred briefly, after which the model reports the
 * missing Secret. A copied password stays known even if the copy is deleted, so that the deletion ends no session.
 */
export class BgpPasswordSource implements ObjectSource {
  readonly #source: ObjectSource
  readonly #clock: Clock
  #onEvents: ObjectWatchListener['onEvents'] = () => {}
  /** Names of the Secrets in the aggregated copy. */
  #copied: ReadonlySet<string> = new Set()
  /** BGPPeers that are waiting for their password, by name. */
  readonly #deferred = new Map<string, DeferredPeer>()
  /** Whether the next batch of events is the first, which lists all existing objects. */
  #isFirstBatch = true

  constructor(source: ObjectSource, clock: Clock) {
    this.#source = source
    this.#clock = clock
  }

  start({ onEvents, onProblems }: ObjectWatchListener): Promise<void> {
    this.#onEvents = onEvents
    return this.#source.start({ onEvents: (events) => this.#handleEvents(events), onProblems })
  }

  refresh(): Promise<void> {
    return this.#source.refresh()
  }

  locate(problem: Problem): Problem {
    return this.#source.locate(problem)
  }

  stop(): Promise<void> {
    for (const { timer } of this.#deferred.values()) timer.cancel()
    return this.#source.stop()
  }

  /** Forwards a batch of events, with the aggregated Secret unpacked and without the BGPPeers that must wait. */
  #handleEvents(events: readonly ObjectWatchEvent[]): void {
    const forwarded: ObjectWatchEvent[] = []
    for (const event of events) {
      const { kind } = event.object
      if (kind === 'Secret') {
        forwarded.push(...this.#unpack(event))
        continue
      }

      const isDeferred = kind === 'BGPPeer' && this.#defer(event)
      if (!isDeferred) forwarded.push(event)
    }

    // Release the BGPPeers whose passwords have arrived. The BGPPeers of the first batch are released even without a
    // password. That batch lists all existing objects, so no missing password is about to arrive.
    for (const [name, { event }] of this.#deferred) {
      if (this.#isFirstBatch || this.#isCopied(event.object)) forwarded.push(...this.#release(name))
    }

    this.#isFirstBatch = false
    this.#onEvents(forwarded)
  }

  #unpack({ type, object }: ObjectWatchEvent): readonly ObjectWatchEvent[] {
    if (type === 'deleted') return []

    const secrets = parseBgpPasswordsSecret(object)
    this.#copied = new Set(secrets.map((secret) => secret.object.metadata.name))
    return secrets
  }

  /** Defers a BGPPeer event whose password has not been copied yet. Returns false if the event can be delivered now. */
  #defer(event: ObjectWatchEvent): boolean {
    const { name } = event.object.metadata

    // This event supersedes an earlier one of the same BGPPeer that is still waiting.
    this.#deferred.get(name)?.timer.cancel()
    this.#deferred.delete(name)

    if (event.type === 'deleted' || this.#isCopied(event.object)) return false
    const timer = this.#clock.after(PASSWORD_WAIT_MS, () => this.#onEvents(this.#release(name)))
    this.#deferred.set(name, { event, timer })
    return true
  }

  /** Returns whether the password of a BGPPeer is in the aggregated copy. It is true if the BGPPeer needs no Secret. */
  #isCopied(peer: KubeObject): boolean {
    const name = getPasswordSecretName(peer)
    return name === '' || this.#copied.has(name)
  }

  /**
   * Ends the wait of a BGPPeer. Returns its event, preceded by a placeholder Secret if its password is still missing.
   */
  #release(name: string): ObjectWatchEvent[] {
    const deferred = this.#deferred.get(name)
    if (!deferred) return []

    deferred.timer.cancel()
    this.#deferred.delete(name)

    const { object } = deferred.event
    if (this.#isCopied(object)) return [deferred.event]

    const placeholder = buildUncopiedSecretPlaceholder(getPasswordSecretName(object), object.metadata.namespace)
    return [{ type: 'applied', object: placeholder }, deferred.event]
  }
}
