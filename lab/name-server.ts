// SPDX-License-Identifier: Apache-2.0
/** A real PowerDNS, from Debian's package, with the settings that it has in the chart. */
import { mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Host } from './host.ts'
import { Program } from './program.ts'

export type NameServerPlan = Readonly<{
  /** For its files. What an earlier run left there is used again. */
  directory: string
  /** Where it answers DNS. */
  address: string
  port: number
  /** Of its HTTP API, on 127.0.0.1. `startHaproxy` opens a control port for it. */
  apiPort: number
  /** The directory with pdns.conf, which has the API key. */
  keys: string
  /** Where it runs; absent: in our network namespace. */
  host?: Host
}>

const SETTINGS = join(import.meta.dirname, '../deploy/helm/metallb/files/pdns.conf')
const READY = 'Creating backend connection for TCP'

/** Resolves when it answers. */
export async function startNameServer(plan: NameServerPlan): Promise<Program> {
  const { directory, address, port, apiPort, keys, host } = plan
  mkdirSync(directory, { recursive: true })
  const own = [
    `config-dir=${keys}`,
    `socket-dir=${directory}`,
    `lmdb-filename=${join(directory, 'zones')}`,
    `local-address=${address}`,
    `local-port=${port}`,
    `webserver-port=${apiPort}`,
  ]
  const shipped = readFileSync(SETTINGS, 'utf8').matchAll(/^[a-z].*$/gm)
  const flags = [...[...shipped].map(([line]) => line), ...own].map((setting) => `--${setting}`)
  const command = ['setpriv', '--pdeathsig', 'KILL', 'pdns_server', ...flags]
  const program = new Program({ name: 'pdns_server', command, ...(host && { host }) }, directory)
  await program.said(READY)
  return program
}
