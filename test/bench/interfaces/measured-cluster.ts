// SPDX-License-Identifier: Apache-2.0
/** Provides the clusters on which the commands are timed. */
import { CONTROLLER_LEASE } from '../../../src/cli/cluster/installation.ts'
import { type ApiServer, startApiServer } from '../../framework/apiserver/api-server.ts'
import { applyManifests, readInstallManifests } from '../../framework/apiserver/apply-manifests.ts'
import { startApiServerFront } from './api-server-front.ts'
import { METALLB_NAMESPACE } from './objects.ts'
import { memoize } from './row.ts'
import { addStoredMetadata, buildStoredCluster, LEADER_IDENTITY, type StoredShapeName } from './stored-cluster.ts'

/** A generated cluster. The size 3 of the usual shape is stored in the real API server, and needs no proxy. */
export type ClusterInput = readonly [shape: StoredShapeName, size: number]

export const THREE_SERVICES: ClusterInput = ['usual', 3]

const LEASE_DURATION_SECONDS = 3600

/** Returns an API server with the installation's objects, a leader's Lease and three Services. No daemon runs. */
export const getApiServer = memoize(async (): Promise<ApiServer> => {
  const server = await startApiServer({ audit: false })
  const { client } = server

  // Nothing would answer the webhooks.
  const installation = readInstallManifests().filter(({ kind }) => !kind.startsWith('Validating'))
  await applyManifests(client, installation)

  for (const object of buildStoredCluster(...THREE_SERVICES)) {
    await client.create(object)
    if (object.status) await client.patchStatus(object, object.status)
  }

  const renewTime = new Date().toISOString().replace('Z', '000Z')
  await client.apply({
    apiVersion: 'coordination.k8s.io/v1',
    kind: 'Lease',
    metadata: { name: CONTROLLER_LEASE, namespace: METALLB_NAMESPACE },
    spec: { holderIdentity: LEADER_IDENTITY, leaseDurationSeconds: LEASE_DURATION_SECONDS, renewTime },
  })
  return server
})

const getFront = memoize(async () => await startApiServerFront(await getApiServer()))
const getObjects = memoize((...input: ClusterInput) => buildStoredCluster(...input).map(addStoredMetadata))

/** Returns the path of a kubeconfig for a cluster. It is valid until the next call. */
export async function selectCluster(input: ClusterInput): Promise<string> {
  if (input === THREE_SERVICES) return (await getApiServer()).kubeconfig

  const front = await getFront()
  front.setObjects(getObjects(...input))
  return front.kubeconfig
}
