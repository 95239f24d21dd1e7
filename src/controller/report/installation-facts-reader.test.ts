// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { createApiError } from '../../../test/framework/fake/scripted-api.ts'
import { type KubeApi, KubeError } from '../../kube/api.ts'
import { sleep } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { createInstallationReader } from './installation-facts-reader.ts'

const DENIAL = new KubeError({ code: 'invalid', status: 400, retryAfterMs: null }, 'a webhook denied the request')

/** Reads the facts from an API server with working webhooks, which takes `writeMs` for each POST. */
async function readFacts(writeMs: number) {
  const clock = new SimClock()
  const api: KubeApi = {
    async request({ method, path, timeoutMs = 10_000 }) {
      if (method === 'GET') return { items: [{ spec: { serviceAccountName: 'speaker' } }] }
      await sleep(clock, Math.min(writeMs, timeoutMs))
      if (writeMs > timeoutMs) throw createApiError('timeout')
      if (path.endsWith('/communities')) throw DENIAL
      return { status: { allowed: true } }
    },
    async *stream() {},
    close: () => {},
  }
  const options = { namespace: 'own', hasWebhooks: true, checksGuard: false }
  const facts = createInstallationReader({ ...options, api, clock, log: createLog('none') })(true)
  await clock.advance(10_000)
  return await facts
}

test('createInstallationReader finds working webhooks and permissions while API writes take 4 s', async () => {
  const { webhookError, speakerAccess } = await readFacts(4200)
  assert.deepEqual([webhookError, speakerAccess], [{ value: null }, { value: [] }])
})

test('createInstallationReader reports webhooks that do not respond', async () => {
  assert.deepEqual((await readFacts(10_000)).webhookError, { value: 'no response within 5 s' })
})
