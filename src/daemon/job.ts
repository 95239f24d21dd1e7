// SPDX-License-Identifier: Apache-2.0
import { type Clock, sleep, type Timer } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { LogFields } from '../lib/log-fields.ts'
import { WorkQueue } from '../lib/workqueue.ts'
import { RetryErrorLogger } from './retry-error-logger.ts'

export type JobOptions = Readonly<{
  /** Names the job in the error that ends the process if `run` throws anything but an OperationalError. */
  name: string
  /** Does the work once, and returns false if there was none. An OperationalError is logged and retried. */
  run(): Promise<boolean>
  failureMessage: string
  failureFields?: LogFields
  /** Pause after a run that returned true. A trigger waits for its end. */
  minIntervalMs?: number
  /** Time without a run after which the job triggers itself. */
  periodMs?: number
  /** Pause after a failure. A trigger waits for its end. Default: the backoff of WorkQueue, which a trigger skips. */
  retryMs?: number
  /** Ends the job. A run in progress completes. */
  signal?: AbortSignal
  clock: Clock
  log: Log
}>

/** Runs one piece of background work on request or periodically, never concurrently, and retries it until it succeeds. */
export class Job {
  readonly #options: JobOptions
  readonly #queue: WorkQueue
  readonly #errorLog: RetryErrorLogger
  readonly #ending = new AbortController()
  #periodTimer: Timer | undefined

  constructor(options: JobOptions) {
    const { name, clock, signal } = options
    this.#options = options
    this.#errorLog = new RetryErrorLogger(options.log, options.failureMessage)
    this.#queue = new WorkQueue({
      name,
      workers: 1,
      work: () => this.#run(),
      onError: (_, error) => this.#logFailure(error),
      clock,
      random: Math.random,
    })
    if (signal?.aborted) this.close()
    signal?.addEventListener('abort', () => this.close())
  }

  /** Starts a periodic job, whose first run is after one period. `trigger` starts it at once. */
  start(): void {
    this.#schedulePeriodicRun()
  }

  /** Starts a run now if the job is idle. All other triggers are coalesced into one further run. */
  trigger(): void {
    this.#queue.add('job')
  }

  /** Ends the job, as its signal does. */
  close(): void {
    this.#queue.close()
    this.#stopTimers()
  }

  /** Skips the minimum interval, awaits the triggered runs and their retries with the default backoff, and ends the job. */
  async drain(): Promise<void> {
    this.#stopTimers()
    await this.#queue.idle()
    this.close()
  }

  #stopTimers(): void {
    this.#ending.abort()
    this.#periodTimer?.cancel()
  }

  #schedulePeriodicRun(): void {
    const { clock, periodMs } = this.#options
    if (periodMs && !this.#ending.signal.aborted) this.#periodTimer = clock.after(periodMs, () => this.trigger())
  }

  #logFailure(error: Error): void {
    const { signal, failureFields } = this.#options
    if (!signal?.aborted) this.#errorLog.report(error, failureFields)
  }

  async #run(): Promise<void> {
    const { run, clock, minIntervalMs, retryMs } = this.#options
    const { signal } = this.#ending
    this.#periodTimer?.cancel()
    try {
      if (await run()) {
        this.#errorLog.reset()
        if (minIntervalMs) await sleep(clock, minIntervalMs, signal)
      }
      this.#schedulePeriodicRun()
    } catch (error) {
      if (!retryMs || !(error instanceof OperationalError)) throw error
      this.#logFailure(error)
      await sleep(clock, retryMs, signal)
      if (!signal.aborted) this.trigger()
    }
  }
}
