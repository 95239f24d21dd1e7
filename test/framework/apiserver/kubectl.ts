// SPDX-License-Identifier: Apache-2.0
/** Runs kubectl against an API server of the tests, as its administrator. */
import { execFileSync, type SpawnSyncReturns, spawnSync } from 'node:child_process'
import { delimiter, dirname, join } from 'node:path'
import { run } from '../netns/run-command.ts'
import type { ApiServer } from './api-server.ts'

type Server = Pick<ApiServer, 'kubectl' | 'kubeconfig'>

const PLUGIN_DIRECTORY = join(import.meta.dirname, '../../../bin')

/** Runs kubectl and returns its stdout. Throws an `OperationalError` with its stderr on failure. */
export async function runKubectl(
  { server }: Readonly<{ server: Server }>,
  ...args: readonly string[]
): Promise<string> {
  return await run([server.kubectl, '--kubeconfig', server.kubeconfig, ...args])
}

/** Runs kubectl while this process blocks, and returns its stdout. Throws on failure. */
export function runKubectlSync(server: Server, args: readonly string[], input = ''): string {
  return execFileSync(server.kubectl, ['--kubeconfig', server.kubeconfig, ...args], { input, encoding: 'utf8' })
}

/** Runs kubectl while this process blocks, and returns its exit status and output, also on failure. */
export function tryKubectlSync(server: Server, args: readonly string[], input = ''): SpawnSyncReturns<string> {
  return spawnSync(server.kubectl, ['--kubeconfig', server.kubeconfig, ...args], { input, encoding: 'utf8' })
}

/** Returns the environment of a shell in which `kubectl` and `kubectl metallb` reach the server. */
export function buildShellEnv({ kubectl, kubeconfig }: Server): NodeJS.ProcessEnv {
  const PATH = [dirname(kubectl), PLUGIN_DIRECTORY, process.env['PATH']].join(delimiter)
  return { ...process.env, PATH, KUBECONFIG: kubeconfig }
}
