// SPDX-License-Identifier: Apache-2.0
/** Creates a Pod that imitates a speaker, which commands must not mistake for one. */
import type { Manifest } from '../../../framework/apiserver/api-client.ts'
import type { ApiServer } from '../../../framework/apiserver/api-server.ts'

/** Creates a tenant's Pod that looks like a speaker. The name of its node sorts first. */
export async function createFakeSpeakerPod({ client }: ApiServer): Promise<void> {
  const ownerReferences = [{ apiVersion: 'apps/v1', kind: 'DaemonSet', name: 'speaker', uid: 'speaker' }]
  const metadata = {
    name: 'impostor',
    namespace: 'default',
    labels: { app: 'metallb', component: 'speaker' },
    ownerReferences,
  }
  const pod: Manifest = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata,
    spec: { nodeName: 'node-0', containers: [{ name: 'speaker', image: 'none' }] },
  }
  await client.create(pod)
  await client.patchStatus(pod, { phase: 'Running' })
}
