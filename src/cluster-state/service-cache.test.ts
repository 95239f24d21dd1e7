// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { copyServiceWithAddresses } from '../ipam/converge-service.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { ServiceCache } from './service-cache.ts'

const KEY = 'default/web'
const readable = { type: 'LoadBalancer', clusterIP: '10.96.0.1', ports: [{ port: 80 }] }
const unreadable = { ...readable, ports: 'http' }
const buildService = (spec: object, ips: readonly string[], uid = 'first'): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default', labels: {}, annotations: {}, uid, resourceVersion: '7' },
  spec,
  status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
})

function createFixture(...objects: readonly KubeObject[]) {
  const services = new ServiceCache({ classes: [], fillDefaults: false })
  const apply = (object: KubeObject) => services.onEvent({ type: 'applied', object })
  for (const object of objects) apply(object)
  return { services, apply }
}

test('ServiceCache keeps a placeholder for an unparsable Service only while it has an address', () => {
  const { services, apply } = createFixture(buildService(unreadable, ['192.0.2.1']))
  assert.deepEqual(services.get(KEY)?.current.ips, ['192.0.2.1'])
  assert.deepEqual(apply(buildService(unreadable, [])), { key: KEY, type: 'gone' })
  assert.equal(services.get(KEY), undefined)
  assert.deepEqual(
    services.problems().map(({ field }) => field),
    ['spec.ports'],
  )
})

test('ServiceCache keeps the last valid version of a Service while it is unparsable', () => {
  const { services, apply } = createFixture(buildService(readable, ['192.0.2.1']))
  assert.equal(apply(buildService(unreadable, [])), null)
  assert.deepEqual(services.get(KEY)?.current.ips, ['192.0.2.1'])
  assert.equal(services.problems().length, 1)
  apply(buildService(readable, ['192.0.2.1']))
  assert.deepEqual(services.problems(), [])
})

test('ServiceCache resets the recorded events and the pending write when a Service is recreated', () => {
  const { services, apply } = createFixture(buildService(readable, ['192.0.2.1']))
  const entry = services.get(KEY)
  assert(entry)
  entry.lastEvents = new Set(['AllocationFailed no available IPs'])
  entry.pending = { phase: 'queued', desired: entry.current, base: entry.object }
  apply(buildService(readable, []))
  assert.deepEqual([services.get(KEY)?.lastEvents, services.get(KEY)?.pending], [entry.lastEvents, entry.pending])
  apply(buildService(readable, [], 'second'))
  assert.deepEqual([services.get(KEY)?.lastEvents, services.get(KEY)?.pending], [null, null])
})

const WRITTEN = ['192.0.2.1']
const AFTER_A_WRITE: Readonly<{
  name: string
  spec: object
  ips: readonly string[]
  isInTime: boolean
  type: string
}>[] = [
  { name: 'the echo of the write', spec: readable, ips: WRITTEN, isInTime: true, type: 'same' },
  { name: 'the state before the write', spec: readable, ips: [], isInTime: true, type: 'changed' },
  {
    name: 'a changed spec',
    spec: { ...readable, loadBalancerIP: '192.0.2.9' },
    ips: WRITTEN,
    isInTime: true,
    type: 'changed',
  },
  { name: 'addresses from another writer', spec: readable, ips: ['192.0.2.9'], isInTime: true, type: 'changed' },
  { name: 'the newer version after a write conflict', spec: readable, ips: WRITTEN, isInTime: false, type: 'changed' },
]
for (const { name, spec, ips, isInTime, type } of AFTER_A_WRITE) {
  test(`while a status write is pending, ServiceCache classifies a watch event that contains ${name} as "${type}"`, () => {
    const { services, apply } = createFixture(buildService(readable, []))
    const entry = services.get(KEY)
    assert(entry)
    const desired = { ...entry.current, ips: WRITTEN }
    entry.pending = isInTime ? { phase: 'queued', desired, base: entry.object } : { phase: 'conflicted', desired }
    entry.service = copyServiceWithAddresses(entry.service, desired)
    const isOverwritten = name.includes('another writer')
    assert.deepEqual(apply(buildService(spec, ips)), { key: KEY, type, ...(isOverwritten && { isOverwritten }) })
  })
}
