// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { ScriptedApi } from '../../../test/sim/scripted-api.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject, ObjectEvent } from '../../lib/object.ts'
import { OwnCluster } from './own-cluster.ts'

const KEY = 'default/demo'

function rig(answers: readonly object[] = []) {
  const api = new ScriptedApi()
  api.answers.push(...answers)
  const changed: (string | null)[] = []
  const clock = new SimClock()
  const own = new OwnCluster({ api, clock, log: createLog('none'), onChange: (key) => changed.push(key) })
  return { own, api, clock, changed }
}

function object(kind: string, name = 'demo', fields: object = {}, annotations = {}): KubeObject {
  const labels = kind === 'EndpointSlice' ? { 'kubernetes.io/service-name': 'demo' } : {}
  return { apiVersion: 'v1', kind, metadata: { name, namespace: 'default', labels, annotations }, ...fields }
}
const applied = (one: KubeObject): ObjectEvent => ({ type: 'applied', object: one })
const deleted = (one: KubeObject): ObjectEvent => ({ type: 'deleted', object: one })
const slice = (name: string, endpoints: number) => {
  const endpoint = { nodeName: 'n1', conditions: { ready: true }, addresses: [''] }
  return object('EndpointSlice', name, { endpoints: Array.from({ length: endpoints }, () => endpoint) })
}

const list = (...items: readonly KubeObject[]) => ({ metadata: { resourceVersion: '9' }, items })

test('LocalClusterCache stores only the Services that back a GlobalService', () => {
  const { own, api } = rig()
  own.take([applied(object('Service')), applied(object('Service', 'other')), applied(object('GlobalService'))], true)
  assert.deepEqual([own.service(KEY) !== null, own.service('default/other')], [true, null])
  assert.deepEqual(api.requests, [])
})

test('LocalClusterCache fetches the Service of a new GlobalService and prefers watch events received during the fetch', async () => {
  const { own, clock, changed } = rig([list(object('Service')), list(slice('one', 2), slice('two', 1))])
  own.take([applied(object('GlobalService'))], false)
  assert.ok(own.unread.has(KEY), 'the GlobalService must be pending until the fetch completes')
  changed.length = 0
  own.take([applied(slice('one', 5))], false)
  await clock.advance(1)
  assert.equal(own.member(KEY, { address: null, healthCheck: null, isStrict: false }).endpoints, 6)
  assert.deepEqual([own.unread.has(KEY), changed.at(-1)], [false, KEY])
  assert.ok(own.service(KEY))
})

test('LocalClusterCache drops endpoints when their EndpointSlice or GlobalService is deleted', () => {
  const { own, changed } = rig()
  own.take([applied(object('GlobalService')), applied(slice('one', 2)), applied(slice('two', 1))], true)
  assert.equal(own.member(KEY, { address: null, healthCheck: null, isStrict: false }).endpoints, 3)
  changed.length = 0
  own.take([deleted({ ...slice('one', 0), metadata: { ...slice('one', 0).metadata, labels: {} } })], false)
  assert.equal(own.member(KEY, { address: null, healthCheck: null, isStrict: false }).endpoints, 1)
  assert.deepEqual(changed, [KEY])
  own.take([deleted(object('GlobalService'))], false)
  assert.equal(own.member(KEY, { address: null, healthCheck: null, isStrict: false }).endpoints, 0)
})

test('LocalClusterCache keeps a Service without a GlobalService until its fleet annotations are removed', () => {
  const { own } = rig()
  own.take([applied(object('Service', 'demo', {}, { 'fleet.metallb.io/rank': '0' }))], true)
  assert.deepEqual(own.orphans, [KEY])
  own.take([applied(object('Service'))], false)
  assert.deepEqual(own.orphans, [])
})

test('LocalClusterCache reports a change when a Node becomes unreachable, but not for irrelevant Node updates', () => {
  const { own, changed } = rig()
  const addresses = [{ type: 'InternalIP', address: '10.0.0.1' }]
  const conditions = [{ type: 'Ready', status: 'Unknown' }]
  own.take([applied(object('Node', 'n1', { status: { addresses } }))], true)
  changed.length = 0
  own.take([applied(object('Node', 'n1', { status: { addresses, conditions: [] } }))], false)
  own.take([applied(object('Node', 'n1', { status: { addresses, conditions } }))], false)
  assert.deepEqual(changed, [null])
})

test('LocalClusterCache protects the addresses of a Node until it is deleted', () => {
  const { own } = rig()
  const ip = { family: 'ipv4', bits: 0x0a00_0001n } as const
  assert.deepEqual(own.around(ip), [])
  const node = object('Node', 'n1', { status: { addresses: [{ type: 'InternalIP', address: '10.0.0.1' }] } })
  own.take([applied(node)], false)
  assert.equal(own.around(ip).length, 1)
  own.take([deleted(node)], false)
  assert.deepEqual(own.around(ip), [])
})
