// SPDX-License-Identifier: Apache-2.0
/** The data that components supply for Prometheus metrics. Importing it does not load the Prometheus client. */

/** Label values by label name. A null label is omitted, which Prometheus treats as an empty value. */
type Labels<L extends string = string> = Readonly<Record<L, string | null>>
export type MetricSample<L extends string = string> = readonly [labels: Labels<L>, value: number]

/** A Prometheus counter or gauge. It stores no values; a collector function supplies them at every scrape. */
export type MetricFamily<L extends string = never> = Readonly<{
  /** Sets the function that supplies the metric's samples at every scrape. A series that it omits disappears. */
  setCollector(collect: () => Iterable<MetricSample<L>>): void
}>

/** Name, type, help text and label names of a Prometheus metric. */
export type MetricDescriptor = Readonly<{
  name: string
  type: 'counter' | 'gauge' | 'histogram'
  help: string
  labelNames: readonly string[]
}>

/** Data of a histogram, accumulated by its owner since the process started. */
export type HistogramData = Readonly<{
  /** Upper bounds of the buckets, in ascending order. */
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
