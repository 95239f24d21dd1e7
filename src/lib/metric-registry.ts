// SPDX-License-Identifier: Apache-2.0
/**
 * Collects the Prometheus metrics of a process, and formats them with the Prometheus client library.
 *
 * The registry stores no values; collector functions read them from their owners at every scrape. A Service change
 * therefore costs nothing here, and 10,000 series use no memory between scrapes. The library formats a whole registry
 * at once, which would stall the event loop, so each scrape passes the series to it in batches.
 */
import { AssertionError } from 'node:assert'
import { Counter, Gauge, type Metric, Registry } from '@prometheus-io/client'
import { compareStrings } from './compare.ts'
import type { HistogramData, MetricDescriptor, MetricFamily, MetricSample } from './metric-types.ts'

/** Content type of the Prometheus text exposition format. */
export const METRICS_CONTENT_TYPE: string = Registry.PROMETHEUS_CONTENT_TYPE

/** Number of series that are formatted in one event loop iteration, which is a few milliseconds of work. */
export const SERIES_PER_BATCH = 500

/** A part of one metric in the text format, and the number of series in it. */
type Batch = Readonly<{ text: Promise<string>; seriesCount: number }>
type RegisteredMetric = MetricDescriptor & Readonly<{ formatBatches(): Iterable<Batch> }>

/** Registry of the Prometheus metrics of one process. */
export class MetricRegistry {
  /** Holds the metrics that the library collects itself, such as `process_cpu_seconds_total`. */
  readonly standard = new Registry()
  readonly #registered = new Map<string, RegisteredMetric>()

  /** Registers a Prometheus counter. Throws if a name is invalid or the metric is already registered. */
  counter<L extends string = never>(name: string, help: string, labelNames: readonly L[] = []): MetricFamily<L> {
    return this.#createFamily({ type: 'counter', name, help, labelNames })
  }

  /** Registers a Prometheus gauge. Throws if a name is invalid or the metric is already registered. */
  gauge<L extends string = never>(name: string, help: string, labelNames: readonly L[] = []): MetricFamily<L> {
    return this.#createFamily({ type: 'gauge', name, help, labelNames })
  }

  /**
   * Registers a histogram whose data `read` supplies at every scrape. Throws if the name is invalid or already
   * registered.
   */
  histogram(name: string, help: string, read: () => HistogramData): void {
    const descriptor = { name, type: 'histogram', help, labelNames: [] } as const
    const formatBatches = () => [{ text: formatHistogram(descriptor, read()), seriesCount: 1 }]
    this.#register({ ...descriptor, formatBatches })
  }

  /**
   * Returns all metrics in the Prometheus text format: ours sorted by name, and then the standard ones. The series of a
   * metric keep their collection order.
   */
  async render(): Promise<string> {
    return await joinTexts([...this.renderInBatches()])
  }

  /**
   * Yields the text of `render` in parts of fewer than twice SERIES_PER_BATCH series. Each part is collected only when
   * it is requested, so that callers can yield to the event loop in between.
   */
  *renderInBatches(): Generator<Promise<string>> {
    const pending: Promise<string>[] = []
    let pendingSeries = 0

    const metrics = [...this.#registered.values()].toSorted((a, b) => compareStrings(a.name, b.name))
    for (const metric of metrics) {
      for (const { text, seriesCount } of metric.formatBatches()) {
        pending.push(text)
        pendingSeries += seriesCount
        if (pendingSeries < SERIES_PER_BATCH) continue
        yield joinTexts(pending.splice(0))
        pendingSeries = 0
      }
    }

    if (this.standard.getMetricsAsArray().length > 0) pending.push(this.standard.metrics())
    yield joinTexts(pending)
  }

  /** Returns the descriptors of all metrics except the standard ones, for the metrics reference documentation. */
  listDescriptors(): readonly MetricDescriptor[] {
    return [...this.#registered.values()]
  }

  #createFamily<L extends string>(descriptor: MetricDescriptor): MetricFamily<L> {
    let collector: (() => Iterable<MetricSample>) | undefined
    this.#register({ ...descriptor, formatBatches: () => formatInBatches(descriptor, collector?.() ?? []) })
    return {
      setCollector: (collect) => {
        collector = collect
      },
    }
  }

  #register(metric: RegisteredMetric): void {
    if (this.#registered.has(metric.name)) throw new AssertionError({ message: `${metric.name} is registered twice` })
    createEmptyMetric(metric) // The library checks the names here, and not only at the first scrape.
    this.#registered.set(metric.name, metric)
  }
}

async function joinTexts(texts: readonly Promise<string>[]): Promise<string> {
  return (await Promise.all(texts)).join('')
}

/** Yields at least one batch, because HELP and TYPE show that a metric exists even while it has no series. */
function* formatInBatches(descriptor: MetricDescriptor, samples: Iterable<MetricSample>): Generator<Batch> {
  let batch: MetricSample[] = []
  let isFirst = true
  for (const sample of samples) {
    batch.push(sample)
    if (batch.length < SERIES_PER_BATCH) continue

    yield formatBatch(descriptor, batch, isFirst)
    batch = []
    isFirst = false
  }

  if (isFirst || batch.length > 0) yield formatBatch(descriptor, batch, isFirst)
}

/** Formats some samples of one metric, by loading them into a temporary metric of the library. */
function formatBatch(descriptor: MetricDescriptor, samples: readonly MetricSample[], isFirst: boolean): Batch {
  const metric = createEmptyMetric(descriptor)
  for (const [labels, value] of samples) {
    const nonNullLabels: Record<string, string> = {}
    for (const name of descriptor.labelNames) {
      const label = labels[name]
      if (typeof label === 'string') nonNullLabels[name] = label
    }

    // A counter has no `set`. Each series starts at 0, so incrementing it has the same effect.
    metric.inc(nonNullLabels, value)
  }

  // The text format allows HELP and TYPE only once per metric, so they are removed from all batches but the first.
  const text = formatMetric(metric).then((fullText) =>
    isFirst ? fullText : fullText.replace(/^# HELP .*\n# TYPE .*\n/, ''),
  )
  return { text, seriesCount: samples.length }
}

function createEmptyMetric({ type, name, help, labelNames }: MetricDescriptor): Counter<string> | Gauge<string> {
  const configuration = { name, help, labelNames, registers: [] }
  const metric = type === 'counter' ? new Counter(configuration) : new Gauge(configuration)
  metric.remove({}) // The library starts a metric without labels at 0, but an unknown value must have no series.
  return metric
}

/** The library's Histogram accepts only single observations, so buckets that are already counted need a custom metric. */
async function formatHistogram({ name, help }: MetricDescriptor, { bounds, counts, sum }: HistogramData) {
  // Prometheus buckets are cumulative: each one counts all observations up to its bound. The last has no bound.
  let total = 0
  const buckets = counts.map((count, index) => {
    total += count
    return { metricName: `${name}_bucket`, labels: { le: bounds[index] ?? '+Inf' }, value: total }
  })

  const values = [...buckets, { metricName: `${name}_sum`, value: sum }, { metricName: `${name}_count`, value: total }]
  const get = async () => ({ name, help, type: 'histogram', values })
  // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- a registry uses only the name and `get`
  return await formatMetric({ name, get } as unknown as Metric<string>)
}

async function formatMetric(metric: Metric<string>): Promise<string> {
  const registry = new Registry()
  registry.registerMetric(metric)
  return await registry.metrics()
}
