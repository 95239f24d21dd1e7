// SPDX-License-Identifier: Apache-2.0
import { KubeError } from '../kube/api.ts'
import type { Log } from '../lib/log.ts'
import type { LogFields } from '../lib/log-fields.ts'

/** Logs the errors of a retry loop: a new reason at warning level, and a repeated reason at debug level. */
export class RetryErrorLogger {
  readonly #log: Log
  readonly #message: string
  #lastReason = ''

  /** Creates a logger for one retry loop. `description` states which operation failed. */
  constructor(log: Log, description: string) {
    this.#log = log
    this.#message = `${description}, will be retried`
  }

  report(error: Error, fields: LogFields = {}): void {
    const reason = error instanceof KubeError ? error.reason : error.message
    const logAtLevel = reason === this.#lastReason ? this.#log.debug : this.#log.warn
    this.#lastReason = reason
    logAtLevel?.(this.#message, { ...fields, error: error.message })
  }

  /** Records that the operation succeeded, so that the next error is logged as a warning again. */
  reset(): void {
    this.#lastReason = ''
  }
}
