// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { keyOfRef } from '../../lib/object.ts'
import { serviceCanWait, sliceCanWait } from './can-wait.ts'

const WITH_ADDRESS = { status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } } }
const PENDING = { status: { loadBalancer: {} } }
const sliceOf = (namespace: string, name: string) => ({
  metadata: { namespace, labels: { 'kubernetes.io/service-name': name } },
})

const CASES = [
  ['the speaker batches the watch event for a new Service without an address', serviceCanWait, 'ADDED', PENDING, true],
  [
    'the speaker does not batch the watch event for a new Service with an address',
    serviceCanWait,
    'ADDED',
    WITH_ADDRESS,
    false,
  ],
  [
    'the speaker does not batch the watch event for a Service that lost its address',
    serviceCanWait,
    'MODIFIED',
    PENDING,
    false,
  ],
  ['the speaker does not batch the watch event for a deleted Service', serviceCanWait, 'DELETED', PENDING, false],
  [
    'the speaker does not batch an EndpointSlice update of a LoadBalancer Service',
    sliceCanWait,
    'MODIFIED',
    sliceOf('shop', 'web'),
    false,
  ],
  [
    'the speaker does not batch an EndpointSlice deletion of a LoadBalancer Service',
    sliceCanWait,
    'DELETED',
    sliceOf('shop', 'web'),
    false,
  ],
  [
    'the speaker batches an EndpointSlice update of a Service that is not a LoadBalancer',
    sliceCanWait,
    'MODIFIED',
    sliceOf('shop', 'database'),
    true,
  ],
  [
    'the speaker batches an EndpointSlice event of a same-named Service in another namespace',
    sliceCanWait,
    'ADDED',
    sliceOf('blog', 'web'),
    true,
  ],
] as const
for (const [name, canWait, type, object, expected] of CASES) {
  test(name, () => {
    assert.equal(
      canWait({ type, object }, (ref) => keyOfRef(ref) === 'Service/shop/web'),
      expected,
    )
  })
}
