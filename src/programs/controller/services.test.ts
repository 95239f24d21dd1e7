// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { withHolding } from '../../ipam/converge.ts'
import type { KubeObject } from '../../lib/object.ts'
import { Services } from './services.ts'

const KEY = 'default/web'
const readable = { type: 'LoadBalancer', clusterIP: '10.96.0.1', ports: [{ port: 80 }] }
const unreadable = { ...readable, ports: 'http' }
const service = (spec: object, ips: readonly string[], uid = 'first'): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web', namespace: 'default', labels: {}, annotations: {}, uid, resourceVersion: '7' },
  spec,
  status: { loadBalancer: { ingress: ips.map((ip) => ({ ip })) } },
})

function rig(...objects: readonly KubeObject[]) {
  const services = new Services({ classes: [], fillDefaults: false })
  const take = (object: KubeObject) => services.take({ type: 'applied', object })
  for (const object of objects) take(object)
  return { services, take }
}

test('ServiceCache keeps a placeholder for an unparsable Service only while it has an address', () => {
  const { services, take } = rig(service(unreadable, ['192.0.2.1']))
  assert.deepEqual(services.get(KEY)?.held.ips, ['192.0.2.1'])
  assert.deepEqual(take(service(unreadable, [])), { key: KEY, type: 'gone' })
  assert.equal(services.get(KEY), undefined)
  assert.deepEqual(
    services.problems().map(({ field }) => field),
    ['spec.ports'],
  )
})

test('ServiceCache keeps the last valid version of a Service while it is unparsable', () => {
  const { services, take } = rig(service(readable, ['192.0.2.1']))
  assert.equal(take(service(unreadable, [])), null)
  assert.deepEqual(services.get(KEY)?.held.ips, ['192.0.2.1'])
  assert.equal(services.problems().length, 1)
  take(service(readable, ['192.0.2.1']))
  assert.deepEqual(services.problems(), [])
})

test('ServiceCache resets the recorded events and the pending write when a Service is recreated', () => {
  const { services, take } = rig(service(readable, ['192.0.2.1']))
  const entry = services.get(KEY)
  assert(entry)
  entry.said = new Set(['AllocationFailed no available IPs'])
  entry.writing = entry.held
  take(service(readable, []))
  assert.deepEqual([services.get(KEY)?.said, services.get(KEY)?.writing], [entry.said, entry.writing])
  take(service(readable, [], 'second'))
  assert.deepEqual([services.get(KEY)?.said, services.get(KEY)?.writing], [null, null])
})

const WRITTEN = ['192.0.2.1']
const AFTER_A_WRITE: [string, object, readonly string[], boolean, string][] = [
  ['the echo of the write', readable, WRITTEN, true, 'same'],
  ['the state before the write', readable, [], true, 'changed'],
  ['a changed spec', { ...readable, loadBalancerIP: '192.0.2.9' }, WRITTEN, true, 'changed'],
  ['addresses from another writer', readable, ['192.0.2.9'], true, 'changed'],
  ['the newer version after a write conflict', readable, WRITTEN, false, 'changed'],
]
for (const [name, spec, ips, isInTime, type] of AFTER_A_WRITE) {
  test(`ServiceCache with a pending write classifies an event with ${name} as "${type}"`, () => {
    const { services, take } = rig(service(readable, []))
    const entry = services.get(KEY)
    assert(entry)
    const writing = { ...entry.held, ips: WRITTEN }
    Object.assign(entry, {
      writing,
      base: isInTime ? entry.object : null,
      service: withHolding(entry.service, writing),
    })
    const isCorrected = name.includes('another writer')
    assert.deepEqual(take(service(spec, ips)), { key: KEY, type, ...(isCorrected && { isCorrected }) })
  })
}
