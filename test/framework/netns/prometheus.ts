// SPDX-License-Identifier: Apache-2.0
/**
 * Runs a real Prometheus (the Debian package) that scrapes the configured targets, evaluates rules and serves queries.
 */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { LoggedProcess } from './logged-process.ts'

/** A sample in the format of the Prometheus HTTP API: Unix time in seconds and the value as a string. */
type Point = readonly [atS: number, value: string]
export type PrometheusSeries = Readonly<{ metric: Readonly<Record<string, string>>; values: readonly Point[] }>
export type PrometheusAlert = Readonly<{
  labels: Readonly<Record<string, string>>
  annotations: Readonly<Record<string, string>>
  state: 'pending' | 'firing'
}>
export type PrometheusOptions = Readonly<{
  /** Empty working directory. */
  directory: string
  port: number
  /** Listen address. Defaults to 127.0.0.1. */
  address?: string
  /** Content of prometheus.yml. It is written as JSON, which is valid YAML. */
  config: object
}>

const READY_LOG_LINE = 'Server is ready to receive web requests'

/**
 * Starts Prometheus in the current network namespace and resolves once it serves queries. The first scrape follows
 * within 5 s.
 */
export async function startPrometheus({ directory, port, config, ...options }: PrometheusOptions): Promise<Prometheus> {
  const file = join(directory, 'prometheus.yml')
  const data = join(directory, 'data')
  mkdirSync(data)
  writeFileSync(file, JSON.stringify(config))

  const address = `${options.address ?? '127.0.0.1'}:${port}`
  const flags = [`--config.file=${file}`, `--storage.tsdb.path=${data}`, `--web.listen-address=${address}`]
  const command = ['setpriv', '--pdeathsig', 'KILL', 'prometheus', ...flags]
  const server = new LoggedProcess({ name: 'prometheus', command }, directory)

  await server.waitForLog(READY_LOG_LINE)
  return new Prometheus(server, `http://${address}`)
}

export class Prometheus {
  readonly #process: LoggedProcess
  readonly #url: string

  constructor(server: LoggedProcess, url: string) {
    this.#process = server
    this.#url = url
  }

  /**
   * Runs an instant query at `atS` (Unix seconds, default now). Throws with Prometheus's error message if the query
   * fails.
   */
  async query(expr: string, atS?: number): Promise<PrometheusSeries[]> {
    const { result } = await this.#get<{ result: { metric: PrometheusSeries['metric']; value: Point }[] }>('query', {
      query: expr,
      ...(atS !== undefined && { time: String(atS) }),
    })
    return result.map(({ metric, value }) => ({ metric, values: [value] }))
  }

  /** Runs a range query with one sample every `stepS` seconds. Start and end are Unix seconds. */
  async queryRange(
    expr: string,
    { startS, endS, stepS }: Record<'startS' | 'endS' | 'stepS', number>,
  ): Promise<PrometheusSeries[]> {
    const times = { start: String(startS), end: String(endS), step: String(stepS) }
    const { result } = await this.#get<{ result: PrometheusSeries[] }>('query_range', { query: expr, ...times })
    return result
  }

  /** Returns the values of a label across the series that match the selector. */
  async listLabelValues(series: string, label: string): Promise<string[]> {
    return await this.#get(`label/${label}/values`, { 'match[]': series })
  }

  /** Returns the pending and firing alerts. */
  async listAlerts(): Promise<PrometheusAlert[]> {
    const { alerts } = await this.#get<{ alerts: PrometheusAlert[] }>('alerts', {})
    return alerts
  }

  async stop(): Promise<void> {
    this.#process.signal('SIGTERM')
    await this.#process.waitForExit()
  }

  async #get<T>(path: string, query: Record<string, string>): Promise<T> {
    const response = await fetch(`${this.#url}/api/v1/${path}?${new URLSearchParams(query).toString()}`)
    const text = await response.text()
    if (!response.ok) throw new Error(`Prometheus: ${text}`)

    const { data }: { data: T } = JSON.parse(text)
    return data
  }
}
