// SPDX-License-Identifier: Apache-2.0
/**
 * Prometheus metric registry for the text exposition format 0.0.4. It is hand-written because the usual client library
 * would cost each daemon 20 MB.
 *
 * The registry stores no values; collector functions read them from their owners at every scrape. A Service change
 * therefore costs nothing here, and 10,000 series use no memory between scrapes.
 */
import { AssertionError } from 'node:assert'
import {
  escapePrometheusCharacter,
  formatHistogramLines,
  formatMetricValue,
  type HistogramData,
  MetricFamily,
  type MetricLine,
} from './metric-types.ts'

/** Content type of the Prometheus text exposition format. */
export const METRICS_CONTENT_TYPE = 'text/plain; version=0.0.4; charset=utf-8'

/** Name, type, help text and label names of a Prometheus metric. */
export type MetricDescriptor = Readonly<{
  name: string
  type: 'counter' | 'gauge' | 'histogram'
  help: string
  labelNames: readonly string[]
}>
type MetricOptions<L extends string> = Readonly<{ name: string; help: string; labelNames: readonly L[] }>
type RegisteredMetric = MetricDescriptor & Readonly<{ lines(): Iterable<MetricLine> }>

/** Registry of the Prometheus metrics of one process. */
export class MetricRegistry {
  readonly #registered = new Map<string, RegisteredMetric>()

  /** Registers a Prometheus counter. Throws AssertionError if the name is invalid or already registered. */
  counter<L extends string = never>(name: string, help: string, labelNames: readonly L[] = []): MetricFamily<L> {
    return this.#createFamily('counter', { name, help, labelNames })
  }

  /** Registers a Prometheus gauge. Throws AssertionError if the name is invalid or already registered. */
  gauge<L extends string = never>(name: string, help: string, labelNames: readonly L[] = []): MetricFamily<L> {
    return this.#createFamily('gauge', { name, help, labelNames })
  }

  /**
   * Registers a histogram whose data `read` supplies at every scrape. Throws AssertionError if the name is invalid or
   * already registered.
   */
  histogram(name: string, help: string, read: () => HistogramData): void {
    this.#register({ name, type: 'histogram', help, labelNames: [], lines: () => formatHistogramLines(read()) })
  }

  /**
   * Returns all metrics in the Prometheus text format, sorted by name. The series of a metric keep their collection
   * order.
   */
  render(): string {
    return [...this.lines()].join('')
  }

  /** Yields the Prometheus text output incrementally, so that callers can send a large response in time slices. */
  *lines(): Generator<string> {
    for (const registered of [...this.#registered.values()].toSorted((a, b) => (a.name < b.name ? -1 : 1))) {
      yield* formatMetricLines(registered)
    }
  }

  /** Returns the descriptors of all registered metrics, for the metrics reference documentation. */
  listDescriptors(): readonly MetricDescriptor[] {
    return [...this.#registered.values()]
  }

  #createFamily<L extends string>(type: 'counter' | 'gauge', options: MetricOptions<L>): MetricFamily<L> {
    const series = new MetricFamily<L>(options.labelNames)
    this.#register({ ...options, type, lines: () => series.lines() })
    return series
  }

  #register(registered: RegisteredMetric): void {
    const { name, labelNames } = registered
    const namePattern = /^[a-zA-Z_][a-zA-Z0-9_]*$/
    if (![name, ...labelNames].every((identifier) => namePattern.test(identifier)) || this.#registered.has(name)) {
      throw new AssertionError({ message: `metric ${name} {${labelNames.join()}}: bad name, or registered twice` })
    }
    this.#registered.set(name, registered)
  }
}

/**
 * Yields the text format lines of one metric. HELP and TYPE are emitted even without series, to show that the metric
 * exists.
 */
function* formatMetricLines({ name, type, help, lines }: RegisteredMetric): Generator<string> {
  yield `# HELP ${name} ${help.replace(/[\\\n]/g, escapePrometheusCharacter)}\n# TYPE ${name} ${type}\n`
  for (const [labels, value] of lines()) yield `${name}${labels} ${formatMetricValue(value)}\n`
}
