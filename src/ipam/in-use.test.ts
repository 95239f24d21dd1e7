// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, dual, holds, pinned, pool, ports, reservation, service } from '../../test/ipam/objects.ts'
import { parseIp } from '../lib/ip.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { Allocator, type Applicant } from './allocator.ts'
import { takenAddresses, wronglyHeld } from './taken.ts'

const THREE = '192.0.2.1-192.0.2.3'
const INTERNAL = pool('internal', THREE, pinned({ priority: 1, namespaces: ['default'] }))
const PUBLIC = pool('public', '203.0.113.0/28')

function createAllocator(pools: readonly Pool[]) {
  const services = new Map<string, Applicant>()
  const allocator = new Allocator(services)
  allocator.configure({ pools, heldPools: [] }, '')
  /** Returns `name=addresses` for each decision. */
  const reconcile = () =>
    Array.from(allocator.work()).flatMap((decision) =>
      decision ? `${decision.service.name}=${decision.verdict.lease?.ips.join() ?? ''}` : [],
    )
  const apply = (...applied: readonly Service[]) => {
    for (const one of applied) {
      services.set(one.key, { service: one, readable: true, said: null })
      allocator.changed(one.key)
    }
    return reconcile()
  }
  const remove = (name: string) => {
    services.delete(`default/${name}`)
    allocator.gone(`default/${name}`)
  }
  /** Reports a probe reply from a different host for each of these addresses. */
  const answerFor = (...addresses: readonly string[]) => {
    const answers = addresses.map((address, at) => ({ address, mac: `02:00:00:00:00:0${at}` }))
    allocator.avoid(takenAddresses(null, [], { answers }))
  }
  return { allocator, reconcile, apply, remove, answerFor }
}

test('Allocator changes neither pool nor order when all addresses of a pool replied to probes', () => {
  const { apply, answerFor } = createAllocator([INTERNAL, PUBLIC])
  answerFor('192.0.2.1', '192.0.2.2', '192.0.2.3')
  assert.deepEqual(apply(service('a'), service('b')), ['a=192.0.2.1', 'b=192.0.2.2'])
})

test('Allocator does not reassign a retained address because of probe replies', () => {
  const { apply, remove, answerFor } = createAllocator([pool('lan', THREE, { keepMs: 60_000 })])
  apply(service('old'))
  remove('old')
  answerFor('192.0.2.1', '192.0.2.2', '192.0.2.3')
  assert.deepEqual(apply(service('new')), ['new=192.0.2.2'])
  assert.deepEqual(apply(service('old')), ['old=192.0.2.1'])
})

test("Allocator assigns another address of the same pool when a Service's previous address replied to a probe", () => {
  const { allocator, apply, answerFor } = createAllocator([PUBLIC])
  apply(service('web', { type: 'ClusterIP', ...holds('203.0.113.0') }))
  allocator.configure({ pools: [INTERNAL, PUBLIC], heldPools: [] }, '')
  answerFor('203.0.113.0')
  assert.deepEqual(apply(service('web')), ['web=203.0.113.1'])
})

test('Allocator assigns a reservation an address even if all addresses replied to probes', () => {
  const { allocator, reconcile, answerFor } = createAllocator([pool('lan', THREE)])
  answerFor('192.0.2.1', '192.0.2.2', '192.0.2.3')
  allocator.reservations.set('r', reservation('r', '', { pool: 'lan' }))
  reconcile()
  assert.deepEqual(allocator.reservations.stateOf('r')?.addresses, ['192.0.2.1'])
})

test('Allocator gives a dual-stack Service free addresses before addresses that replied to probes', () => {
  const { apply, answerFor } = createAllocator([pool('lan', `${THREE} 2001:db8::1-2001:db8::2`)])
  answerFor('192.0.2.1', '2001:db8::1')
  assert.deepEqual(apply(service('web', dual)), ['web=192.0.2.2,2001:db8::2'])
})

test('Allocator prefers addresses behind proxy ARP over an address for which another host replied', () => {
  const { allocator, apply } = createAllocator([pool('lan', '192.0.2.1-192.0.2.5')])
  const byProxy = [2, 3, 4, 5].map((host) => ({ address: `192.0.2.${host}`, mac: '02:00:00:00:00:fe' }))
  const answers = [{ address: '192.0.2.1', mac: '02:00:00:00:00:01' }, ...byProxy]
  allocator.avoid(takenAddresses(null, [], { answers }))
  assert.deepEqual(apply(service('web')), ['web=192.0.2.2'])
})

test("Allocator assigns an address that is on a node's interface last", () => {
  const { allocator, apply } = createAllocator([pool('lan', '192.0.2.1-192.0.2.2')])
  allocator.avoid(takenAddresses(null, [], { interfaces: [['a', [{ address: '192.0.2.1', interface: 'lo' }]]] }))
  assert.deepEqual(apply(service('a'), service('b')), ['a=192.0.2.2', 'b=192.0.2.1'])
})

test("Allocator assigns a BGPPeer's address only on request, which is an error unless the Service is that peer", () => {
  const { allocator, apply } = createAllocator([pool('lan', '192.0.2.1-192.0.2.2')])
  const peers = [{ name: 'tor', address: parseIp('192.0.2.1') ?? null, port: 179 }]
  const taken = takenAddresses({ nodes: new Map(), peers })
  allocator.avoid(taken)
  assert.deepEqual(apply(service('a'), service('b')), ['a=192.0.2.2', 'b='])
  assert.deepEqual(apply(service('c', asks({ loadBalancerIPs: '192.0.2.1' }))), ['c=192.0.2.1'])
  assert.equal(wronglyHeld(service('c', holds('192.0.2.1')), taken)?.what, 'the address of BGPPeer tor')
  assert.equal(wronglyHeld(service('c', { ...holds('192.0.2.1'), ...ports('TCP/179') }), taken), undefined)
})

test('Allocator.setProbingPools defers only Services that need a free address of a probed pool, and keeps them in that pool', () => {
  const { allocator, reconcile, apply, answerFor } = createAllocator([INTERNAL, PUBLIC])
  allocator.awaitProbes(new Set(['internal']))
  const others = [
    service('holder', holds('192.0.2.3')),
    service('other/elsewhere'),
    service('other/exact', asks({ loadBalancerIPs: '203.0.113.9' })),
  ]
  assert.deepEqual(apply(service('web'), ...others), ['holder=192.0.2.3', 'elsewhere=203.0.113.0', 'exact=203.0.113.9'])
  answerFor('192.0.2.1')
  assert.deepEqual(reconcile(), [])
  allocator.awaitProbes(new Set())
  assert.deepEqual(reconcile(), ['web=192.0.2.2'])
})

test('Allocator.setProbingPools defers a pending Service when its exhausted pool grows', () => {
  const { allocator, reconcile, apply } = createAllocator([pool('lan', '192.0.2.1/32')])
  assert.deepEqual(apply(service('a'), service('b')), ['a=192.0.2.1', 'b='])
  allocator.awaitProbes(new Set(['lan']))
  allocator.configure({ pools: [pool('lan', THREE)], heldPools: [] }, '')
  assert.deepEqual(reconcile(), ['a=192.0.2.1'])
  allocator.awaitProbes(new Set())
  assert.deepEqual(reconcile(), ['b=192.0.2.2'])
})

test('Allocator.setProbingPools protects the old address of a deferred Service that changes its pool', () => {
  const { allocator, reconcile, apply } = createAllocator([INTERNAL, PUBLIC])
  allocator.awaitProbes(new Set(['internal']))
  assert.deepEqual(apply(service('web', { ...holds('203.0.113.0'), ...asks({ 'address-pool': 'internal' }) })), [])
  assert.deepEqual(apply(service('other/next')), ['next=203.0.113.1'])
  allocator.awaitProbes(new Set())
  assert.deepEqual(reconcile(), ['web=192.0.2.1'])
  assert.deepEqual(apply(service('other/last')), ['last=203.0.113.0'])
})

test('Allocator.setProbingPools defers a reservation and its Service until probing ends', () => {
  const { allocator, reconcile, apply, answerFor } = createAllocator([pool('lan', THREE)])
  allocator.awaitProbes(new Set(['lan']))
  allocator.reservations.set('r', reservation('r', '', { pool: 'lan', service: 'default/web' }))
  assert.deepEqual(apply(service('web')), [])
  answerFor('192.0.2.1')
  allocator.awaitProbes(new Set())
  assert.deepEqual(new Set(reconcile()), new Set(['web=192.0.2.2']))
})

test('Allocator.setProbingPools lets Services reuse their previous addresses from a renamed pool', () => {
  const { allocator, reconcile, apply } = createAllocator([pool('old', '192.0.2.5-192.0.2.9')])
  apply(service('a'), service('b'))
  allocator.configure({ pools: [], heldPools: [] }, '')
  assert.deepEqual(reconcile(), ['a=', 'b='])
  allocator.awaitProbes(new Set(['new']))
  allocator.configure({ pools: [pool('new', '192.0.2.1-192.0.2.9')], heldPools: [] }, '')
  assert.deepEqual(reconcile(), [])
  allocator.awaitProbes(new Set())
  assert.deepEqual(reconcile(), ['a=192.0.2.5', 'b=192.0.2.6'])
})
