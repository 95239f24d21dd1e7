// SPDX-License-Identifier: Apache-2.0
/** Runs Debian's docker-registry, by plain HTTP and without authentication, for tests that push and pull images. */
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ManagedChildProcess } from '../apiserver/child-process.ts'
import { pollUntil } from '../netns/poll.ts'
import { CONTROL_PLANE, type E2eCluster } from './e2e-cluster.ts'

export type Registry = Readonly<{
  /** `ADDRESS:PORT`, the first part of the names of its images. */
  host: string
  /** The server. Its log has one access log line for each request, with the client's address. */
  server: ManagedChildProcess
}>

const START_TIMEOUT_MS = 30_000

/**
 * Starts an empty registry on `host` (`ADDRESS:PORT`), with its storage under `directory`, and resolves once it
 * responds. It ends with this process.
 */
async function startRegistry(directory: string, host: string): Promise<Registry> {
  const home = mkdtempSync(join(directory, 'registry-'))
  const config = join(home, 'config.yml')
  const storage = { filesystem: { rootdirectory: join(home, 'storage') } }
  writeFileSync(config, JSON.stringify({ version: '0.1', log: { level: 'error' }, storage, http: { addr: host } }))

  const server = new ManagedChildProcess('registry', ['docker-registry', 'serve', config], join(home, 'registry.log'))

  const isResponding = () =>
    fetch(`http://${host}/v2/`).then(
      ({ ok }) => ok || undefined,
      () => undefined,
    )
  await pollUntil(isResponding, () => `the registry is not responding. ${server.formatLogTail()}`, START_TIMEOUT_MS)
  return { host, server }
}

/** Starts a registry next to the control plane of an e2e cluster, and lets all nodes pull from it. */
export async function startClusterRegistry({ directory, nodes }: E2eCluster): Promise<Registry> {
  const registry = await startRegistry(directory, `${CONTROL_PLANE}:5000`)
  for (const node of nodes) node.allowPlainHttpRegistry(registry.host)
  return registry
}
