// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeApi, KubeRequest } from '../../kube/api.ts'
import { OperationalError } from '../../lib/errors.ts'
import { createLog } from '../../lib/log.ts'
import { getNestedField } from '../../lib/unstructured.ts'
import { ensureBootstrapSecrets } from './bootstrap.ts'

test('ensureBootstrapSecrets warns that it cannot create a Secret', async (t) => {
  const logged = Promise.withResolvers<string>()
  const api = { request: () => Promise.reject(new OperationalError({ code: 'forbidden' }, 'denied')) }
  const deps = { api, namespace: 'lb', log: createLog('warn', logged.resolve) }

  ensureBootstrapSecrets({ 'ml-secret-name': 'memberlist' }, [], deps, t.signal)

  assert.partialDeepStrictEqual(JSON.parse(await logged.promise), {
    msg: 'failed to create the memberlist Secret, will be retried',
    object: 'Secret/lb/memberlist',
  })
})

test("ensureBootstrapSecrets gives the memberlist key no owner, even with MetalLB's --deployment", async () => {
  const created = Promise.withResolvers<unknown>()
  const request: KubeApi['request'] = ({ method, body }: KubeRequest) => {
    if (method === 'POST') created.resolve(body)
    return Promise.resolve({ items: [], metadata: { uid: 'of-the-deployment' } })
  }
  const flags = { 'ml-secret-name': 'memberlist', deployment: 'controller' }
  const deps = { api: { request }, namespace: 'lb', log: createLog('none') }
  ensureBootstrapSecrets(flags, [], deps, new AbortController().signal)
  assert.deepEqual(getNestedField(await created.promise, 'metadata'), { name: 'memberlist', namespace: 'lb' })
})

test('ensureBootstrapSecrets logs each Secret that it has created', async () => {
  const logged = Promise.withResolvers<string>()
  const api = { request: async () => ({ items: [], metadata: {} }) }
  const deps = { api, namespace: 'lb', log: createLog('info', logged.resolve) }

  ensureBootstrapSecrets({ 'ml-secret-name': 'memberlist' }, [], deps, new AbortController().signal)

  const line: unknown = JSON.parse(await logged.promise)
  assert.partialDeepStrictEqual(line, { msg: 'created the memberlist Secret', object: 'Secret/lb/memberlist' })
})
