// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { KubeError, type KubeRequest } from '../../kube/api.ts'
import { checkWebhookReachability } from './webhook-probe.ts'

const CALL = 'Post "https://webhook.metallb-system.svc:443/validate/SECRET?timeout=5s": connection refused'

function probeWithError(reason: string): Promise<string | null> {
  const error = new KubeError({ code: 'unavailable', status: 500, retryAfterMs: null }, reason)
  const request = ({ method }: KubeRequest) =>
    method === 'GET' ? Promise.resolve({ items: [{}] }) : Promise.reject(error)
  return checkWebhookReachability({ api: { request }, namespace: 'metallb-system' })
}

test("checkWebhookReachability omits the webhook's path from the cause of a failed call", async () => {
  assert.equal(
    await probeWithError(`failed to call webhook: ${CALL}`),
    'Post "https://webhook.metallb-system.svc:443": connection refused',
  )
})

test("checkWebhookReachability omits the webhook's path from an unexpected error", async () => {
  await assert.rejects(probeWithError(CALL), /svc:443": connection refused$/)
})
