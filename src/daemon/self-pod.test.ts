// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createApiError, ScriptedKubeApi } from '../../test/framework/fake/scripted-api.ts'
import { type KubeApi, KubeError, type KubeErrorCode, type KubeRequest } from '../kube/api.ts'
import { systemClock } from '../lib/clock.ts'
import { createLog } from '../lib/log.ts'
import { createOwnPodLookup, fetchOwnPodOwnerReference } from './self-pod.ts'

const buildPod = (name: string, more: object = {}) => ({
  metadata: { name, uid: `uid-${name}`, labels: { component: 'speaker' }, ...more },
})
const buildTerminatedPod = (name: string, phase: string) => ({ ...buildPod(name), status: { phase } })
const buildOwnerReference = (name: string) => ({ apiVersion: 'v1', kind: 'Pod', name, uid: `uid-${name}` })
const TERMINATING = { deletionTimestamp: '2026-01-01T00:00:00Z' }

/** Runs `fetchOwnPodOwnerReference` against an API server that returns `responses` in order and repeats the last one. */
async function runLookup(
  responses: readonly unknown[],
  overrides: Readonly<{ podName?: string; labels?: string }> = {},
) {
  const requests: KubeRequest[] = []
  const lines: string[] = []
  const api: KubeApi = {
    request: async (request) => {
      const response = responses[Math.min(requests.push(request), responses.length) - 1]
      if (response instanceof Error) throw response
      return response
    },
    stream: () => assert.fail('no watch is expected'),
    close: () => {},
  }
  const log = createLog('info', (line) => lines.push(line))
  const { podName = '', labels = '' } = overrides
  const options = { api, namespace: 'metallb-system', podName, search: { node: 'node-1', labels } }
  const found = await fetchOwnPodOwnerReference({ ...options, log, clock: systemClock }, new AbortController().signal)
  return { found, requests, lines }
}

const POD_LIST_CASES: Readonly<{
  name: string
  response: unknown
  expected: ReturnType<typeof buildOwnerReference> | null
}>[] = [
  { name: 'one', response: { items: [buildPod('a')] }, expected: buildOwnerReference('a') },
  {
    name: 'one, plus its terminating predecessor',
    response: { items: [buildPod('a', TERMINATING), buildPod('b')] },
    expected: buildOwnerReference('b'),
  },
  {
    name: 'one, plus a failed and a succeeded Pod',
    response: { items: [buildTerminatedPod('a', 'Failed'), buildPod('b'), buildTerminatedPod('c', 'Succeeded')] },
    expected: buildOwnerReference('b'),
  },
  {
    name: 'one, plus a Pod of another application',
    response: { items: [buildPod('a', { labels: { app: 'web' } }), buildPod('b')] },
    expected: buildOwnerReference('b'),
  },
  { name: 'none', response: { items: [] }, expected: null },
  { name: 'two, which is ambiguous', response: { items: [buildPod('a'), buildPod('b')] }, expected: null },
  { name: 'unknown, because the response is malformed', response: 'x', expected: null },
]
for (const { name, response, expected } of POD_LIST_CASES) {
  test(`without a Pod name, fetchOwnPodOwnerReference searches the node for the speaker's own Pod (speaker Pods on the node: ${name})`, async () => {
    const { found, requests, lines } = await runLookup([response])
    assert.deepEqual(found, expected)
    assert.deepEqual(requests[0]?.query, { fieldSelector: 'spec.nodeName=node-1' })
    assert.equal(lines.length, expected ? 0 : 1)
  })
}

test('fetchOwnPodOwnerReference looks up the Pod by name or by the given label selector', async () => {
  const named = await runLookup([buildPod('a')], { podName: 'a' })
  assert.deepEqual(
    [named.found, named.requests[0]?.path],
    [buildOwnerReference('a'), '/api/v1/namespaces/metallb-system/pods/a'],
  )
  const labelled = await runLookup([{ items: [buildPod('a')] }], { labels: 'app=mine' })
  assert.equal(labelled.requests[0]?.query?.['labelSelector'], 'app=mine')
})

const buildKubeError = (code: KubeErrorCode) => new KubeError({ code, status: 0, retryAfterMs: null }, code)
test('fetchOwnPodOwnerReference returns null and logs a warning if access is forbidden or the Pod does not exist', async () => {
  for (const code of ['forbidden', 'notFound'] as const) {
    const { found, lines } = await runLookup([buildKubeError(code)], { podName: 'a' })
    assert.deepEqual([found, lines.length], [null, 1])
  }
})

test('fetchOwnPodOwnerReference retries while the API server is unavailable', async () => {
  const { found, requests, lines } = await runLookup(
    [buildKubeError('unavailable'), buildKubeError('timeout'), buildPod('a')],
    { podName: 'a' },
  )
  assert.deepEqual([found, requests.length, lines.length], [buildOwnerReference('a'), 3, 1])
})

test('createOwnPodLookup remembers the Pod, but not a denial', async () => {
  const api = new ScriptedKubeApi()
  api.responses.push(createApiError('forbidden'), buildPod('a'))
  const options = { api, namespace: 'metallb-system', podName: 'a', log: createLog('none'), clock: systemClock }
  const getOwner = createOwnPodLookup(options, new AbortController().signal)
  const owner = buildOwnerReference('a')
  assert.deepEqual([await getOwner(), await getOwner(), await getOwner(), api.requests.length], [null, owner, owner, 2])
})
