// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildPool,
  buildReservation,
  buildService,
  PREFER_DUAL_STACK,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import { Allocator, type AllocatorServiceEntry } from './allocator.ts'
import { buildExcludedAddresses, findAssignedInfrastructureAddress } from './infrastructure-addresses.ts'

const THREE = '192.0.2.1-192.0.2.3'
const INTERNAL = buildPool('internal', THREE, withServiceAllocation({ priority: 1, namespaces: ['default'] }))
const PUBLIC = buildPool('public', '203.0.113.0/28')

function createAllocator(pools: readonly Pool[]) {
  const services = new Map<string, AllocatorServiceEntry>()
  const allocator = new Allocator(services)
  allocator.configure({ pools, pendingPools: [] }, '')
  /** Returns `name=addresses` for each decision. */
  const reconcile = () =>
    Array.from(allocator.reconcile()).flatMap((decision) =>
      decision ? `${decision.service.name}=${decision.result.allocation?.ips.join() ?? ''}` : [],
    )
  const apply = (...applied: readonly Service[]) => {
    for (const item of applied) {
      services.set(item.key, { service: item, readable: true, lastEvents: null })
      allocator.onServiceChanged(item.key)
    }
    return reconcile()
  }
  const remove = (name: string) => {
    services.delete(`default/${name}`)
    allocator.onServiceDeleted(`default/${name}`)
  }
  /** Reports a probe reply from a different host for each of these addresses. */
  const reportProbeReplies = (...addresses: readonly string[]) => {
    const replies = addresses.map((address, at) => ({ address, mac: `02:00:00:00:00:0${at}` }))
    allocator.setExcludedAddresses(buildExcludedAddresses(null, [], { replies }))
  }
  return { allocator, reconcile, apply, remove, reportProbeReplies }
}

test('Allocator changes neither the pool nor the allocation order when all addresses of a pool replied to ARP/NDP probes', () => {
  const { apply, reportProbeReplies } = createAllocator([INTERNAL, PUBLIC])
  reportProbeReplies('192.0.2.1', '192.0.2.2', '192.0.2.3')
  assert.deepEqual(apply(buildService('a'), buildService('b')), ['a=192.0.2.1', 'b=192.0.2.2'])
})

test('Allocator does not reassign a retained address because of replies to ARP/NDP probes', () => {
  const { apply, remove, reportProbeReplies } = createAllocator([buildPool('lan', THREE, { retainMs: 60_000 })])
  apply(buildService('old'))
  remove('old')
  reportProbeReplies('192.0.2.1', '192.0.2.2', '192.0.2.3')
  assert.deepEqual(apply(buildService('new')), ['new=192.0.2.2'])
  assert.deepEqual(apply(buildService('old')), ['old=192.0.2.1'])
})

test("Allocator assigns another address of the same pool when a Service's previous address replied to a probe", () => {
  const { allocator, apply, reportProbeReplies } = createAllocator([PUBLIC])
  apply(buildService('web', { type: 'ClusterIP', ...withIngressIps('203.0.113.0') }))
  allocator.configure({ pools: [INTERNAL, PUBLIC], pendingPools: [] }, '')
  reportProbeReplies('203.0.113.0')
  assert.deepEqual(apply(buildService('web')), ['web=203.0.113.1'])
})

test('Allocator assigns an address to an AddressReservation even if every address of the pool replied to ARP/NDP probes', () => {
  const { allocator, reconcile, reportProbeReplies } = createAllocator([buildPool('lan', THREE)])
  reportProbeReplies('192.0.2.1', '192.0.2.2', '192.0.2.3')
  allocator.reservations.set('r', buildReservation('r', '', { pool: 'lan' }))
  reconcile()
  assert.deepEqual(allocator.reservations.getStatus('r')?.addresses, ['192.0.2.1'])
})

test('Allocator gives a dual-stack Service free addresses before addresses that replied to ARP/NDP probes', () => {
  const { apply, reportProbeReplies } = createAllocator([buildPool('lan', `${THREE} 2001:db8::1-2001:db8::2`)])
  reportProbeReplies('192.0.2.1', '2001:db8::1')
  assert.deepEqual(apply(buildService('web', PREFER_DUAL_STACK)), ['web=192.0.2.2,2001:db8::2'])
})

test('Allocator prefers addresses for which only an ARP proxy replied over an address for which another host replied', () => {
  const { allocator, apply } = createAllocator([buildPool('lan', '192.0.2.1-192.0.2.5')])
  const byProxy = [2, 3, 4, 5].map((host) => ({ address: `192.0.2.${host}`, mac: '02:00:00:00:00:fe' }))
  const replies = [{ address: '192.0.2.1', mac: '02:00:00:00:00:01' }, ...byProxy]
  allocator.setExcludedAddresses(buildExcludedAddresses(null, [], { replies }))
  assert.deepEqual(apply(buildService('web')), ['web=192.0.2.2'])
})

test("Allocator assigns an address that is on a node's interface last", () => {
  const { allocator, apply } = createAllocator([buildPool('lan', '192.0.2.1-192.0.2.2')])
  allocator.setExcludedAddresses(
    buildExcludedAddresses(null, [], { interfaces: [['a', [{ address: '192.0.2.1', interface: 'lo' }]]] }),
  )
  assert.deepEqual(apply(buildService('a'), buildService('b')), ['a=192.0.2.2', 'b=192.0.2.1'])
})

test("Allocator assigns a BGPPeer's address only on explicit request, and reports an error unless the Service is that peer", () => {
  const { allocator, apply } = createAllocator([buildPool('lan', '192.0.2.1-192.0.2.2')])
  const peers = [{ name: 'tor', address: parseIp('192.0.2.1') ?? null, port: 179 }]
  const excluded = buildExcludedAddresses({ nodes: new Map(), peers })
  allocator.setExcludedAddresses(excluded)
  assert.deepEqual(apply(buildService('a'), buildService('b')), ['a=192.0.2.2', 'b='])
  assert.deepEqual(apply(buildService('c', withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1' }))), ['c=192.0.2.1'])
  assert.equal(
    findAssignedInfrastructureAddress(buildService('c', withIngressIps('192.0.2.1')), excluded)?.description,
    'the address of BGPPeer tor',
  )
  assert.equal(
    findAssignedInfrastructureAddress(
      buildService('c', { ...withIngressIps('192.0.2.1'), ...withPorts('TCP/179') }),
      excluded,
    ),
    undefined,
  )
})

test('Allocator defers only Services that need a free address of a pool that is being probed, and keeps them in that pool', () => {
  const { allocator, reconcile, apply, reportProbeReplies } = createAllocator([INTERNAL, PUBLIC])
  allocator.setProbingPools(new Set(['internal']))
  const others = [
    buildService('holder', withIngressIps('192.0.2.3')),
    buildService('other/elsewhere'),
    buildService('other/exact', withMetallbAnnotations({ loadBalancerIPs: '203.0.113.9' })),
  ]
  assert.deepEqual(apply(buildService('web'), ...others), [
    'holder=192.0.2.3',
    'exact=203.0.113.9',
    'elsewhere=203.0.113.0',
  ])
  reportProbeReplies('192.0.2.1')
  assert.deepEqual(reconcile(), [])
  allocator.setProbingPools(new Set())
  assert.deepEqual(reconcile(), ['web=192.0.2.2'])
})

test('Allocator defers a pending Service while the addresses added to its exhausted pool are being probed with ARP/NDP', () => {
  const { allocator, reconcile, apply } = createAllocator([buildPool('lan', '192.0.2.1/32')])
  assert.deepEqual(apply(buildService('a'), buildService('b')), ['a=192.0.2.1', 'b='])
  allocator.setProbingPools(new Set(['lan']))
  allocator.configure({ pools: [buildPool('lan', THREE)], pendingPools: [] }, '')
  assert.deepEqual(reconcile(), ['a=192.0.2.1'])
  allocator.setProbingPools(new Set())
  assert.deepEqual(reconcile(), ['b=192.0.2.2'])
})

test('Allocator protects the old address of a Service that changes pools while it waits for the new pool to be probed', () => {
  const { allocator, reconcile, apply } = createAllocator([INTERNAL, PUBLIC])
  allocator.setProbingPools(new Set(['internal']))
  assert.deepEqual(
    apply(
      buildService('web', {
        ...withIngressIps('203.0.113.0'),
        ...withMetallbAnnotations({ 'address-pool': 'internal' }),
      }),
    ),
    [],
  )
  assert.deepEqual(apply(buildService('other/next')), ['next=203.0.113.1'])
  allocator.setProbingPools(new Set())
  assert.deepEqual(reconcile(), ['web=192.0.2.1'])
  assert.deepEqual(apply(buildService('other/last')), ['last=203.0.113.0'])
})

test('Allocator defers an AddressReservation and its Service until the ARP/NDP probing of their pool ends', () => {
  const { allocator, reconcile, apply, reportProbeReplies } = createAllocator([buildPool('lan', THREE)])
  allocator.setProbingPools(new Set(['lan']))
  allocator.reservations.set('r', buildReservation('r', '', { pool: 'lan', service: 'default/web' }))
  assert.deepEqual(apply(buildService('web')), [])
  reportProbeReplies('192.0.2.1')
  allocator.setProbingPools(new Set())
  assert.deepEqual(new Set(reconcile()), new Set(['web=192.0.2.2']))
})

test('Allocator lets Services reuse their previous addresses from a renamed pool while that pool is being probed', () => {
  const { allocator, reconcile, apply } = createAllocator([buildPool('old', '192.0.2.5-192.0.2.9')])
  apply(buildService('a'), buildService('b'))
  allocator.configure({ pools: [], pendingPools: [] }, '')
  assert.deepEqual(reconcile(), ['a=', 'b='])
  allocator.setProbingPools(new Set(['new']))
  allocator.configure({ pools: [buildPool('new', '192.0.2.1-192.0.2.9')], pendingPools: [] }, '')
  assert.deepEqual(reconcile(), [])
  allocator.setProbingPools(new Set())
  assert.deepEqual(reconcile(), ['a=192.0.2.5', 'b=192.0.2.6'])
})

for (const { count, expected } of [
  { count: 1, expected: 'in use by host 02:00:00:00:00:01' },
  { count: 6, expected: 'one of many addresses for which host 02:00:00:00:00:01 answers, perhaps by proxy ARP' },
]) {
  test(`buildExcludedAddresses names a host that replies for ${count} of the addresses`, () => {
    const replies = Array.from({ length: count }, (_, at) => ({
      address: `192.0.2.${at + 1}`,
      mac: '02:00:00:00:00:01',
    }))

    assert.equal(buildExcludedAddresses(null, [], { replies }).get('192.0.2.1')?.description, expected)
  })
}
