// SPDX-License-Identifier: Apache-2.0
import type { Log } from '../../lib/log.ts'
import type { LogFields } from '../../lib/log-fields.ts'

/**
 * Matches the method and path at the start of a KubeError message. Different requests of one retry loop often fail for
 * the same reason.
 */
const REQUEST = /^[A-Z]+ \S+: /

/** Removes the HTTP method and path from the message of a KubeError, leaving only the reason. */
export function withoutRequest(message: string): string {
  return message.replace(REQUEST, '')
}

/** Logs the errors of a retry loop: a new reason at warning level, and a repeated reason at debug level. */
export class FaultLog {
  readonly #log: Log
  readonly #sentence: string
  #reason = ''

  /** Creates a logger for one retry loop. `description` states which operation failed. */
  constructor(log: Log, sentence: string) {
    this.#log = log
    this.#sentence = `${sentence}, will be retried`
  }

  say({ message }: Error, fields: LogFields = {}): void {
    const reason = withoutRequest(message)
    const at = reason === this.#reason ? this.#log.debug : this.#log.warn
    this.#reason = reason
    at?.(this.#sentence, { ...fields, error: message })
  }

  /** Records that the operation succeeded, so that the next error is logged as a warning again. */
  solved(): void {
    this.#reason = ''
  }
}
