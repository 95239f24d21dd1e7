// SPDX-License-Identifier: Apache-2.0
/** Records the series that Prometheus scrapes before, during and after a failure. */

import { pollUntil, SLOW_POLLING } from '../../../framework/netns/poll.ts'
import type { Prometheus, PrometheusSeries } from '../../../framework/netns/prometheus.ts'
import { CHART_RULES } from './alerts-rules.ts'

/**
 * Prometheus scrape interval in milliseconds. It is also the scrape timeout, which a speaker must meet on a busy
 * machine.
 */
export const SCRAPE_INTERVAL_MS = 500
/** Time in milliseconds after which Prometheus has stored the result of a scrape, successful or not. */
const SCRAPE_RECORDED_MS = SCRAPE_INTERVAL_MS + 200
/** Number of consecutive scrapes that must observe the same state. */
const STEADY_SCRAPE_COUNT = 2
/** Names of the metrics that the alert rules query. */
const METRICS = new Set(['up', ...(JSON.stringify(CHART_RULES).match(/\bmetallb_\w+/g) ?? [])])
const RECORDED_SELECTOR = `{__name__=~"${[...METRICS].join('|')}"}`

/** Timestamps of Prometheus scrapes in Unix seconds. */
export type ScrapeTimes = readonly number[]

export class ScrapeRecorder {
  readonly #prometheus: Prometheus

  constructor(prometheus: Prometheus) {
    this.#prometheus = prometheus
  }

  /**
   * Resolves when `expr` has had a value at two consecutive scrapes with `targets` targets up. This leaves transient
   * states out of the recording: they last a second or less, so a Prometheus with a normal interval would see them in
   * at most one scrape.
   */
  async waitForSteadyState(expr: string, targets: number): Promise<ScrapeTimes> {
    let seen = 0
    const probe = async () => {
      const end = Math.floor((Date.now() - SCRAPE_RECORDED_MS) / SCRAPE_INTERVAL_MS)
      const scrapes = Array.from(
        { length: STEADY_SCRAPE_COUNT },
        (_, at) => ((end - STEADY_SCRAPE_COUNT + 1 + at) * SCRAPE_INTERVAL_MS) / 1000,
      )
      const [series] = await this.#queryRange(`${expr} and on () sum(up) == ${targets}`, scrapes)
      seen = series?.values.length ?? 0
      return seen === STEADY_SCRAPE_COUNT ? scrapes : undefined
    }
    return await pollUntil(
      probe,
      async () => {
        const down = await this.#prometheus.query(DOWN_SELECTOR)
        const names = down.map(({ metric }) => `${metric['__name__']} ${metric['pod']}`)
        return `'${expr}' held at ${seen} of the last ${STEADY_SCRAPE_COUNT} scrapes; series with value 0: ${names.join(', ')}`
      },
      SLOW_POLLING,
    )
  }

  /** Returns all series that were recorded between the first and the last of these scrapes. */
  async readSeries(scrapes: ScrapeTimes): Promise<readonly PrometheusSeries[]> {
    return await this.#queryRange(RECORDED_SELECTOR, scrapes)
  }

  async #queryRange(expr: string, scrapes: ScrapeTimes): Promise<readonly PrometheusSeries[]> {
    const [startS = 0, endS = startS] = [scrapes[0], scrapes.at(-1)]
    return await this.#prometheus.queryRange(expr, { startS, endS, stepS: SCRAPE_INTERVAL_MS / 1000 })
  }
}

/** Selects the targets and sessions that are down, for the message of a failed test. */
const DOWN_SELECTOR = '{__name__=~"up|metallb_b.+_session_up"} == 0'

/** Resamples scrapes to one per simulated minute, repeating or skipping scrapes as needed. */
export function resampleScrapes(scrapes: ScrapeTimes, minutes: number): ScrapeTimes {
  return Array.from({ length: minutes }, (_, at) => scrapes[Math.floor((at * scrapes.length) / minutes)] ?? 0)
}
