// SPDX-License-Identifier: Apache-2.0
import { KubeFault } from '../../kube/api.ts'
import { pauseMs } from '../../kube/backoff.ts'
import { type Clock, sleep } from '../../lib/clock.ts'
import { Fault } from '../../lib/fault.ts'
import type { Log } from '../../lib/log.ts'
import { WorkQueue } from '../../lib/workqueue.ts'
import type { Valid } from '../../model/compose.ts'
import { FaultLog } from '../daemon/fault-log.ts'
import { type Place, readKept, writeKept } from '../daemon/kept-configuration.ts'
import { textOf } from '../daemon/last-valid.ts'

export type KeeperOptions = Place & Readonly<{ mayWrite(): boolean; clock: Clock; log: Log }>

/** Minimum interval between two writes, because objects that are applied together arrive one at a time. */
const PAUSE_MS = 1000
const KEY = 'configuration'

/** API error codes that are not worth retrying. */
const REFUSALS: ReadonlySet<string> = new Set(['unauthorized', 'forbidden', 'invalid'])

/**
 * Stores the last known good configuration in a ConfigMap, so that a controller can start while the current
 * configuration is invalid.
 */
export class Keeper {
  readonly #options: KeeperOptions
  readonly #queue: WorkQueue
  readonly #closing = new AbortController()
  #valid: Valid | null = null
  /**
   * The serialized configuration stored in the cluster; null if unknown, because another replica may have been the
   * leader.
   */
  #written: string | null = null

  constructor(options: KeeperOptions) {
    this.#options = options
    const { clock, log } = options
    const faults = new FaultLog(log, 'the last valid configuration could not be kept for restarts')
    this.#queue = new WorkQueue({
      name: 'keeping the last valid configuration',
      workers: 1,
      work: () => this.#write(),
      onFault: (_, fault) => faults.say(fault),
      clock,
      random: Math.random,
    })
  }

  /**
   * Loads the stored configuration, or null if it is missing or unreadable. Retries transient errors with backoff until
   * `close` is called.
   */
  async load(): Promise<string | null> {
    const { clock, log } = this.#options
    const { signal } = this.#closing
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        return await readKept(this.#options)
      } catch (thrown) {
        if (!(thrown instanceof Fault)) throw thrown
        log.warn('the last valid configuration cannot be read', { error: thrown.message })
        if (!(thrown instanceof KubeFault) || REFUSALS.has(thrown.kind.code)) return null
        await sleep(clock, pauseMs(failures + 1, thrown.kind.retryAfterMs, Math.random()), signal)
      }
    }
    return null
  }

  /** Schedules a write of the given valid configuration if it has changed. */
  keep(valid: Valid): void {
    if (valid === this.#valid) return
    this.#valid = valid
    this.#queue.add(KEY)
  }

  /** Discards the pending write and the cached ConfigMap content. Called when leadership is lost. */
  forget(): void {
    this.#valid = null
    this.#written = null
  }

  /**
   * Cancels the write delay and any backoff. Resolves when the latest valid configuration is written or `reset` was
   * called.
   */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#queue.idle()
    this.#queue.close()
  }

  async #write(): Promise<void> {
    const { clock, mayWrite } = this.#options
    const text = this.#valid && textOf(this.#valid)
    if (text === null || !mayWrite()) return
    this.#written ??= await this.#standing()
    if (text === this.#written || !mayWrite()) return
    await writeKept(this.#options, text)
    this.#written = text
    await sleep(clock, PAUSE_MS, this.#closing.signal)
  }

  /** Returns the configuration that the previous leader stored, or null if it is unreadable and must be rewritten. */
  async #standing(): Promise<string | null> {
    try {
      return await readKept(this.#options)
    } catch (thrown) {
      if (thrown instanceof KubeFault && !REFUSALS.has(thrown.kind.code)) throw thrown
      if (thrown instanceof Fault) return null
      throw thrown
    }
  }
}
