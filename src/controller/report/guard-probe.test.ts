// SPDX-License-Identifier: Apache-2.0
/** Covers the responses that the API server of guard-compatibility-suite.ts does not give. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KubeError } from '../../kube/api.ts'
import { createLog } from '../../lib/log.ts'
import { probeGuardPolicy } from './guard-probe.ts'

const probe = (request: () => Promise<unknown>) =>
  probeGuardPolicy({ api: { request }, namespace: 'lb', log: createLog('none') })

test('probeGuardPolicy reports no problem if the API server has no admission policies', async () => {
  assert.equal(await probe(() => Promise.resolve({ resources: [{ kind: 'ValidatingWebhookConfiguration' }] })), null)
})

test("probeGuardPolicy does not take a webhook's denial for that of the policy", async () => {
  const denial = new KubeError({ code: 'invalid', status: 400, retryAfterMs: null }, 'a webhook denied the request')
  await assert.rejects(
    probe(() => Promise.reject(denial)),
    denial,
  )
})
