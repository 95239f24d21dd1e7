// SPDX-License-Identifier: Apache-2.0
/**
 * Setup shared by the emulated PowerDNS and HAProxy Pods: keys, an HAProxy that serves the control port, and a Pod
 * object.
 */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateMtlsKeys } from '../../../src/features/fleet/lib/mtls-keys.ts'
import type { ApiClient, Manifest } from '../apiserver/api-client.ts'
import { NAMESPACE } from '../apiserver/credentials.ts'
import { fetchChartPrograms } from './chart-programs.ts'
import { LoggedProcess } from './logged-process.ts'
import type { NetnsHost } from './netns-host.ts'

export type ControlPortOptions = Readonly<{
  /** Working directory for generated files. */
  directory: string
  /** Directory that contains the files of the key Secret. */
  keys: string
  /** IP address on which the control port listens. */
  podIp: string
  /** Host to run on. Defaults to the current network namespace. */
  host?: NetnsHost
}>

/** HAProxy configuration for the control port, read from the Helm chart. */
export const CONTROL_PORT_CONFIG = readFileSync(
  join(import.meta.dirname, '../../../deploy/helm/metallb/files/control.cfg'),
  'utf8',
)

/**
 * Writes the given Secret files, or newly generated keys, as a kubelet would mount them. Returns the directory, for
 * `--control-keys`.
 */
export async function mountControlKeys(directory: string, files?: Readonly<Record<string, string>>): Promise<string> {
  mkdirSync(directory, { recursive: true })
  const contents = files ?? (await generateMtlsKeys())
  for (const [name, text] of Object.entries(contents)) {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
  }
  return directory
}

/** Starts an HAProxy whose control port proxies to `upstream`, which is either address:port or a Unix socket path. */
export function startHaproxy(
  options: ControlPortOptions,
  upstream: string,
  settings: string = CONTROL_PORT_CONFIG,
): LoggedProcess {
  const { directory, keys, podIp, host } = options
  mkdirSync(directory, { recursive: true })
  const file = join(directory, 'haproxy.cfg')
  writeFileSync(file, settings.replaceAll('/etc/metallb/control', keys))

  const mode = upstream.startsWith('/') ? 'tcp' : 'http'
  const variables = ['env', `CONTROL_MODE=${mode}`, `POD_IP=${podIp}`, `CONTROLLED=${upstream}`]
  const haproxy = join(fetchChartPrograms(), 'haproxy')
  const command = [...variables, 'setpriv', '--pdeathsig', 'KILL', haproxy, '-db', '-f', file]
  return new LoggedProcess({ name: 'haproxy', command, ...(host && { host }) }, directory)
}

/** Creates the ready Pod object through which the fleet controller discovers a DNS or balancer server. */
export async function createServerPod(client: ApiClient, server: 'dns' | 'balancer', podIP: string): Promise<void> {
  await client.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default', namespace: NAMESPACE } })

  const metadata = { name: `${server}-${podIP}`, namespace: NAMESPACE, labels: { 'fleet.metallb.io/server': server } }
  const spec = { containers: [{ name: server, image: 'none' }] }
  const pod: Manifest = { apiVersion: 'v1', kind: 'Pod', metadata, spec }
  await client.apply(pod)

  const conditions = [{ type: 'Ready', status: 'True' }]
  await client.patchStatus(pod, { phase: 'Running', podIP, podIPs: [{ ip: podIP }], conditions })
}

/** Returns a static list of ready server Pods, for testing a fleet controller component without an API server. */
export function createStaticServerPods(keyDirectory: string, ...hosts: readonly string[]) {
  return { keyDirectory, pods: () => hosts.map((host, index) => ({ name: `server-${index}`, host, isReady: true })) }
}
