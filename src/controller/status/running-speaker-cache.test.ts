// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { KubeApi } from '../../kube/api.ts'
import { RunningSpeakerCache } from './running-speaker-cache.ts'

const buildPod = (nodeName: string, component: string, phase: string) => ({
  metadata: { name: `pod-${nodeName}`, labels: { component } },
  spec: { nodeName },
  status: { phase },
})
const PODS = [
  buildPod('a', 'speaker', 'Running'),
  buildPod('b', 'speaker', 'Pending'),
  buildPod('c', 'controller', 'Running'),
]

function createCache() {
  const requests: string[] = []
  const api: KubeApi = {
    request: () => Promise.reject(new Error('only streaming list requests are expected')),
    async *stream({ path }) {
      requests.push(path)
      yield Buffer.from(JSON.stringify({ kind: 'List', metadata: { resourceVersion: '1' }, items: PODS }))
    },
    close: () => {},
  }
  const clock = new SimClock()
  return { speakers: new RunningSpeakerCache({ api, namespace: 'metallb-system', clock }), requests, clock }
}

test('RunningSpeakerCache returns only the nodes with a running speaker Pod', async () => {
  assert.deepEqual(await createCache().speakers.listRunning(), new Set(['a']))
})

test('RunningSpeakerCache serves 1,000 concurrent callers with one list', async () => {
  const { speakers, requests } = createCache()
  await Promise.all(Array.from({ length: 1000 }, () => speakers.listRunning()))
  assert.equal(requests.length, 1)
})

test('RunningSpeakerCache sends no API request if the caller accepts an older cached list of speakers', async () => {
  const { speakers, requests, clock } = createCache()
  await speakers.listRunning()
  await clock.advance(60_000)
  await speakers.listRunning(300_000)
  assert.equal(requests.length, 1)
  await speakers.listRunning()
  assert.equal(requests.length, 2)
})
