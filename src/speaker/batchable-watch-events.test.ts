// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getObjectRefKey } from '../lib/kube-object.ts'
import { canBatchEndpointSliceEvent, canBatchServiceEvent } from './batchable-watch-events.ts'

const WITH_ADDRESS = { status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } } }
const PENDING = { status: { loadBalancer: {} } }
const buildSlice = (namespace: string, name: string) => ({
  metadata: { namespace, labels: { 'kubernetes.io/service-name': name } },
})

const CASES = [
  {
    name: 'the speaker batches the watch event for a new Service without an address',
    canBatch: canBatchServiceEvent,
    type: 'ADDED',
    object: PENDING,
    expected: true,
  },
  {
    name: 'the speaker does not batch the watch event for a new Service with an address',
    canBatch: canBatchServiceEvent,
    type: 'ADDED',
    object: WITH_ADDRESS,
    expected: false,
  },
  {
    name: 'the speaker does not batch the watch event for a Service that lost its address',
    canBatch: canBatchServiceEvent,
    type: 'MODIFIED',
    object: PENDING,
    expected: false,
  },
  {
    name: 'the speaker does not batch the watch event for a deleted Service',
    canBatch: canBatchServiceEvent,
    type: 'DELETED',
    object: PENDING,
    expected: false,
  },
  {
    name: 'the speaker does not batch an EndpointSlice update of a LoadBalancer Service',
    canBatch: canBatchEndpointSliceEvent,
    type: 'MODIFIED',
    object: buildSlice('shop', 'web'),
    expected: false,
  },
  {
    name: 'the speaker does not batch an EndpointSlice deletion of a LoadBalancer Service',
    canBatch: canBatchEndpointSliceEvent,
    type: 'DELETED',
    object: buildSlice('shop', 'web'),
    expected: false,
  },
  {
    name: 'the speaker batches an EndpointSlice update of a Service that is not a LoadBalancer',
    canBatch: canBatchEndpointSliceEvent,
    type: 'MODIFIED',
    object: buildSlice('shop', 'database'),
    expected: true,
  },
  {
    name: 'the speaker batches an EndpointSlice event of a same-named Service in another namespace',
    canBatch: canBatchEndpointSliceEvent,
    type: 'ADDED',
    object: buildSlice('blog', 'web'),
    expected: true,
  },
] as const
for (const { name, canBatch, type, object, expected } of CASES) {
  test(name, () => {
    assert.equal(
      canBatch({ type, object }, (ref) => getObjectRefKey(ref) === 'Service/shop/web'),
      expected,
    )
  })
}
