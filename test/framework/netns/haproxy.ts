// SPDX-License-Identifier: Apache-2.0
/** Runs a real HAProxy in the minor version and with the configuration of the Helm chart. */
import { readFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { CONTROL_PORT_CONFIG, type ControlPortOptions, startHaproxy } from './control-port.ts'
import type { LoggedProcess } from './logged-process.ts'
import { pollUntil } from './poll.ts'

export type BalancerOptions = ControlPortOptions &
  Readonly<{
    /** Maps each listen address, such as `*:80`, to its backend name, such as `80:default:shop`. */
    ports: Readonly<Record<string, string>>
  }>

/** State of one HAProxy backend server. `isUp` is true if it passes HAProxy's health checks. */
export type BalancerServer = Readonly<{ name: string; weight: number; isUp: boolean }>

const SOCKET_FILE = 'runtime.sock'
const CHART_CONFIG_FILE = join(import.meta.dirname, '../../../deploy/helm/metallb/files/haproxy.cfg')
/** Port of HAProxy's readiness probe endpoint. */
export const READINESS_PORT = 17_474

/** Renders haproxy.cfg for the given listen ports. A test checks that it matches the Helm chart's output. */
export function renderBalancerConfig(ports: BalancerOptions['ports']): string {
  const sections = Object.entries(ports).map(
    ([bindAddress, backend]) => `listen ${backend}
  bind ${bindAddress}
  server-template active 100 0.0.0.0:80 disabled
  server-template backup 100 0.0.0.0:80 backup disabled
  server waiting 127.0.0.1:1 backup no-check
`,
  )

  const waiting = Object.values(ports).map((backend) => `{ srv_is_up(${backend}/waiting) }`)
  const readiness = `frontend readiness
  mode http
  bind "\${POD_IP}:${READINESS_PORT}"
  timeout client 5s
  monitor-uri /readyz
  monitor fail if ${waiting.join(' ')}
`

  return [CONTROL_PORT_CONFIG, readFileSync(CHART_CONFIG_FILE, 'utf8'), ...sections, readiness].join('')
}

/** Starts HAProxy and resolves once its runtime API socket accepts connections. */
export async function startBalancer(options: BalancerOptions): Promise<LoggedProcess> {
  const socket = join(options.directory, SOCKET_FILE)
  const haproxy = startHaproxy(options, socket, renderBalancerConfig(options.ports))

  const accepts = async () => (await isListening(socket)) || undefined
  await pollUntil(accepts, () => `HAProxy did not start. ${haproxy.describe()}`)
  return haproxy
}

/**
 * Returns the backend servers for member clusters, except those in maintenance, from the HAProxy started in
 * `directory`.
 */
export async function readBalancerServers(directory: string): Promise<readonly BalancerServer[]> {
  const socket = connect(join(directory, SOCKET_FILE))
  socket.write('show stat -1 4 -1\n') // 4 selects servers, without frontends and backends.

  const csv = await text(socket)
  const lines = csv.trim().split('\n')
  const [columns = [], ...rows] = lines.map((line) => line.split(','))

  return rows.flatMap((row) => {
    const [name = '', weight, status = ''] = ['svname', 'weight', 'status'].map((key) => row[columns.indexOf(key)])
    const isUsed = /^(?:active|backup)\d/.test(name) && !status.startsWith('MAINT')
    return isUsed ? { name, weight: Number(weight), isUp: status.startsWith('UP') } : []
  })
}

async function isListening(path: string): Promise<boolean> {
  const { promise, resolve } = Promise.withResolvers<boolean>()
  const socket = connect(path, () => resolve(true)).on('error', () => resolve(false))
  return await promise.finally(() => socket.destroy())
}
