// SPDX-License-Identifier: Apache-2.0
import { readFileSync } from 'node:fs'
import type { Manifest } from './api-client.ts'
import type { ApiServer } from './api-server.ts'
import { NAMESPACE } from './credentials.ts'

/** Builds the Secret with which fleet controllers in other clusters read the cluster `name`, using the given token. */
export function buildFleetSecret(
  name: string,
  { url, caFile }: Pick<ApiServer, 'url' | 'caFile'>,
  token: string,
): Manifest {
  const ca = readFileSync(caFile).toString('base64')
  const kubeconfig = {
    clusters: [{ name, cluster: { server: url, 'certificate-authority-data': ca } }],
    users: [{ name, user: { token } }],
    contexts: [{ name, context: { cluster: name, user: name } }],
    'current-context': name,
  }

  const metadata = { name: `cluster-${name}`, namespace: NAMESPACE, labels: { 'fleet.metallb.io/cluster': name } }
  return { apiVersion: 'v1', kind: 'Secret', metadata, stringData: { kubeconfig: JSON.stringify(kubeconfig) } }
}
