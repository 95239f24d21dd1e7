// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type KubeApi, KubeFault, type KubeFaultCode, type KubeRequest } from '../../kube/api.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import { findOwnPod } from './own-pod.ts'

const pod = (name: string, more: object = {}) => ({
  metadata: { name, uid: `uid-${name}`, labels: { component: 'speaker' }, ...more },
})
const ended = (name: string, phase: string) => ({ ...pod(name), status: { phase } })
const owner = (name: string) => ({ apiVersion: 'v1', kind: 'Pod', name, uid: `uid-${name}` })
const OLD = { deletionTimestamp: '2026-01-01T00:00:00Z' }

/** Runs `findSelfPod` against an API server that returns `responses` in order and repeats the last one. */
async function find(answers: readonly unknown[], given: Readonly<{ podName?: string; labels?: string }> = {}) {
  const asked: KubeRequest[] = []
  const lines: string[] = []
  const api: KubeApi = {
    request: async (request) => {
      const answer = answers[Math.min(asked.push(request), answers.length) - 1]
      if (answer instanceof Error) throw answer
      return answer
    },
    stream: () => assert.fail('no watch is expected'),
    close: () => {},
  }
  const log = createLog('info', (line) => lines.push(line))
  const { podName = '', labels = '' } = given
  const place = { api, namespace: 'metallb-system', podName, search: { node: 'node-1', labels } }
  const found = await findOwnPod({ ...place, log, clock: systemClock }, new AbortController().signal)
  return { found, asked, lines }
}

const LISTS: [string, unknown, ReturnType<typeof owner> | null][] = [
  ['one', { items: [pod('a')] }, owner('a')],
  ['one, plus its terminating predecessor', { items: [pod('a', OLD), pod('b')] }, owner('b')],
  [
    'one, plus a failed and a succeeded Pod',
    { items: [ended('a', 'Failed'), pod('b'), ended('c', 'Succeeded')] },
    owner('b'),
  ],
  ['one, plus a Pod of another application', { items: [pod('a', { labels: { app: 'web' } }), pod('b')] }, owner('b')],
  ['none', { items: [] }, null],
  ['two, which is ambiguous', { items: [pod('a'), pod('b')] }, null],
  ['unknown, because the response is malformed', 'x', null],
]
for (const [name, answer, expected] of LISTS) {
  test(`findSelfPod searches the node if no Pod name is set; speaker Pods on the node: ${name}`, async () => {
    const { found, asked, lines } = await find([answer])
    assert.deepEqual(found, expected)
    assert.deepEqual(asked[0]?.query, { fieldSelector: 'spec.nodeName=node-1' })
    assert.equal(lines.length, expected ? 0 : 1)
  })
}

test('findSelfPod looks up the Pod by name or by the given label selector', async () => {
  const named = await find([pod('a')], { podName: 'a' })
  assert.deepEqual([named.found, named.asked[0]?.path], [owner('a'), '/api/v1/namespaces/metallb-system/pods/a'])
  const labelled = await find([{ items: [pod('a')] }], { labels: 'app=mine' })
  assert.equal(labelled.asked[0]?.query?.['labelSelector'], 'app=mine')
})

const fault = (code: KubeFaultCode) => new KubeFault({ code, status: 0, retryAfterMs: null }, code)
test('findSelfPod returns null and logs a warning if access is forbidden or the Pod does not exist', async () => {
  for (const code of ['forbidden', 'notFound'] as const) {
    const { found, lines } = await find([fault(code)], { podName: 'a' })
    assert.deepEqual([found, lines.length], [null, 1])
  }
})

test('findSelfPod retries while the API server is unavailable', async () => {
  const { found, asked, lines } = await find([fault('unavailable'), fault('timeout'), pod('a')], { podName: 'a' })
  assert.deepEqual([found, asked.length, lines.length], [owner('a'), 3, 1])
})
