// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { getRefKey } from '../lib/kube-object.ts'
import { canBatchEndpointSliceEvent, canBatchServiceEvent } from './event-priority.ts'

const WITH_ADDRESS = { status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } } }
const PENDING = { status: { loadBalancer: {} } }
const buildSlice = (namespace: string, name: string) => ({
  metadata: { namespace, labels: { 'kubernetes.io/service-name': name } },
})

const CASES = [
  [
    'the speaker batches the watch event for a new Service without an address',
    canBatchServiceEvent,
    'ADDED',
    PENDING,
    true,
  ],
  [
    'the speaker does not batch the watch event for a new Service with an address',
    canBatchServiceEvent,
    'ADDED',
    WITH_ADDRESS,
    false,
  ],
  [
    'the speaker does not batch the watch event for a Service that lost its address',
    canBatchServiceEvent,
    'MODIFIED',
    PENDING,
    false,
  ],
  ['the speaker does not batch the watch event for a deleted Service', canBatchServiceEvent, 'DELETED', PENDING, false],
  [
    'the speaker does not batch an EndpointSlice update of a LoadBalancer Service',
    canBatchEndpointSliceEvent,
    'MODIFIED',
    buildSlice('shop', 'web'),
    false,
  ],
  [
    'the speaker does not batch an EndpointSlice deletion of a LoadBalancer Service',
    canBatchEndpointSliceEvent,
    'DELETED',
    buildSlice('shop', 'web'),
    false,
  ],
  [
    'the speaker batches an EndpointSlice update of a Service that is not a LoadBalancer',
    canBatchEndpointSliceEvent,
    'MODIFIED',
    buildSlice('shop', 'database'),
    true,
  ],
  [
    'the speaker batches an EndpointSlice event of a same-named Service in another namespace',
    canBatchEndpointSliceEvent,
    'ADDED',
    buildSlice('blog', 'web'),
    true,
  ],
] as const
for (const [name, canBatch, type, object, expected] of CASES) {
  test(name, () => {
    assert.equal(
      canBatch({ type, object }, (ref) => getRefKey(ref) === 'Service/shop/web'),
      expected,
    )
  })
}
