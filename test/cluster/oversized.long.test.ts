// SPDX-License-Identifier: Apache-2.0
/** Tests the controller against a real API server with a Service whose labels and status exceed the size limits. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startApiServer } from '../../lab/cluster/api-server.ts'
import { apply, applyCrds } from '../../lab/cluster/apply.ts'
import { namespace, pool, service } from '../../lab/cluster/objects.ts'
import { observed } from '../../lab/cluster/observe.ts'
import { listAt, textAt } from '../../src/lib/unchecked.ts'
import { addressOf, conditionOf, rightsIn, SERVICES, startLeader } from './controller-stage.ts'

test('the controller rejects an oversized Service until it shrinks, and preserves the conditions of other controllers', async (context) => {
  const server = await startApiServer()
  context.after(() => server.stop())
  const { client } = server
  await applyCrds(client)
  await apply(client, [namespace(), ...rightsIn('metallb-system'), pool('a', '192.0.2.1/32')])
  const labels = Object.fromEntries(Array.from({ length: 200 }, (_, at) => [`k${at}`, 'v']))
  await client.apply(service('web', {}, { labels }))
  const conditions = Array.from({ length: 40 }, (_, at) => ({
    type: `example.com/c${at}`,
    status: 'True',
    reason: 'Large',
    message: 'x'.repeat(1000),
    lastTransitionTime: '2026-01-01T00:00:00Z',
  }))
  await client.request('PUT', `${SERVICES}/web/status`, {
    body: { ...(await client.get(`${SERVICES}/web`)), status: { conditions } },
  })
  const controller = await startLeader(server.kubeconfigFor('controller'))
  try {
    const place = { path: SERVICES, name: 'web' }
    await observed(
      client,
      place,
      (web) => conditionOf(web) === 'False objectTooLarge',
      'the Service reports objectTooLarge',
    )
    await client.apply(service('web'))
    assert.equal(await addressOf(server, 'web'), '192.0.2.1')
    const web = await client.get(`${SERVICES}/web`)
    const theirs = listAt(web, 'status', 'conditions').filter((one) => textAt(one, 'reason') === 'Large')
    assert.equal(conditionOf(web), 'True Assigned')
    assert.deepEqual(theirs, conditions)
  } finally {
    await controller.stop()
  }
})
