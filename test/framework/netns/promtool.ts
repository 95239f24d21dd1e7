// SPDX-License-Identifier: Apache-2.0
/**
 * Tests alert rules against series recorded by a real Prometheus. `promtool test rules` uses simulated time, in which
 * each recorded scrape represents a minute or more, so one second of recording can trigger an alert with `for: 10m`.
 *
 * Stretching time preserves the scraped values and their order, but not rates. Everything between two scrapes falls
 * within one simulated minute, so increase() counts it but rate() does not reflect the real rate. Work that a component
 * does once a minute rarely appears in a recording. Rules that depend on either need series with realistic timing.
 */
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { PrometheusSeries } from './prometheus.ts'

/** An input series in promtool's notation. */
export type InputSeries = Readonly<{ series: string; values: string }>
/**
 * Names of all alerts that are expected to fire at the sample with index `at`. With `severity`, only the alerts of that
 * severity are compared.
 */
export type AlertExpectation = Readonly<{ at: number; alerts: readonly string[]; severity?: string }>
export type AlertRuleTest = Readonly<{
  /** Content of a rule file, which is the spec of a PrometheusRule. */
  rules: object
  series: readonly InputSeries[]
  moments: readonly AlertExpectation[]
  /** Interval between samples, and also between rule evaluations. Defaults to one minute. */
  step?: 'minute' | 'hour'
}>

const NAME = '__name__'
const ABSENT = '_'
/** Staleness marker. It ends a series, so that queries do not return the last value for five more minutes. */
const STALE_MARKER = 'stale'

/** Converts recorded series to promtool input, keeping only the samples at the given times (Unix seconds). */
export function toInputSeries(recorded: readonly PrometheusSeries[], timesS: readonly number[]): InputSeries[] {
  return recorded.map(({ metric, values }) => {
    const valuesByTime = new Map(values.map(([atS, value]) => [toMilliseconds(atS), value]))
    return {
      series: formatSeriesSelector(metric),
      values: formatSeriesValues(timesS.map((atS) => valuesByTime.get(toMilliseconds(atS)))),
    }
  })
}

/** Formats sample values in promtool's notation. An undefined value is a missing sample. */
export function formatSeriesValues(values: readonly (number | string | undefined)[]): string {
  const texts = values.map((value, at) => {
    if (value !== undefined) return String(value)
    return at > 0 && values[at - 1] !== undefined ? STALE_MARKER : ABSENT
  })
  return texts.join(' ')
}

/**
 * Runs `promtool test rules`. Rejects with promtool's report unless exactly the expected alerts fire at each checked
 * time.
 */
export async function testAlertRules({ rules, series, moments, step = 'minute' }: AlertRuleTest): Promise<void> {
  const directory = mkdtempSync(join(tmpdir(), 'promtool-'))
  const ruleFile = join(directory, 'rules.json')
  const testFile = join(directory, 'test.json')

  const unit = step === 'hour' ? 'h' : 'm'
  const expected = moments.map((moment) => buildExpectation(`${moment.at}${unit}`, moment))
  const testGroup = { interval: `1${unit}`, input_series: series, promql_expr_test: expected }

  writeFileSync(ruleFile, JSON.stringify(rules)) // JSON is valid YAML.
  writeFileSync(
    testFile,
    JSON.stringify({ rule_files: [ruleFile], evaluation_interval: `1${unit}`, tests: [testGroup] }),
  )

  const { promise, resolve, reject } = Promise.withResolvers<void>()
  execFile('promtool', ['test', 'rules', testFile], { maxBuffer: 1 << 24 }, (error, stdout, stderr) => {
    rmSync(directory, { recursive: true })
    if (error) reject(new Error(`promtool: ${stdout}${stderr}`, { cause: error }))
    else resolve()
  })
  await promise
}

function buildExpectation(time: string, { alerts, severity = '.*' }: AlertExpectation): object {
  return {
    expr: `group by (alertname) (ALERTS{alertstate="firing",severity=~"${severity}"})`,
    eval_time: time,
    exp_samples: alerts.map((alertname) => ({ labels: formatSeriesSelector({ alertname }), value: 1 })),
  }
}

function formatSeriesSelector({ [NAME]: name = '', ...labels }: PrometheusSeries['metric']): string {
  // PromQL strings use Go's escape sequences, which include those of JSON.
  const pairs = Object.entries(labels).map(([label, value]) => `${label}=${JSON.stringify(value)}`)
  return `${name}{${pairs.join(',')}}`
}

function toMilliseconds(timeS: number): number {
  return Math.round(timeS * 1000)
}
