// SPDX-License-Identifier: Apache-2.0
/** Prometheus counters, gauges and histograms, and their lines in the text exposition format. */

/** Label values by label name. A null label is omitted, which Prometheus treats as an empty value. */
type Labels<L extends string = string> = Readonly<Record<L, string | null>>
export type MetricSample<L extends string = string> = readonly [labels: Labels<L>, value: number]

/** One line of a metric without its name: the formatted suffix and labels, and the value. */
export type MetricLine = readonly [string, number]
/** Data of a histogram, accumulated by its owner since the process started. */
export type HistogramData = Readonly<{
  /** Upper bounds of a Prometheus histogram's buckets, in ascending order. */
  bounds: readonly number[]
  /** Non-cumulative number of observations per bucket. The extra last bucket holds those above the highest bound. */
  counts: readonly number[]
  sum: number
}>

/** Returns a record that maps each name to a counter initialized to 0. */
export function createZeroCounters<Name extends string>(names: readonly Name[]): Record<Name, number> {
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- one entry for each name
  return Object.fromEntries(names.map((name) => [name, 0])) as Record<Name, number>
}

/**
 * A Prometheus counter or gauge with labels. It stores no values; a collector function supplies them at every scrape.
 */
export class MetricFamily<L extends string = never> {
  readonly #names: readonly L[]
  #collect: () => Iterable<MetricSample<L>> = () => []

  constructor(names: readonly L[]) {
    this.#names = names
  }

  /**
   * Sets the function that supplies a Prometheus metric's samples at every scrape. A series that it omits disappears.
   */
  setCollector(collect: () => Iterable<MetricSample<L>>): void {
    this.#collect = collect
  }

  /** Yields the formatted labels and the value of each series of a Prometheus metric. */
  *lines(): Generator<MetricLine> {
    for (const [labels, value] of this.#collect()) yield [this.#formatLabels(labels), value]
  }

  #formatLabels(labels: Labels<L>): string {
    let text = ''
    for (const name of this.#names) {
      const value = labels[name]
      if (value !== null) text += `${text === '' ? '{' : ','}${name}="${escapeLabelValue(value)}"`
    }
    return text === '' ? '' : `${text}}`
  }
}

/** Yields the cumulative `_bucket` lines of a Prometheus histogram, followed by `_sum` and `_count`. */
export function* formatHistogramLines({ bounds, counts, sum }: HistogramData): Generator<MetricLine> {
  let total = 0
  for (const [i, count] of counts.entries()) {
    total += count
    yield [`_bucket{le="${formatMetricValue(bounds[i] ?? Number.POSITIVE_INFINITY)}"}`, total]
  }
  yield ['_sum', sum]
  yield ['_count', total]
}

/** Formats a sample value for the Prometheus text format, which writes infinities as +Inf and -Inf. */
export function formatMetricValue(value: number): string {
  if (Number.isFinite(value) || Number.isNaN(value)) return String(value)
  return value > 0 ? '+Inf' : '-Inf'
}

function escapeLabelValue(value: string): string {
  return /[\\\n"]/.test(value) ? value.replace(/[\\\n"]/g, escapePrometheusCharacter) : value
}

/** Escapes a backslash, newline or double quote for the Prometheus text format. */
export function escapePrometheusCharacter(character: string): string {
  return character === '\n' ? '\\n' : `\\${character}`
}
