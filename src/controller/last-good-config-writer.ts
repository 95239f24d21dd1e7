// SPDX-License-Identifier: Apache-2.0

import { ConfigMapPublisher } from '../daemon/configmap-publisher.ts'
import { Job } from '../daemon/job.ts'
import { serializeLastGoodConfig } from '../daemon/last-good-config-codec.ts'
import {
  encodeLastGoodConfigMap,
  type KubeApiWithNamespace,
  LAST_GOOD_CONFIG_MAP,
  readLastGoodConfigMap,
} from '../daemon/last-good-configmap.ts'
import { KubeError, type KubeErrorCode } from '../kube/api.ts'
import { computeRetryDelayMs } from '../kube/retry-backoff.ts'
import { type Clock, sleep } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import { TimeSlicer } from '../lib/time-slicer.ts'
import type { LastGoodConfig } from '../model/config/merge-last-good.ts'

export type LastGoodConfigWriterOptions = KubeApiWithNamespace &
  Readonly<{
    mayWrite(): boolean
    /** Receives each configuration that is to be stored, and null when leadership is lost. */
    onChange?(config: LastGoodConfig | null): void
    clock: Clock
    log: Log
  }>

/** Minimum interval between two writes, because objects that are applied together arrive one at a time. */
const MIN_WRITE_INTERVAL_MS = 1000

/** API error codes that are not worth retrying. */
const PERMANENT_ERROR_CODES: ReadonlySet<KubeErrorCode> = new Set(['unauthorized', 'forbidden', 'invalid'])

/**
 * Stores the last known good configuration in a ConfigMap, so that a controller can start while the current
 * configuration is invalid.
 */
export class LastGoodConfigWriter {
  readonly #options: LastGoodConfigWriterOptions
  readonly #publisher: ConfigMapPublisher<string>
  readonly #job: Job
  readonly #timeSlicer = new TimeSlicer()
  readonly #closing = new AbortController()
  #config: LastGoodConfig | null = null

  constructor(options: LastGoodConfigWriterOptions) {
    this.#options = options
    this.#publisher = new ConfigMapPublisher({
      ...options,
      name: LAST_GOOD_CONFIG_MAP,
      fieldManager: 'metallb-controller',
      encode: encodeLastGoodConfigMap,
    })
    this.#job = new Job({
      ...options,
      name: 'storing the last valid configuration',
      run: () => this.#write(),
      failureMessage: 'failed to store the last valid configuration for restarts',
      minIntervalMs: MIN_WRITE_INTERVAL_MS,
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
        return await readLastGoodConfigMap(this.#options)
      } catch (error) {
        if (!(error instanceof OperationalError)) throw error
        log.warn('the last valid configuration cannot be read', { error: error.message })

        const isTransient = error instanceof KubeError && !PERMANENT_ERROR_CODES.has(error.kind.code)
        if (!isTransient) return null

        // The backoff retries a first failure at once. Counting one failure more gives every retry a delay.
        const delayMs = computeRetryDelayMs(failures + 1, error.kind.retryAfterMs, Math.random())
        await sleep(clock, delayMs, signal)
      }
    }
    return null
  }

  /** Schedules a write of the given valid configuration if it has changed. */
  save(config: LastGoodConfig): void {
    if (config === this.#config) return

    this.#config = config
    this.#options.onChange?.(config)
    this.#job.trigger()
  }

  /** Discards the pending write and the cached ConfigMap content. Called when leadership is lost. */
  reset(): void {
    this.#config = null
    this.#options.onChange?.(null)
    this.#publisher.stored = null
  }

  /**
   * Cancels the write delay and any backoff. Resolves when the latest valid configuration is written or `reset` was
   * called.
   */
  async close(): Promise<void> {
    this.#closing.abort()
    await this.#job.drain()
  }

  async #write(): Promise<boolean> {
    const text = this.#config && (await this.#timeSlicer.run(serializeLastGoodConfig(this.#config)))
    if (text === null || this.#config === null || !this.#options.mayWrite()) return false

    this.#publisher.stored ??= await this.#readStored()
    return this.#publisher.publish(text)
  }

  /** Returns the configuration that the previous leader stored, or null if it is unreadable and must be rewritten. */
  async #readStored(): Promise<string | null> {
    try {
      return await readLastGoodConfigMap(this.#options)
    } catch (error) {
      if (error instanceof KubeError && !PERMANENT_ERROR_CODES.has(error.kind.code)) throw error
      if (error instanceof OperationalError) return null
      throw error
    }
  }
}
