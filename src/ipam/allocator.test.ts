// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, holds, pool, service } from '../../test/ipam/objects.ts'
import type { Service } from '../model/service.ts'
import { Allocator, type Applicant } from './allocator.ts'

const applicant = (one: Service, readable = true): Applicant => ({ service: one, readable, said: null })

function rig(pools: Parameters<typeof pool>[1], ...all: readonly Applicant[]) {
  const applicants = new Map(all.map((one) => [one.service.key, one]))
  const allocator = new Allocator(applicants)
  allocator.configure({ pools: [pool('a', pools)], heldPools: [] }, '')
  const decide = () =>
    Array.from(allocator.work()).flatMap((decision) => {
      if (!decision) return []
      const { applicant: told, verdict, news } = decision
      return `${told.service.name}: ${verdict.lease?.ips.join() ?? 'none'}${news.map(({ reason }) => ` ${reason}`).join('')}`
    })
  return { applicants, allocator, decide }
}

test('Allocator validates a new Service exactly once, both in a batch and alone', () => {
  let reviews = 0
  const counted = (name: string): Service =>
    Object.defineProperty(service(name), 'type', {
      enumerable: false, // The updated copy of the Service must not trigger the getter.
      get: () => {
        reviews++
        return 'LoadBalancer'
      },
    })
  const { applicants, allocator, decide } = rig('192.0.2.0/24', applicant(counted('a')), applicant(counted('b')))
  assert.deepEqual([decide(), reviews], [['a: 192.0.2.0 IPAllocated', 'b: 192.0.2.1 IPAllocated'], 2])
  applicants.set('default/c', applicant(counted('c')))
  allocator.changed('default/c')
  assert.deepEqual([decide(), reviews], [['c: 192.0.2.2 IPAllocated'], 3])
})

test('Allocator reports a failure once and gives the pending Service a released address', () => {
  const { applicants, allocator, decide } = rig('192.0.2.1/32', applicant(service('a')), applicant(service('b')))
  assert.deepEqual(decide(), ['a: 192.0.2.1 IPAllocated', 'b: none AllocationFailed'])
  allocator.touch('default/b')
  assert.deepEqual(decide(), ['b: none'])
  applicants.delete('default/a')
  allocator.gone('default/a')
  assert.deepEqual(decide(), ['b: 192.0.2.1 IPAllocated'])
  assert.deepEqual(applicants.get('default/b')?.service.ingress, [{ ip: '192.0.2.1' }])
})

test('Allocator lets an unparsable Service keep its valid address and assigns it no new one', () => {
  const [kept, lost] = [service('kept', holds('192.0.2.1')), service('lost', holds('198.51.100.1'))]
  const { allocator, decide } = rig('192.0.2.0/30', applicant(kept, false), applicant(lost, false))
  assert.deepEqual(decide(), [])
  assert.deepEqual(allocator.ledger.leaseOf(kept.key)?.ips, ['192.0.2.1'])
  assert.equal(allocator.ledger.leaseOf(lost.key), null)
})

test('Allocator updates the error of a Service when the not yet applied pool that it requests is deleted', () => {
  const asking = service('web', asks({ 'address-pool': 'b' }))
  const { applicants, allocator, decide } = rig('192.0.2.0/30', applicant(asking))
  const pools = [pool('a', '192.0.2.0/30')]
  const words = () => [...(applicants.get(asking.key)?.said ?? [])].join()
  allocator.configure({ pools, heldPools: [pool('b', '192.0.3.0/30')] }, 'IPAddressPool b spec: x')
  decide()
  assert.match(words(), /pool "b" is not in use as it is now, .*: IPAddressPool b spec: x$/)
  allocator.configure({ pools, heldPools: [] }, '')
  decide()
  assert.match(words(), /unknown pool "b"/)
})
