// SPDX-License-Identifier: Apache-2.0
import type { ServiceEvent } from '../../ipam/review.ts'
import type { Clock } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import type { LogFields } from '../../lib/log-fields.ts'
import type { Holding } from './holding.ts'

/**
 * Maximum number of Service warnings logged per minute. Thousands of Services may have the same problem, and each
 * already gets an event.
 */
export const MOST_WARNINGS = 100
const PERIOD_MS = 60_000

/** Mirrors Service events to the leader's log: Normal events at info level, and Warning events with a rate limit. */
export class ServiceLog {
  readonly #log: Log
  readonly #clock: Clock
  #sinceMs = Number.NEGATIVE_INFINITY
  #warnings = 0

  constructor(log: Log, clock: Clock) {
    this.#log = log
    this.#clock = clock
  }

  /** Logs an event of `service` (`namespace/name`) with optional extra log fields. */
  say({ type, reason, message }: ServiceEvent, service: string, more: LogFields = {}): void {
    const about = { event: reason, service, ...more }
    if (type === 'Normal') return this.#log.info(message, about)
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#sinceMs >= PERIOD_MS) {
      this.#sinceMs = nowMs
      this.#warnings = 0
    }
    this.#warnings++
    if (this.#warnings <= MOST_WARNINGS) this.#log.warn(message, about)
    else if (this.#warnings === MOST_WARNINGS + 1)
      this.#log.warn('more Services have warnings, which only their events and conditions say for the next minute')
  }

  /** Logs that a Service released its addresses because it was deleted or changed its request. */
  released(service: string, { ips, pool }: Pick<Holding, 'ips' | 'pool'>): void {
    if (ips.length > 0)
      this.#log.info(`Released IP ${JSON.stringify(ips)}`, { event: 'IPReleased', service, ips, pool })
  }
}
