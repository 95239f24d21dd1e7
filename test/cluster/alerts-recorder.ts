// SPDX-License-Identifier: Apache-2.0
/** Records the series that Prometheus scrapes before, during and after a failure. */
import type { Prometheus, Series } from '../../lab/prometheus.ts'
import { eventually } from '../interop/bgp-scene.ts'
import { RULES } from './alerts-rules.ts'

/**
 * Prometheus scrape interval in milliseconds. It is also the scrape timeout, which a speaker must meet on a busy
 * machine.
 */
export const SCRAPE_MS = 500
/** Time in milliseconds after which Prometheus has stored the result of a scrape, successful or not. */
const RECORDED_MS = SCRAPE_MS + 200
/** Number of consecutive scrapes that must observe the same state. */
const STEADY = 2
/** Names of the metrics that the alert rules query. */
const METRICS = new Set(['up', ...(JSON.stringify(RULES).match(/\bmetallb_\w+/g) ?? [])])
const RECORDED = `{__name__=~"${[...METRICS].join('|')}"}`

/** Timestamps of Prometheus scrapes in Unix seconds. */
export type Scrapes = readonly number[]

export class Recorder {
  readonly #prometheus: Prometheus

  constructor(prometheus: Prometheus) {
    this.#prometheus = prometheus
  }

  /**
   * Resolves when `expr` has had a value at two consecutive scrapes with `targets` targets up. This leaves transient
   * states out of the recording: they last a second or less, so a Prometheus with a normal interval would see them in
   * at most one scrape.
   */
  async steady(expr: string, targets: number): Promise<Scrapes> {
    let seen = 0
    const probe = async () => {
      const end = Math.floor((Date.now() - RECORDED_MS) / SCRAPE_MS)
      const scrapes = Array.from({ length: STEADY }, (_, at) => ((end - STEADY + 1 + at) * SCRAPE_MS) / 1000)
      const [series] = await this.#range(`${expr} and on () sum(up) == ${targets}`, scrapes)
      seen = series?.values.length ?? 0
      return seen === STEADY ? scrapes : undefined
    }
    return await eventually(probe, async () => {
      const down = await this.#prometheus.query(DOWN)
      const names = down.map(({ metric }) => `${metric['__name__']} ${metric['pod']}`)
      return `'${expr}' held at ${seen} of the last ${STEADY} scrapes; series with value 0: ${names.join(', ')}`
    })
  }

  /** Returns all series that were recorded between the first and the last of these scrapes. */
  async recorded(scrapes: Scrapes): Promise<readonly Series[]> {
    return await this.#range(RECORDED, scrapes)
  }

  async #range(expr: string, scrapes: Scrapes): Promise<readonly Series[]> {
    const [startS = 0, endS = startS] = [scrapes[0], scrapes.at(-1)]
    return await this.#prometheus.range(expr, { startS, endS, stepS: SCRAPE_MS / 1000 })
  }
}

/** Selects the targets and sessions that are down, for the message of a failed test. */
const DOWN = '{__name__=~"up|metallb_b.+_session_up"} == 0'

/** Resamples scrapes to one per simulated minute, repeating or skipping scrapes as needed. */
export function stretched(scrapes: Scrapes, minutes: number): Scrapes {
  return Array.from({ length: minutes }, (_, at) => scrapes[Math.floor((at * scrapes.length) / minutes)] ?? 0)
}
