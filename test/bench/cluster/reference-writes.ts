// SPDX-License-Identifier: Apache-2.0
/** Replaces the speakers' status writes with a fixed load on the API server, for a control measurement. */
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ApiClient } from '../../framework/apiserver/api-client.ts'
import { buildMetallbObject } from '../../framework/apiserver/object-builders.ts'

const PORT = 9444
/** The control's fixed rate. It must not be derived from the speakers' current rate limit. */
export const REFERENCE_WRITES_PER_SECOND = 80

/**
 * Registers an admission webhook that never responds, so that each of a speaker's workers blocks in its first write.
 * Rejecting the writes would not work, because they are retried at the full rate. Returns a function that removes the
 * webhook.
 */
export async function stallStatusWrites(client: ApiClient): Promise<() => Promise<void>> {
  const sockets: Socket[] = []
  const server = createServer((socket) => sockets.push(socket.on('error', () => {}))).listen(PORT, '127.0.0.1')
  await once(server, 'listening')
  const webhook = {
    name: 'stall.example.org',
    admissionReviewVersions: ['v1'],
    sideEffects: 'None',
    timeoutSeconds: 30,
    clientConfig: { url: `https://127.0.0.1:${PORT}` },
    objectSelector: { matchExpressions: [{ key: 'metallb.io/node', operator: 'Exists' }] },
    rules: [
      { apiGroups: ['metallb.io'], apiVersions: ['*'], operations: ['CREATE'], resources: ['servicebgpstatuses'] },
    ],
  }
  const configuration = {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'stall' },
    webhooks: [webhook],
  }
  await client.create(configuration)
  return async () => {
    await client.delete(configuration)
    for (const socket of sockets) socket.destroy()
    await once(server.close(), 'close')
  }
}

/** Creates status objects and patches their status, as speakers do, until the signal aborts. */
export async function writeReferenceLoad(client: ApiClient, signal: AbortSignal): Promise<void> {
  const writeObject = async (index: number) => {
    const object = buildMetallbObject('ServiceBGPStatus', `reference-${index}`, {})
    await client.create(object)
    await client.patchStatus(object, {
      node: 'reference',
      serviceName: `service-${index}`,
      serviceNamespace: 'default',
      peers: ['a'],
    })
  }
  const objects: Promise<void>[] = []
  for (let dueMs = performance.now(); !signal.aborted; dueMs += 2000 / REFERENCE_WRITES_PER_SECOND) {
    await sleep(Math.max(0, dueMs - performance.now()))
    objects.push(writeObject(objects.length))
  }
  await Promise.all(objects)
}
