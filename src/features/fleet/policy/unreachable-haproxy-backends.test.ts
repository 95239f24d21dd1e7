// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BACKEND_GLOBAL_SERVICES_ANNOTATION } from '../../../model/fleet/fleet-annotations.ts'
import { UnreachableHaproxyBackendTracker } from './unreachable-haproxy-backends.ts'

const BALANCER = 'metallb-system/balancer'
const SITE = 'shop/site'
const metadata = {
  name: 'balancer',
  namespace: 'metallb-system',
  labels: {},
  annotations: { [BACKEND_GLOBAL_SERVICES_ANNOTATION]: SITE },
}
const OBJECT = { apiVersion: 'fleet.metallb.io/v1alpha1', kind: 'GlobalService', metadata }
const EVALUATION = { candidates: [], targets: [] }

test('UnreachableHaproxyBackendTracker marks a balancer as failed while a GlobalService behind it is missing in the local cluster', () => {
  const local = new Set([SITE])
  const tracker = new UnreachableHaproxyBackendTracker('metallb-system', (key) => local.has(key))
  assert.equal(tracker.registerAndCheckBalancer(BALANCER, OBJECT), '')
  tracker.update(SITE, EVALUATION)
  assert.deepEqual(tracker.update(SITE, EVALUATION), [])
  local.delete(SITE)
  assert.deepEqual(tracker.update(SITE, null), [BALANCER])
  assert.match(tracker.registerAndCheckBalancer(BALANCER, OBJECT), /shop\/site, which does not exist in this cluster/)
  local.add(SITE)
  assert.deepEqual(tracker.update(SITE, EVALUATION), [BALANCER])
  assert.equal(tracker.registerAndCheckBalancer(BALANCER, OBJECT), '')
})
