// SPDX-License-Identifier: Apache-2.0

import type { ServiceStatusFields } from '../../ipam/service-status.ts'
import type { ServiceEvent } from '../../ipam/validate-existing-addresses.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { LogFields } from '../../lib/log-fields.ts'

/**
 * Maximum number of Service warnings logged per minute. Thousands of Services may have the same problem, and each
 * already gets an event.
 */
export const MAX_LOGGED_WARNINGS_PER_MINUTE = 100
const PERIOD_MS = 60_000

/** Mirrors Service events to the leader's log: Normal events at info level, and Warning events with a rate limit. */
export class ServiceEventLogger {
  readonly #log: Log
  readonly #clock: Clock
  #periodStartMs = Number.NEGATIVE_INFINITY
  #warnings = 0

  constructor(log: Log, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** Logs an event of `service` (`namespace/name`) with optional extra log fields. */
  logEvent(event: ServiceEvent, service: string, extraFields: LogFields = {}): void {
    const { type, reason } = event
    const message = event.redactedMessage ?? event.message
    const fields = { event: reason, service, ...extraFields }
    if (type === 'Normal') {
      this.#log.info(message, fields)
      return
    }

    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#periodStartMs >= PERIOD_MS) {
      this.#periodStartMs = nowMs
      this.#warnings = 0
    }

    this.#warnings++
    if (this.#warnings <= MAX_LOGGED_WARNINGS_PER_MINUTE) {
      this.#log.warn(message, fields)
    } else if (this.#warnings === MAX_LOGGED_WARNINGS_PER_MINUTE + 1) {
      this.#log.warn(
        'more Services have warnings; logging is suppressed for up to a minute, see their events and conditions',
      )
    }
  }

  /** Logs that a Service released its addresses because it was deleted or changed its request. */
  logRelease(service: string, { ips, pool }: Pick<ServiceStatusFields, 'ips' | 'pool'>): void {
    if (ips.length > 0) {
      this.#log.info(`Released IP ${JSON.stringify(ips)}`, { event: 'IPReleased', service, ips, pool })
    }
  }
}
