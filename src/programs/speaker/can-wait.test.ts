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
  ['a new Service without an address waits', serviceCanWait, 'ADDED', PENDING, true],
  ['a new Service with an address does not wait', serviceCanWait, 'ADDED', WITH_ADDRESS, false],
  ['a Service that has lost its address does not wait', serviceCanWait, 'MODIFIED', PENDING, false],
  ['a deleted Service does not wait', serviceCanWait, 'DELETED', PENDING, false],
  ['a slice of a LoadBalancer does not wait', sliceCanWait, 'MODIFIED', sliceOf('shop', 'web'), false],
  ['the end of such a slice does not wait', sliceCanWait, 'DELETED', sliceOf('shop', 'web'), false],
  ['a slice of another Service waits', sliceCanWait, 'MODIFIED', sliceOf('shop', 'database'), true],
  ['a slice of a namesake in another namespace waits', sliceCanWait, 'ADDED', sliceOf('blog', 'web'), true],
] as const
for (const [name, canWait, type, object, expected] of CASES) {
  test(name, () => {
    assert.equal(
      canWait({ type, object }, (ref) => keyOfRef(ref) === 'Service/shop/web'),
      expected,
    )
  })
}
