// SPDX-License-Identifier: Apache-2.0
/** Tests the controller against a real API server with a Service whose labels and status exceed the size limits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getNestedList, getNestedString } from '../../../../src/lib/unstructured.ts'
import { startApiServer } from '../../../framework/apiserver/api-server.ts'
import { applyCrds, applyManifests } from '../../../framework/apiserver/apply-manifests.ts'
import {
  buildRbacManifests,
  formatCondition,
  SERVICES_PATH,
  startLeader,
  waitForAddress,
} from '../../../framework/apiserver/controller-fixture.ts'
import { buildNamespace, buildPool, buildService } from '../../../framework/apiserver/object-builders.ts'
import { waitForObject } from '../../../framework/apiserver/wait-for-objects.ts'

test('the controller rejects an oversized Service until it shrinks, and preserves the conditions of other controllers', async (context) => {
  const server = await startApiServer()
  context.after(() => server.stop())
  const { client } = server
  await applyCrds(client)
  await applyManifests(client, [
    buildNamespace(),
    ...buildRbacManifests('metallb-system'),
    buildPool('a', '192.0.2.1/32'),
  ])

  const labels = Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`k${at}`, 'v']))
  await client.apply(buildService('web', {}, { labels }))
  const conditions = Array.from({ length: 40 }, (_, at) => ({
    type: `example.com/c${at}`,
    status: 'True',
    reason: 'Large',
    message: 'x'.repeat(1000),
    lastTransitionTime: '2026-01-01T00:00:00Z',
  }))
  await client.request('PUT', `${SERVICES_PATH}/web/status`, {
    body: { ...(await client.get(`${SERVICES_PATH}/web`)), status: { conditions } },
  })

  const controller = await startLeader(server.createKubeconfig('controller'))
  try {
    const target = { path: SERVICES_PATH, name: 'web' }
    await waitForObject(
      client,
      target,
      (web) => formatCondition(web) === 'False ObjectTooLarge',
      'the Service reports ObjectTooLarge',
    )

    // Without its labels, the Service is small enough.
    await client.apply(buildService('web'))
    assert.equal(await waitForAddress(server, 'web'), '192.0.2.1')

    const web = await client.get(`${SERVICES_PATH}/web`)
    const foreignConditions = getNestedList(web, 'status', 'conditions').filter(
      (one) => getNestedString(one, 'reason') === 'Large',
    )
    assert.equal(formatCondition(web), 'True Assigned')
    assert.deepEqual(foreignConditions, conditions)
  } finally {
    await controller.stop()
  }
})
