// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildPool,
  buildService,
  withIngressIps,
  withMetallbAnnotations,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Service } from '../model/service/service.ts'
import { Allocator, type AllocatorServiceEntry } from './allocator.ts'

const buildEntry = (item: Service, readable = true): AllocatorServiceEntry => ({
  service: item,
  readable,
  lastEvents: null,
})

function createFixture(pools: Parameters<typeof buildPool>[1], ...all: readonly AllocatorServiceEntry[]) {
  const entries = new Map(all.map((item) => [item.service.key, item]))
  const allocator = new Allocator(entries)
  allocator.configure({ pools: [buildPool('a', pools)], pendingPools: [] }, '')
  const reconcile = () =>
    Array.from(allocator.reconcile()).flatMap((decision) => {
      if (!decision) return []
      const { entry, result, newEvents } = decision
      return `${entry.service.name}: ${result.allocation?.ips.join() ?? 'none'}${newEvents.map(({ reason }) => ` ${reason}`).join('')}`
    })
  return { entries, allocator, reconcile }
}

test('Allocator validates a new Service exactly once, both in a batch and alone', () => {
  let validations = 0
  const buildCountingService = (name: string): Service =>
    Object.defineProperty(buildService(name), 'type', {
      enumerable: false, // The updated copy of the Service must not trigger the getter.
      get: () => {
        validations++
        return 'LoadBalancer'
      },
    })
  const { entries, allocator, reconcile } = createFixture(
    '192.0.2.0/24',
    buildEntry(buildCountingService('a')),
    buildEntry(buildCountingService('b')),
  )
  assert.deepEqual([reconcile(), validations], [['a: 192.0.2.0 IPAllocated', 'b: 192.0.2.1 IPAllocated'], 2])
  entries.set('default/c', buildEntry(buildCountingService('c')))
  allocator.onServiceChanged('default/c')
  assert.deepEqual([reconcile(), validations], [['c: 192.0.2.2 IPAllocated'], 3])
})

test('Allocator reports a failure once and gives the pending Service a released address', () => {
  const { entries, allocator, reconcile } = createFixture(
    '192.0.2.1/32',
    buildEntry(buildService('a')),
    buildEntry(buildService('b')),
  )
  assert.deepEqual(reconcile(), ['a: 192.0.2.1 IPAllocated', 'b: none AllocationFailed'])
  allocator.requeue('default/b')
  assert.deepEqual(reconcile(), ['b: none'])
  entries.delete('default/a')
  allocator.onServiceDeleted('default/a')
  assert.deepEqual(reconcile(), ['b: 192.0.2.1 IPAllocated'])
  assert.deepEqual(entries.get('default/b')?.service.ingress, [{ ip: '192.0.2.1' }])
})

test('Allocator lets an unparsable Service keep its valid address and assigns it no new one', () => {
  const [kept, lost] = [
    buildService('kept', withIngressIps('192.0.2.1')),
    buildService('lost', withIngressIps('198.51.100.1')),
  ]
  const { allocator, reconcile } = createFixture('192.0.2.0/30', buildEntry(kept, false), buildEntry(lost, false))
  assert.deepEqual(reconcile(), [])
  assert.deepEqual(allocator.table.getAllocation(kept.key)?.ips, ['192.0.2.1'])
  assert.equal(allocator.table.getAllocation(lost.key), null)
})

test("Allocator updates a Service's error when the pool that it requests is deleted before that pool has taken effect", () => {
  const requester = buildService('web', withMetallbAnnotations({ 'address-pool': 'b' }))
  const { entries, allocator, reconcile } = createFixture('192.0.2.0/30', buildEntry(requester))
  const pools = [buildPool('a', '192.0.2.0/30')]
  const formatLastEvents = () => [...(entries.get(requester.key)?.lastEvents ?? [])].join()
  allocator.configure({ pools, pendingPools: [buildPool('b', '192.0.3.0/30')] }, 'IPAddressPool b spec: x')
  reconcile()
  assert.match(formatLastEvents(), /The latest spec of pool "b" is not applied, .*: IPAddressPool b spec: x$/)
  allocator.configure({ pools, pendingPools: [] }, '')
  reconcile()
  assert.match(formatLastEvents(), /unknown pool "b"/)
})
