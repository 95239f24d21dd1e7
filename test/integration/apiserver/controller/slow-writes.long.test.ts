// SPDX-License-Identifier: Apache-2.0
/**
 * Tests controllers with their default flags against a real API server on which every write takes 4 s, because a
 * fail-open admission webhook never responds. That no renewal fails depends on the machine's speed here, so
 * src/kube/leader-election.test.ts checks it in simulated time.
 */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Socket } from 'node:net'
import { after, before, test } from 'node:test'
import { type ApiServer, startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildRbacManifests,
  SERVICES_PATH,
  startDefaultController,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import type { MetallbProcess } from '../../../framework/apiserver/metallb-process.ts'
import { buildNamespace, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { pollUntil } from '../../../framework/netns/poll.ts'

const WRITE_DELAY_SECONDS = 4
const sockets: Socket[] = []
const webhook = createServer((socket) => sockets.push(socket.on('error', () => {})))
const controllers: MetallbProcess[] = []
let server: ApiServer

before(async () => {
  server = await startApiServer()
  await applyCrds(server.client)
  await applyManifests(server.client, [
    buildNamespace(),
    ...buildRbacManifests('metallb-system'),
    buildPool('a', '192.0.2.1-192.0.2.8'),
  ])
  await delayWrites()
})
after(async () => {
  for (const controller of controllers) await controller.kill()
  webhook.close()
  for (const socket of sockets) socket.destroy()
  await server.stop()
})

async function delayWrites(): Promise<void> {
  await once(webhook.listen(0, '127.0.0.1'), 'listening')
  await server.client.create({
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: 'ValidatingWebhookConfiguration',
    metadata: { name: 'unresponsive' },
    webhooks: [
      {
        name: 'unresponsive.example.com',
        clientConfig: { url: `https://127.0.0.1:${Object(webhook.address()).port}` },
        rules: [{ apiGroups: ['*'], apiVersions: ['*'], resources: ['*/*'], operations: ['*'] }],
        failurePolicy: 'Ignore',
        timeoutSeconds: WRITE_DELAY_SECONDS,
        sideEffects: 'None',
        admissionReviewVersions: ['v1'],
      },
    ],
  })
  const isCalled = async () => {
    await server.client.send('POST', `${SERVICES_PATH}?dryRun=All`, { body: buildService('probe') })
    return sockets.length > 0 || undefined
  }
  await pollUntil(isCalled, () => 'the API server does not call the webhook', 30_000)
}

async function start(expectedLog: string): Promise<MetallbProcess> {
  const controller = startDefaultController(server.createKubeconfig('controller'))
  controllers.push(controller)
  await controller.waitForLog(expectedLog, 60_000)
  return controller
}

test('with writes of 4 s, a controller acquires the Lease and allocates, and a standby succeeds it', async () => {
  const leader = await start('leading')
  const standby = await start('ready')
  await server.client.create(buildService('first'))
  assert.equal(await waitForAddress(server, 'first'), '192.0.2.1')
  assert.equal(await leader.stop(), 0)
  await standby.waitForLog('leading', 60_000)
  await server.client.create(buildService('second'))
  assert.equal(await waitForAddress(server, 'second'), '192.0.2.2')
})
