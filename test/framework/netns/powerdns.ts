// SPDX-License-Identifier: Apache-2.0
/** Runs a real PowerDNS in the minor version and with the configuration of the Helm chart. */
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fetchChartPrograms } from './chart-programs.ts'
import { LoggedProcess } from './logged-process.ts'
import type { NetnsHost } from './netns-host.ts'

export type NameServerOptions = Readonly<{
  /** Working directory. Data from an earlier run is reused. */
  directory: string
  /** IP address on which DNS is served. */
  address: string
  port: number
  /** Port of the HTTP API on 127.0.0.1. `startHaproxy` exposes it through a control port. */
  apiPort: number
  /** Directory that contains the pdns.conf with the API key. */
  keys: string
  /** Host to run on. Defaults to the current network namespace. */
  host?: NetnsHost
}>

const CHART_CONFIG_FILE = join(import.meta.dirname, '../../../deploy/helm/metallb/files/pdns.conf')
const READY_LOG_LINE = 'Creating backend connection for TCP'

/** Starts PowerDNS and resolves once it serves queries. */
export async function startNameServer(options: NameServerOptions): Promise<LoggedProcess> {
  const { directory, address, port, apiPort, keys, host } = options
  mkdirSync(directory, { recursive: true })

  const overrides = [
    `config-dir=${keys}`,
    `socket-dir=${directory}`,
    `lmdb-filename=${join(directory, 'zones')}`,
    `local-address=${address}`,
    `local-port=${port}`,
    `webserver-port=${apiPort}`,
  ]

  const chartLines = readFileSync(CHART_CONFIG_FILE, 'utf8').matchAll(/^[a-z].*$/gm)
  const chartSettings = Array.from(chartLines, ([line]) => line)
  const flags = [...chartSettings, ...overrides].map((setting) => `--${setting}`)
  const command = ['setpriv', '--pdeathsig', 'KILL', join(fetchChartPrograms(), 'pdns_server'), ...flags]
  const server = new LoggedProcess({ name: 'pdns_server', command, ...(host && { host }) }, directory)

  await server.waitForLog(READY_LOG_LINE)
  return server
}
