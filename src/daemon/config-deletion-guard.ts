// SPDX-License-Identifier: Apache-2.0
/**
 * Protects the configuration from cascading deletion. Uninstalling, deleting the daemon's namespace or upgrading an old
 * chart deletes the metallb.io objects one by one, and every Service would lose its address. This object source
 * therefore checks the CRD and the namespace of each deleted object. It forwards the deletion if both still exist.
 * Otherwise the object stays in use until a user creates a configuration again.
 */

import { runInBackground } from '../lib/background-task.ts'
import type { Clock, Timer } from '../lib/clock.ts'
import type { Problem } from '../lib/config-problem.ts'
import {
  getObjectKey,
  type ObjectSource,
  type ObjectWatchEvent,
  type ObjectWatchListener,
  type RefreshOptions,
} from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import { type CrdPresenceChecker, isConfigCrdKind } from './crd-presence.ts'

/**
 * Time in milliseconds after the last new object at which a recreated configuration is considered complete. Objects
 * that are still missing then are dropped.
 */
const RECREATE_GRACE_MS = 10_000

export type ConfigDeletionGuardOptions = Readonly<{
  crdPresence: Pick<CrdPresenceChecker, 'start' | 'check'>
  clock: Clock
  log: Log
}>

/**
 * Wraps an object source and suppresses the delete events that result from deleting a CRD or the daemon's namespace.
 */
export class ConfigDeletionGuard implements ObjectSource {
  readonly #source: ObjectSource
  readonly #options: ConfigDeletionGuardOptions
  /** The creationTimestamp of each configuration object, by key. */
  readonly #createdAt = new Map<string, string>()
  /** Delete events whose CRD and namespace have not been checked yet. */
  readonly #pendingDeletions = new Map<string, ObjectWatchEvent>()
  /** Delete events caused by the deletion of a CRD or the namespace. Their objects stay in use. */
  readonly #suppressedDeletions = new Map<string, ObjectWatchEvent>()
  #isChecking = false
  #timer: Timer | null = null
  #listener: ObjectWatchListener | null = null

  constructor(source: ObjectSource, options: ConfigDeletionGuardOptions) {
    this.#source = source
    this.#options = options
  }

  start(listener: ObjectWatchListener): Promise<void> {
    this.#listener = listener
    this.#options.crdPresence.start()
    return this.#source.start({
      onEvents: (events) => {
        const forwarded: ObjectWatchEvent[] = []
        for (const event of events) {
          if (this.#recordEvent(event) === 'forward') forwarded.push(event)
        }

        // A batch whose events were all deferred is dropped. A batch that arrived empty is passed on as it is.
        if (forwarded.length > 0 || events.length === 0) listener.onEvents(forwarded)
      },
      onProblems: (problems) => listener.onProblems(problems),
    })
  }

  /** Returns the kinds of the objects that stay in use although they were deleted with their CRD or namespace. */
  listDeletedKinds(): readonly string[] {
    return [...new Set(this.#suppressedDeletions.values().map(({ object }) => object.kind))]
  }

  refresh(options?: RefreshOptions): Promise<void> {
    return this.#source.refresh(options)
  }

  locate(problem: Problem): Problem {
    return this.#source.locate(problem)
  }

  stop(): Promise<void> {
    this.#listener = null
    this.#timer?.cancel()
    return this.#source.stop()
  }

  /**
   * Records a watch event and returns whether to forward it immediately. Deletions of configuration objects are
   * deferred until they are checked.
   */
  #recordEvent(event: ObjectWatchEvent): 'forward' | 'defer' {
    const { type, object } = event
    if (!isConfigCrdKind(object.kind)) return 'forward'

    const key = getObjectKey(object)
    if (type === 'applied') {
      const isRecreated = this.#suppressedDeletions.delete(key)
      const isNew = isRecreated || !this.#createdAt.has(key)
      this.#pendingDeletions.delete(key)
      this.#createdAt.set(key, object.metadata.creationTimestamp ?? '')

      // A new object after a cascading deletion means that a user is creating the configuration again.
      if (isNew && this.#suppressedDeletions.size > 0) this.#restartGraceTimer()
      return 'forward'
    }

    this.#pendingDeletions.set(key, event)
    if (!this.#isChecking) runInBackground('checking the cause of deletions', this.#checkPendingDeletions())
    return 'defer'
  }

  /** Forwards each pending deletion that was deliberate, and suppresses those caused by a deleted CRD or namespace. */
  async #checkPendingDeletions(): Promise<void> {
    this.#isChecking = true
    while (this.#pendingDeletions.size > 0) {
      const batch = new Map(this.#pendingDeletions)
      const lookUpCause = await this.#options.crdPresence.check([...batch.values()].map(({ object }) => object.kind))

      const forwarded: ObjectWatchEvent[] = []
      for (const [key, event] of batch) {
        if (this.#pendingDeletions.get(key) !== event) continue // The object was recreated in the meantime.
        this.#pendingDeletions.delete(key)

        const cascadeCause = lookUpCause(event.object.kind, this.#createdAt.get(key) ?? '')
        const isDeliberate = cascadeCause === null
        if (isDeliberate) forwarded.push(event)
        else this.#suppressDeletion(key, event, cascadeCause)
      }

      for (const { object } of forwarded) this.#createdAt.delete(getObjectKey(object))
      if (forwarded.length > 0) this.#listener?.onEvents(forwarded)
    }
    this.#isChecking = false
  }

  #suppressDeletion(key: string, event: ObjectWatchEvent, cause: string): void {
    if (this.#suppressedDeletions.size === 0) {
      this.#options.log.warn(
        'configuration objects are being deleted with their CRD or namespace; the previous configuration stays in use',
        { error: cause },
      )
    }
    this.#suppressedDeletions.set(key, event)
  }

  /**
   * Waits until no new object has arrived for RECREATE_GRACE_MS, and then checks the suppressed deletions again. Those
   * whose CRD and namespace exist by then are forwarded, which drops the objects that the user has not recreated.
   */
  #restartGraceTimer(): void {
    this.#timer?.cancel()
    this.#timer = this.#options.clock.after(RECREATE_GRACE_MS, () => {
      this.#options.log.info('the configuration was recreated; dropping the objects that are still missing')

      for (const [key, event] of this.#suppressedDeletions) {
        this.#createdAt.delete(key) // The creation time under the previous CRD no longer applies.
        this.#pendingDeletions.set(key, event)
      }
      this.#suppressedDeletions.clear()
      if (!this.#isChecking) runInBackground('checking the cause of deletions', this.#checkPendingDeletions())
    })
  }
}
