// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { IncomingMessage } from 'node:http'
import { createServer } from 'node:https'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { MemoryKubeApi } from '../../test/framework/fake/memory-kube-api.ts'
import { PODS } from '../kube/api-resources.ts'
import { systemClock } from '../lib/clock.ts'
import { getNestedField } from '../lib/unstructured.ts'
import { LIVE_PORT_NAME, RELAY_FAILED_STATUS } from '../server/live-protocol.ts'
import { createSelfSignedCertificate } from '../server/serving-certificate.ts'
import { createControllerLiveApi } from './live-api.ts'

const namespace = 'metallb-system'
const returnEmpty = () => ({})
const ENDPOINTS = {
  state: returnEmpty,
  plan: returnEmpty,
  peers: returnEmpty,
  members: returnEmpty,
  history: returnEmpty,
}

/** Sends a request to a controller that follows the Pod `leader`. Returns the status and the body. */
async function requestFromFollower(api: MemoryKubeApi, path: string): Promise<readonly unknown[]> {
  const follower = createControllerLiveApi({
    api,
    namespace,
    endpoints: ENDPOINTS,
    isLeader: () => false,
    leader: () => 'leader_0',
  })
  const request = Object.assign(new IncomingMessage(new Socket()), { url: path })

  const { status, chunks } = await follower.handle(request, path)
  return [status, ...chunks]
}

test("the controller's live API names a node that has no speaker", async () => {
  const response = await requestFromFollower(new MemoryKubeApi(), '/live/v1/nodes/n9/peers')

  assert.deepEqual(response, [RELAY_FAILED_STATUS, 'the speaker on node n9 has no running Pod\n'])
})

test("the controller's live API does not relay a response of more than 8 MiB", async (t) => {
  const certificate = await createSelfSignedCertificate(systemClock)
  const leader = createServer(certificate, (_, response) => response.end(Buffer.alloc(8 * 2 ** 20 + 1)))
  t.after(() => leader.close().closeAllConnections())
  await once(leader.listen(0, '127.0.0.1'), 'listening')

  const api = new MemoryKubeApi()
  const ports = [{ name: LIVE_PORT_NAME, containerPort: getNestedField(leader.address(), 'port') }]
  api.put(PODS, {
    metadata: { namespace, name: 'leader' },
    spec: { containers: [{ ports }] },
    status: { podIP: '127.0.0.1' },
  })

  const response = await requestFromFollower(api, '/live/v1/report')

  assert.deepEqual(response, [RELAY_FAILED_STATUS, 'the leading controller leader sent more than 8 MiB\n'])
})
