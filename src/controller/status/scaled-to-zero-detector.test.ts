// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { MemoryKubeApi } from '../../../test/framework/fake/memory-kube-api.ts'
import { DEPLOYMENTS, PODS, STATEFUL_SETS } from '../../kube/api-resources.ts'
import { ScaledToZeroDetector } from './scaled-to-zero-detector.ts'

const SERVICE = { namespace: 'shop', podSelector: { app: 'web' } }
const NO_ENDPOINTS = { reason: 'noEndpoints', message: 'no endpoint' } as const

const buildWorkload = (name: string, replicas: number, app = 'web') => ({
  metadata: { namespace: 'shop', name },
  spec: { replicas, template: { metadata: { labels: { app, tier: 'front' } } } },
})
const buildPod = (metadata = {}) => ({
  metadata: { namespace: 'shop', name: 'web-0', labels: { app: 'web' }, ...metadata },
  status: { phase: 'Running' },
})

const CASES = [
  { name: 'a Deployment with 0 replicas', deployments: [buildWorkload('web', 0)], expected: 'scaledToZero' },
  { name: 'a StatefulSet with 0 replicas', statefulSets: [buildWorkload('web', 0)], expected: 'scaledToZero' },
  {
    name: 'a Deployment with 0 replicas whose last Pod terminates',
    deployments: [buildWorkload('web', 0)],
    pods: [buildPod({ deletionTimestamp: '2026-01-01T00:00:00Z' })],
    expected: 'scaledToZero',
  },
  {
    name: 'a selector that matches no workload',
    deployments: [buildWorkload('web', 0, 'wbe')],
    expected: 'noEndpoints',
  },
  {
    name: 'a second Deployment that should have Pods',
    deployments: [buildWorkload('blue', 0), buildWorkload('green', 2)],
    expected: 'noEndpoints',
  },
  {
    name: 'an unready Pod of another controller',
    deployments: [buildWorkload('web', 0)],
    pods: [buildPod()],
    expected: 'noEndpoints',
  },
  { name: 'a missing permission', deployments: [buildWorkload('web', 0)], isForbidden: true, expected: 'noEndpoints' },
]

for (const { name, deployments = [], statefulSets = [], pods = [], isForbidden, expected } of CASES) {
  test(`ScaledToZeroDetector reports ${expected} for ${name}`, async () => {
    const api = new MemoryKubeApi()
    api.put(DEPLOYMENTS, ...deployments)
    api.put(STATEFUL_SETS, ...statefulSets)
    api.put(PODS, ...pods)
    if (isForbidden) api.fail({ resource: 'pods' }, 'forbidden')
    const detector = new ScaledToZeroDetector({ api, clock: new SimClock() })
    assert.equal((await detector.refine(SERVICE, NO_ENDPOINTS))?.reason, expected)
  })
}

test('ScaledToZeroDetector lists the workloads once for all Services of a namespace', async () => {
  const api = new MemoryKubeApi()
  const detector = new ScaledToZeroDetector({ api, clock: new SimClock() })
  await Promise.all(['a', 'b', 'c'].map((app) => detector.refine({ ...SERVICE, podSelector: { app } }, NO_ENDPOINTS)))
  assert.deepEqual(
    api.requests.map(({ resource }) => resource),
    ['deployments', 'statefulsets'],
  )
})
