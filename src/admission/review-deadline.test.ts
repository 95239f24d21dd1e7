// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeApi, KubeRequest } from '../kube/api.ts'
import { NODES } from '../kube/api-resources.ts'
import { createAdmissionObjectReader, listFromApiServer } from './validate.ts'

/** Creates a fake API server that returns three empty list pages and records the requests. */
function createPagedApi(requests: KubeRequest[]): KubeApi {
  return {
    request: async (request) => {
      requests.push(request)
      return { metadata: requests.length < 3 ? { continue: String(requests.length) } : {}, items: [] }
    },
    stream: () => assert.fail('unexpected streaming request'),
    close: () => {},
  }
}

test("listFromApiServer limits each request's timeout so that an admission review ends before the API server's deadline", async () => {
  for (const { leftMs, maxTimeoutMs } of [
    { leftMs: 60_000, maxTimeoutMs: 4000 },
    { leftMs: 1000, maxTimeoutMs: 1000 },
    { leftMs: -5, maxTimeoutMs: 1 },
  ] as const) {
    const requests: KubeRequest[] = []
    await listFromApiServer({ api: createPagedApi(requests), deadlineMs: performance.now() + leftMs }, NODES, '')
    const times = requests.map(({ timeoutMs = Infinity }) => timeoutMs)
    assert.equal(times.length, 3)
    assert.ok(
      times.every((ms) => ms > 0 && ms <= maxTimeoutMs),
      `${times.join()} with ${leftMs} ms left`,
    )
  }
  const { deadlineMs } = createAdmissionObjectReader(createPagedApi([]))
  assert.ok(deadlineMs - performance.now() < 9000)
})
