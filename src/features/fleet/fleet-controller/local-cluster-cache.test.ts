// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildAppliedEvent,
  buildDeletedEvent,
  buildObject,
  createFixture,
} from '../../../../test/framework/builders/local-cluster-cache-fixture.ts'
import type { KubeObject } from '../../../lib/kube-object.ts'
import { ALL_GLOBAL_SERVICES } from '../policy/global-service.ts'

const KEY = 'default/demo'

const buildSlice = (name: string, endpoints: number) => {
  const endpoint = { nodeName: 'n1', conditions: { ready: true }, addresses: [''] }
  return buildObject('EndpointSlice', name, { endpoints: Array.from({ length: endpoints }, () => endpoint) })
}

const buildList = (...items: readonly KubeObject[]) => ({ metadata: { resourceVersion: '9' }, items })

test('LocalClusterCache stores only the Services that back a GlobalService', () => {
  const { cache, api } = createFixture()
  cache.applyEvents(
    [
      buildAppliedEvent(buildObject('Service')),
      buildAppliedEvent(buildObject('Service', 'other')),
      buildAppliedEvent(buildObject('GlobalService')),
    ],
    true,
  )
  assert.deepEqual([cache.getService(KEY) !== null, cache.getService('default/other')], [true, null])
  assert.deepEqual(api.requests, [])
})

test('LocalClusterCache fetches the Service of a new GlobalService and prefers watch events received during the fetch', async () => {
  const { cache, clock, changed } = createFixture([
    buildList(buildObject('Service')),
    buildList(buildSlice('one', 2), buildSlice('two', 1)),
  ])
  cache.applyEvents([buildAppliedEvent(buildObject('GlobalService'))], false)
  assert.ok(cache.pendingFetch.has(KEY), 'the GlobalService must be pending until the fetch completes')
  changed.length = 0
  cache.applyEvents([buildAppliedEvent(buildSlice('one', 5))], false)
  await clock.advance(1)
  assert.equal(cache.getMember(KEY, { address: null, healthCheck: null }).endpoints, 6)
  assert.deepEqual([cache.pendingFetch.has(KEY), changed.at(-1)], [false, KEY])
  assert.ok(cache.getService(KEY))
})

test('LocalClusterCache drops endpoints when their EndpointSlice or GlobalService is deleted', () => {
  const { cache, changed } = createFixture()
  cache.applyEvents(
    [
      buildAppliedEvent(buildObject('GlobalService')),
      buildAppliedEvent(buildSlice('one', 2)),
      buildAppliedEvent(buildSlice('two', 1)),
    ],
    true,
  )
  assert.equal(cache.getMember(KEY, { address: null, healthCheck: null }).endpoints, 3)
  changed.length = 0
  cache.applyEvents(
    [buildDeletedEvent({ ...buildSlice('one', 0), metadata: { ...buildSlice('one', 0).metadata, labels: {} } })],
    false,
  )
  assert.equal(cache.getMember(KEY, { address: null, healthCheck: null }).endpoints, 1)
  assert.deepEqual(changed, [KEY])
  cache.applyEvents([buildDeletedEvent(buildObject('GlobalService'))], false)
  assert.equal(cache.getMember(KEY, { address: null, healthCheck: null }).endpoints, 0)
})

test('LocalClusterCache keeps a Service without a GlobalService until its fleet annotations are removed', () => {
  const { cache } = createFixture()
  cache.applyEvents([buildAppliedEvent(buildObject('Service', 'demo', {}, { 'fleet.metallb.io/rank': '0' }))], true)
  assert.deepEqual(cache.orphanedServices, [KEY])
  cache.applyEvents([buildAppliedEvent(buildObject('Service'))], false)
  assert.deepEqual(cache.orphanedServices, [])
})

test('LocalClusterCache reports a change when a Node becomes unreachable, but not for irrelevant Node updates', () => {
  const { cache, changed } = createFixture()
  const addresses = [{ type: 'InternalIP', address: '10.0.0.1' }]
  const conditions = [{ type: 'Ready', status: 'Unknown' }]
  cache.applyEvents([buildAppliedEvent(buildObject('Node', 'n1', { status: { addresses } }))], true)
  changed.length = 0
  cache.applyEvents([buildAppliedEvent(buildObject('Node', 'n1', { status: { addresses, conditions: [] } }))], false)
  cache.applyEvents([buildAppliedEvent(buildObject('Node', 'n1', { status: { addresses, conditions } }))], false)
  assert.deepEqual(changed, [ALL_GLOBAL_SERVICES])
})

test('the fleet controller treats the addresses of a local Node as protected until the Node is deleted', () => {
  const { cache } = createFixture()
  const ip = { family: 'ipv4', bits: 0x0a00_0001n } as const
  assert.deepEqual(cache.findProtectedNetworks(ip), [])
  const node = buildObject('Node', 'n1', { status: { addresses: [{ type: 'InternalIP', address: '10.0.0.1' }] } })
  cache.applyEvents([buildAppliedEvent(node)], false)
  assert.equal(cache.findProtectedNetworks(ip).length, 1)
  cache.applyEvents([buildDeletedEvent(node)], false)
  assert.deepEqual(cache.findProtectedNetworks(ip), [])
})
