// SPDX-License-Identifier: Apache-2.0
import { type Clock, sleep } from '../lib/clock.ts'
import { OperationalError } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { LogFields } from '../lib/log-fields.ts'
import { WorkQueue } from '../lib/workqueue.ts'
import { RetryErrorLogger } from './retry-error-logger.ts'

/** Makes a job log and retry an OperationalError. */
type RetryOptions = Readonly<{
  log: Log
  failureMessage: string
  failureFields?: LogFields
  /**
   * Pause after a failure. A trigger does not end this pause early. By default, the backoff of WorkQueue applies
   * instead, and a trigger does end that backoff.
   */
  retryMs?: number
}>

export type JobOptions = Readonly<{
  /** Names the job in the error that ends the process if `run` throws something that is not retried. */
  name: string
  /** Does the work once, and returns false if there was none. */
  run(): Promise<boolean> | Promise<void> | void
  /** Pause after a run that had work, or a function of the run's duration. A trigger waits for its end. */
  minIntervalMs?: number | ((runMs: number) => number)
  /** Time without a run after which the job triggers itself. */
  periodMs?: number
  /** Ends the job. A run in progress completes. */
  signal?: AbortSignal
  clock: Clock
}> &
  (RetryOptions | Partial<Record<keyof RetryOptions, never>>)

const KEY = 'job'

/** Runs one piece of background work on request, after a delay or periodically, and never concurrently. */
export class Job {
  readonly #options: JobOptions
  readonly #queue: WorkQueue
  readonly #errorLog: RetryErrorLogger | undefined
  readonly #ending = new AbortController()

  constructor(options: JobOptions) {
    const { name, clock, signal } = options
    this.#options = options
    this.#errorLog = options.log && new RetryErrorLogger(options.log, options.failureMessage)

    this.#queue = new WorkQueue({
      name,
      workers: 1,
      work: () => this.#run(),
      ...(this.#errorLog && { onError: (_: string, error: Error) => this.#logFailure(error) }),
      clock,
      random: Math.random,
    })

    if (signal?.aborted) this.close()
    signal?.addEventListener('abort', () => this.close())
  }

  /** Starts a periodic job, whose first run is after one period. `trigger` starts it at once. */
  start(): void {
    const { periodMs } = this.#options
    if (periodMs) this.triggerAfter(periodMs)
  }

  /** Starts a run now if the job is idle. All other triggers are coalesced into one further run. */
  trigger(): void {
    this.#queue.add(KEY)
  }

  /**
   * Triggers the job after a delay, by the rules of `WorkQueue.addAfter`. A run that begins earlier replaces the
   * delayed one.
   */
  triggerAfter(delayMs: number): void {
    if (!this.#ending.signal.aborted) this.#queue.addAfter(KEY, delayMs)
  }

  /** Ends the job, as its signal does. */
  close(): void {
    this.#queue.close()
    this.#ending.abort()
  }

  /**
   * Ends the job once the triggered runs have completed, including their retries with the default backoff. The minimum
   * interval is skipped.
   */
  async drain(): Promise<void> {
    this.#ending.abort()
    await this.#queue.idle()
    this.close()
  }

  #logFailure(error: Error): void {
    const { signal, failureFields } = this.#options
    if (!signal?.aborted) this.#errorLog?.report(error, failureFields)
  }

  /**
   * Does the work once. The pause after a success or failure is part of the run, so the queue holds back any trigger
   * until the pause is over.
   */
  async #run(): Promise<void> {
    const { run, clock, minIntervalMs, retryMs } = this.#options
    const { signal } = this.#ending
    const startMs = clock.monotonicMs()

    try {
      // A run that returns no value counts as having had work.
      const hadWork = (await run()) !== false
      if (hadWork) {
        this.#errorLog?.reset()
        const pauseMs =
          typeof minIntervalMs === 'function' ? minIntervalMs(clock.monotonicMs() - startMs) : minIntervalMs
        if (pauseMs) await sleep(clock, pauseMs, signal)
      }

      this.start() // Schedules the next run if the job is periodic.
    } catch (error) {
      // Without `retryMs`, the error is left to the queue and its backoff.
      if (!retryMs || !(error instanceof OperationalError)) throw error

      this.#logFailure(error)
      await sleep(clock, retryMs, signal)
      if (!signal.aborted) this.trigger()
    }
  }
}
