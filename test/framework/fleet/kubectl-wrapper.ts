// SPDX-License-Identifier: Apache-2.0
/** Emulates an operator's workstation: a kubectl wrapper with the metallb plugin and one context per cluster. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { ApiServer } from '../apiserver/api-server.ts'
import { LAUNCHER } from '../apiserver/metallb-process.ts'

export type KubectlContextCluster = Readonly<{
  name: string
  server: ApiServer
  /** Directory that contains the fleet controller's admin socket. */
  runDirectory: string
}>

const BIN = join(import.meta.dirname, '../../../bin')

/**
 * Writes a kubectl wrapper script into the directory and returns its path. Contexts are named after the clusters, and
 * the first context is the current one. There are no kubelets, so the wrapper emulates the `kubectl exec` of the
 * runbooks by running `metallb` locally against the fleet controller's socket.
 */
export function writeKubectlWrapper(directory: string, clusters: readonly KubectlContextCluster[]): string {
  const [current] = clusters
  if (!current) throw new Error('the kubectl wrapper needs at least one cluster')

  // Each entry serves in all three lists of the kubeconfig: clusters, users and contexts.
  const parts = clusters.map(({ name, server }) => ({
    name,
    cluster: { server: server.url, 'certificate-authority-data': readFileSync(server.caFile).toString('base64') },
    user: { token: server.adminToken },
    context: { cluster: name, user: name },
  }))

  const kubeconfig = { clusters: parts, users: parts, contexts: parts, 'current-context': current.name }

  const config = join(directory, 'config')
  mkdirSync(directory, { recursive: true })
  writeFileSync(config, JSON.stringify(kubeconfig), { mode: 0o600 })

  const script = `#!/bin/sh
export KUBECONFIG='${config}' PATH="${directory}:${BIN}:$PATH"
case " $* " in *" exec "*) ;; *) exec '${current.server.kubectl}' "$@" ;; esac
case " $* " in
${clusters.map(({ name, runDirectory }) => `  *" --context"?"${name} "*) run='${runDirectory}' ;;`).join('\n')}
  *) run='${current.runDirectory}' ;;
esac
while [ "$1" != -- ]; do shift; done
shift 2
exec '${LAUNCHER}' "$@" --run-dir "$run"
`

  const kubectl = join(directory, 'kubectl')
  writeFileSync(kubectl, script, { mode: 0o755 })
  return kubectl
}
