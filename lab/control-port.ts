// SPDX-License-Identifier: Apache-2.0
/** What the Pods of PowerDNS and HAProxy have in common: keys, an HAProxy with the control port, and an object of the kind Pod. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { makeControlKeys } from '../src/lib/control-keys.ts'
import type { ApiClient, Manifest } from './cluster/api-client.ts'
import { NAMESPACE } from './cluster/credentials.ts'
import type { Host } from './host.ts'
import { Program } from './program.ts'

export type ControlPlan = Readonly<{
  /** For its files. */
  directory: string
  /** The directory with the files of the Secret. */
  keys: string
  /** Where the control port is. */
  podIp: string
  /** Where it runs; absent: in our network namespace. */
  host?: Host
}>

/** The settings of the control port, as the chart has them. */
export const CONTROL_SETTINGS = readFileSync(
  join(import.meta.dirname, '../deploy/helm/metallb/files/control.cfg'),
  'utf8',
)

/** Writes the files of the Secret, or new keys, as a kubelet mounts them. Returns the directory, for `--control-keys`. */
export async function mountControlKeys(directory: string, files?: Readonly<Record<string, string>>): Promise<string> {
  mkdirSync(directory, { recursive: true })
  for (const [name, text] of Object.entries(files ?? (await makeControlKeys()))) {
    writeFileSync(join(directory, name), text, { mode: 0o600 })
  }
  return directory
}

/** Starts an HAProxy whose control port leads to `controlled`: an address with a port, or the path of a socket. */
export function startHaproxy(plan: ControlPlan, controlled: string, settings: string = CONTROL_SETTINGS): Program {
  const { directory, keys, podIp, host } = plan
  mkdirSync(directory, { recursive: true })
  const file = join(directory, 'haproxy.cfg')
  writeFileSync(file, settings.replaceAll('/etc/metallb/control', keys))
  const mode = controlled.startsWith('/') ? 'tcp' : 'http'
  const variables = ['env', `CONTROL_MODE=${mode}`, `POD_IP=${podIp}`, `CONTROLLED=${controlled}`]
  const command = [...variables, 'setpriv', '--pdeathsig', 'KILL', 'haproxy', '-db', '-f', file]
  return new Program({ name: 'haproxy', command, ...(host && { host }) }, directory)
}

/** Makes the object by which the fleet controller finds a server, as a Deployment and a kubelet would. */
export async function showServerPod(client: ApiClient, server: 'dns' | 'balancer', podIP: string): Promise<void> {
  await client.apply({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'default', namespace: NAMESPACE } })
  const metadata = { name: `${server}-${podIP}`, namespace: NAMESPACE, labels: { 'fleet.metallb.io/server': server } }
  const spec = { containers: [{ name: server, image: 'none' }] }
  const pod: Manifest = { apiVersion: 'v1', kind: 'Pod', metadata, spec }
  await client.apply(pod)
  const conditions = [{ type: 'Ready', status: 'True' }]
  await client.patchStatus(pod, { phase: 'Running', podIP, podIPs: [{ ip: podIP }], conditions })
}

/** The same for a part of the fleet controller that runs without an API server. */
export function serversAt(keyDirectory: string, ...hosts: readonly string[]) {
  return { keyDirectory, pods: () => hosts.map((host, index) => ({ name: `server-${index}`, host, isReady: true })) }
}
