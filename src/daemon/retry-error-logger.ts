// SPDX-License-Identifier: Apache-2.0
import type { Log } from '../lib/log.ts'
import type { LogFields } from '../lib/log-fields.ts'

/**
 * Matches the method and path at the start of a KubeError message. Different requests of one retry loop often fail for
 * the same reason.
 */
const REQUEST_PREFIX = /^[A-Z]+ \S+: /

/** Removes the HTTP method and path from the message of a KubeError, leaving only the reason. */
export function stripMethodAndPathFromKubeError(message: string): string {
  return message.replace(REQUEST_PREFIX, '')
}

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

  report({ message }: Error, fields: LogFields = {}): void {
    const reason = stripMethodAndPathFromKubeError(message)
    const logAtLevel = reason === this.#lastReason ? this.#log.debug : this.#log.warn
    this.#lastReason = reason
    logAtLevel?.(this.#message, { ...fields, error: message })
  }

  /** Records that the retried operation succeeded, so that its next error is logged as a warning again. */
  reset(): void {
    this.#lastReason = ''
  }
}
