// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createApiError, ScriptedKubeApi } from '../../test/framework/fake/scripted-api.ts'
import { CONFIG_MAPS, PODS } from './api-resources.ts'
import { applyObject, getObject, getRequiredObject, listObjects, listPage } from './objects.ts'

test('listPage copies nothing from a response that is not a list', async () => {
  for (const response of ['text', [1, 2], null, { items: 'text', other: 1 }]) {
    assert.deepEqual(await listPage({ request: () => Promise.resolve(response) }, PODS, {}), { items: [] })
  }
})

test('listObjects follows the continue token and keeps the selector', async () => {
  const api = new ScriptedKubeApi()
  api.responses.push({ items: [{ kind: 'a' }], metadata: { continue: 'next' } }, { items: [{ kind: 'b' }] })
  assert.deepEqual(await listObjects(api, PODS, { labelSelector: 'x=y' }), [{ kind: 'a' }, { kind: 'b' }])
  assert.deepEqual(api.requests[1]?.query, { labelSelector: 'x=y', limit: '500', continue: 'next' })
})

test('getObject returns null for a missing object, and getRequiredObject throws', async () => {
  const api = { request: () => Promise.reject(createApiError('notFound')) }
  assert.equal(await getObject(api, PODS, { namespace: 'a', name: 'b' }), null)
  await assert.rejects(getRequiredObject(api, PODS, { namespace: 'a', name: 'b' }), { message: 'notFound' })
})

test('applyObject completes the object and forces the ownership of its fields', async () => {
  const api = new ScriptedKubeApi()
  const object = { metadata: { resourceVersion: '7' }, data: {} }
  await applyObject(api, CONFIG_MAPS, { namespace: 'a', name: 'b', fieldManager: 'm', object })
  assert.deepEqual(api.requests, [
    {
      method: 'PATCH',
      path: '/api/v1/namespaces/a/configmaps/b',
      query: { fieldManager: 'm', force: 'true' },
      contentType: 'application/apply-patch+yaml',
      body: {
        apiVersion: 'v1',
        kind: 'ConfigMap',
        metadata: { name: 'b', namespace: 'a', resourceVersion: '7' },
        data: {},
      },
    },
  ])
})
