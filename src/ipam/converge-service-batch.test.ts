// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { convergeServiceBatch } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  applyAllocationToService,
  buildPool,
  buildService,
  IPV6_ONLY,
  PREFER_DUAL_STACK,
  REQUIRE_DUAL_STACK,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { AllocationTable } from './allocation-table.ts'
import { convergeServiceBatchIncrementally } from './converge-service-batch.ts'

const a = buildPool('a', '192.0.2.0/30')
const tiny = buildPool('a', '192.0.2.0/31')
const both = buildPool('a', '192.0.2.0/31 2001:db8::/127')
const oneSix = buildPool('a', '192.0.2.0/31 2001:db8::/128')
const shared = withMetallbAnnotations({ 'allow-shared-ip': 'k' })

/** Cases of processing order. Each expected line is `name: addresses`. */
const ORDER_CASES: Readonly<{ name: string; pools: Pool[]; services: Service[]; result: string[] }>[] = [
  {
    name: 'allocates to new Services by age',
    pools: [a],
    services: [buildService('a', { createdMs: 2 }), buildService('b', { createdMs: 1 })],
    result: ['b: 192.0.2.0', 'a: 192.0.2.1'],
  },
  ...Object.entries({
    'spec.loadBalancerIP': { loadBalancerIp: '192.0.2.0' },
    'the annotation': withMetallbAnnotations({ loadBalancerIPs: '192.0.2.0' }),
    'the deprecated annotation': { annotations: { 'metallb.universe.tf/loadBalancerIPs': '192.0.2.0' } },
  }).map(([field, request]) => ({
    name: `serves a request in ${field} before older Services that accept any address`,
    pools: [a],
    services: [
      buildService('any'),
      buildService('mover', withIngressIps('203.0.113.1')),
      buildService('static', { ...request, createdMs: 9 }),
    ],
    result: ['static: 192.0.2.0', 'mover: 192.0.2.1', 'any: 192.0.2.2'],
  })),
  {
    name: 'treats a Service without a creation time as the oldest',
    pools: [a],
    services: [buildService('a', { createdMs: 2 }), buildService('b')],
    result: ['b: 192.0.2.0', 'a: 192.0.2.1'],
  },
  {
    name: 'orders Services of equal age by namespace/name',
    pools: [a],
    services: [buildService('x/a'), buildService('b'), buildService('a')],
    result: ['a: 192.0.2.0', 'b: 192.0.2.1', 'a: 192.0.2.2'],
  },
  {
    name: 'processes Services with addresses before new ones',
    pools: [tiny],
    services: [
      buildService('new', { createdMs: 1 }),
      buildService('old', { ...withIngressIps('192.0.2.0'), createdMs: 2 }),
    ],
    result: ['old: 192.0.2.0', 'new: 192.0.2.1'],
  },
  {
    name: 'does not give a moving Service an address that another Service may keep',
    pools: [a],
    services: [
      buildService('mover', withIngressIps('203.0.113.1')),
      buildService('stayer', { ...withIngressIps('192.0.2.0'), createdMs: 9 }),
    ],
    result: ['stayer: 192.0.2.0', 'mover: 192.0.2.1'],
  },
  {
    name: 'processes a Service that must move before older new ones',
    pools: [tiny],
    services: [
      buildService('new'),
      buildService('stayer', withIngressIps('192.0.2.0')),
      buildService('mover', { ...withIngressIps('203.0.113.1'), createdMs: 9 }),
    ],
    result: ['stayer: 192.0.2.0', 'mover: 192.0.2.1', 'new: poolExhausted'],
  },
  {
    name: "keeps both allocations when a GlobalService requests a younger Service's address",
    pools: [a],
    services: [
      buildService('old', { ...withIngressIps('192.0.2.1'), annotations: { 'fleet.metallb.io/address': '192.0.2.0' } }),
      buildService('young', { ...withIngressIps('192.0.2.0'), createdMs: 9 }),
      buildService('new', { createdMs: 10 }),
    ],
    result: ['young: 192.0.2.0', 'old: 192.0.2.1 addressInUse', 'new: 192.0.2.2'],
  },
  {
    name: 'leaves a duplicate address with the older Service',
    pools: [a],
    services: [
      buildService('young', { ...withIngressIps('192.0.2.0'), createdMs: 9 }),
      buildService('old', withIngressIps('192.0.2.0')),
    ],
    result: ['old: 192.0.2.0', 'young: 192.0.2.1'],
  },
  {
    name: 'revokes a duplicate address from the Service that changed last, even if it is older and has more addresses',
    pools: [both],
    services: [
      buildService('young', { ...withIngressIps('192.0.2.0'), createdMs: 9, version: '99' }),
      buildService('old', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0', '2001:db8::'), version: '100' }),
    ],
    result: ['young: 192.0.2.0', 'old: 192.0.2.1 2001:db8::'],
  },
  {
    name: 'ignores resourceVersion when there is no conflict',
    pools: [a],
    services: [buildService('young', { createdMs: 9, version: '1' }), buildService('old', { version: '2' })],
    result: ['old: 192.0.2.0', 'young: 192.0.2.1'],
  },
  {
    name: 'does not give the loser of a conflict an address that a third Service may keep',
    pools: [a],
    services: [
      buildService('a', withIngressIps('192.0.2.0')),
      buildService('b', withIngressIps('192.0.2.0')),
      buildService('c', withIngressIps('192.0.2.1')),
    ],
    result: ['a: 192.0.2.0', 'c: 192.0.2.1', 'b: 192.0.2.2'],
  },
  {
    name: 'keeps an address for two Services that may share it',
    pools: [a],
    services: [
      buildService('a', { ...shared, ...withIngressIps('192.0.2.2') }),
      buildService('b', { ...shared, ...withPorts('TCP/81'), ...withIngressIps('192.0.2.2') }),
    ],
    result: ['a: 192.0.2.2', 'b: 192.0.2.2'],
  },
  {
    name: 'processes the Service with more addresses first',
    pools: [both],
    services: [
      buildService('a', withIngressIps('192.0.2.0')),
      buildService('b', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0', '2001:db8::1'), createdMs: 9 }),
    ],
    result: ['b: 192.0.2.0 2001:db8::1', 'a: 192.0.2.1'],
  },
  {
    name: 'adds a second address only after all existing addresses are recorded',
    pools: [both],
    services: [
      buildService('a', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0') }),
      buildService('b', { clusterFamilies: ['ipv6'], createdMs: 9, ...withIngressIps('2001:db8::') }),
    ],
    result: ['b: 2001:db8::', 'a: 192.0.2.0 2001:db8::1'],
  },
  {
    name: "prefers a Service that must move over another Service's second address",
    pools: [oneSix],
    services: [
      buildService('a', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0') }),
      buildService('b', { ...IPV6_ONLY, ...withIngressIps('::1'), createdMs: 9 }),
    ],
    result: ['b: 2001:db8::', 'a: 192.0.2.0'],
  },
  {
    name: "prefers a new Service over an existing Service's second address",
    pools: [oneSix],
    services: [
      buildService('a', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0') }),
      buildService('b', { ...IPV6_ONLY, createdMs: 9 }),
    ],
    result: ['b: 2001:db8::', 'a: 192.0.2.0'],
  },
  {
    name: "prefers a new Service over an older new Service's second address",
    pools: [oneSix],
    services: [buildService('a', PREFER_DUAL_STACK), buildService('b', { ...IPV6_ONLY, createdMs: 9 })],
    result: ['b: 2001:db8::', 'a: 192.0.2.0'],
  },
  {
    name: 'gives a leftover address to the oldest Service as its second address',
    pools: [both],
    services: [
      buildService('a', PREFER_DUAL_STACK),
      buildService('b', { ...PREFER_DUAL_STACK, createdMs: 8 }),
      buildService('c', { ...IPV6_ONLY, createdMs: 9 }),
    ],
    result: ['c: 2001:db8::', 'a: 192.0.2.0 2001:db8::1', 'b: 192.0.2.1'],
  },
  {
    name: 'keeps a second address when the other Service finds a first address in another pool',
    pools: [oneSix, buildPool('b', '2001:db8:1::/128')],
    services: [buildService('a', PREFER_DUAL_STACK), buildService('b', { ...IPV6_ONLY, createdMs: 9 })],
    result: ['b: 2001:db8:1::', 'a: 192.0.2.0 2001:db8::'],
  },
  {
    name: 'gives a PreferDualStack Service its first address in its primary family',
    pools: [buildPool('a', '192.0.2.0/32 2001:db8::/127')],
    services: [
      buildService('a', { ...PREFER_DUAL_STACK, ipFamilies: ['ipv6', 'ipv4'] }),
      buildService('b', { createdMs: 9 }),
    ],
    result: ['b: 192.0.2.0', 'a: 2001:db8::'],
  },
  {
    name: 'denies a request for an address that another Service keeps',
    pools: [tiny],
    services: [
      buildService('a', {
        ...withIngressIps('192.0.2.1'),
        ...withMetallbAnnotations({ loadBalancerIPs: '192.0.2.0' }),
      }),
      buildService('b', { ...withIngressIps('192.0.2.0'), createdMs: 9 }),
    ],
    result: ['b: 192.0.2.0', 'a: addressInUse'],
  },
  {
    name: "swaps the addresses of two Services that request each other's address",
    pools: [tiny],
    services: [
      buildService('a', {
        ...withIngressIps('192.0.2.0'),
        ...withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1' }),
      }),
      buildService('b', {
        ...withIngressIps('192.0.2.1'),
        ...withMetallbAnnotations({ loadBalancerIPs: '192.0.2.0' }),
      }),
    ],
    result: ['a: 192.0.2.1', 'b: 192.0.2.0'],
  },
  {
    name: 'keeps the address of a Service with an invalid request',
    pools: [tiny],
    services: [
      buildService('a', { ...withIngressIps('192.0.2.0'), ...withMetallbAnnotations({ loadBalancerIPs: 'x' }) }),
      buildService('b'),
    ],
    result: ['a: 192.0.2.0 invalidRequest', 'b: 192.0.2.1'],
  },
  {
    name: 'immediately reuses the address of a Service that is no longer a LoadBalancer',
    pools: [buildPool('a', '192.0.2.0/32')],
    services: [buildService('a'), buildService('z', { type: 'ClusterIP', ...withIngressIps('192.0.2.0') })],
    result: ['z:', 'a: 192.0.2.0'],
  },
  {
    name: 'clears all allocations when there are no pools',
    pools: [],
    services: [buildService('a', withIngressIps('192.0.2.0')), buildService('b')],
    result: ['a: noPools', 'b: noPools'],
  },
]
for (const { name, pools, services, result } of ORDER_CASES) {
  test(`when reconciling the addresses of all Services in one pass, convergeServiceBatch ${name}`, () => {
    for (const given of [services, services.toReversed()]) {
      const results = [...convergeServiceBatch(new AllocationTable(pools), given)]
      const lines = results.map(([{ name: key }, { allocation, error }]) =>
        [`${key}:`, ...(allocation?.ips ?? []), ...(error ? [error.code] : [])].join(' '),
      )
      assert.deepEqual(lines, result)
    }
  })
}

test('convergeServiceBatch moves a Service whose pool was removed before it allocates to a pending Service', () => {
  const table = new AllocationTable([buildPool('a', '192.0.2.0/32'), buildPool('b', '198.51.100.0/32')])
  const services = [buildService('one'), buildService('two'), buildService('three', REQUIRE_DUAL_STACK)]
  const after = [...convergeServiceBatch(table, services)].map(([before, result]) =>
    applyAllocationToService(before, result),
  )
  table.setPools([buildPool('a', '192.0.2.0/32'), buildPool('c', '203.0.113.0/32 2001:db8::/128')])
  const results = new Map([...convergeServiceBatch(table, after)].map(([{ name }, result]) => [name, result]))
  assert.deepEqual(results.get('one')?.allocation, { pool: 'a', ips: ['192.0.2.0'] })
  assert.deepEqual(results.get('two')?.allocation, { pool: 'c', ips: ['203.0.113.0'] })
  assert.equal(results.get('three')?.error?.code, 'poolExhausted')
  assert.deepEqual(results.get('three')?.waitsFor, ['c'])
})

test('convergeServiceBatch lets two Services swap their already allocated addresses in one pass', () => {
  const table = new AllocationTable([tiny])
  const after = [...convergeServiceBatch(table, [buildService('a'), buildService('b')])].map(([before, result]) =>
    applyAllocationToService(before, result),
  )
  const requestedIps: Record<string, string> = { a: '192.0.2.1', b: '192.0.2.0' }
  const swapped = after.map((item) => ({
    ...item,
    ...withMetallbAnnotations({ loadBalancerIPs: requestedIps[item.name] ?? '' }),
  }))
  const allocations = [...convergeServiceBatch(table, swapped)].map(([{ name }, { allocation }]) => [
    name,
    allocation?.ips[0],
  ])
  assert.deepEqual(allocations, [
    ['a', '192.0.2.1'],
    ['b', '192.0.2.0'],
  ])
})

test('convergeServiceBatch reports the pool in which a Service freed capacity by moving to another address', () => {
  const table = new AllocationTable([a, buildPool('b', '198.51.100.0/30')])
  const [[before, given] = assert.fail()] = convergeServiceBatch(table, [buildService('web')])
  const moved = { ...applyAllocationToService(before, given), ...withMetallbAnnotations({ 'address-pool': 'b' }) }
  const [[, result] = assert.fail()] = convergeServiceBatch(table, [moved])
  assert.deepEqual(result.freed, ['a'])
  assert.deepEqual(result.allocation, { pool: 'b', ips: ['198.51.100.0'] })
})

const BATCH_CASES: Readonly<{ name: string; makeService: (index: number) => Service }>[] = [
  {
    name: 'keep their addresses',
    makeService: (index) => buildService(`s${index}`, withIngressIps(`10.0.0.${index}`)),
  },
  { name: 'are new', makeService: (index) => buildService(`s${index}`) },
  { name: 'prefer dual-stack', makeService: (index) => buildService(`s${index}`, PREFER_DUAL_STACK) },
  { name: 'must move', makeService: (index) => buildService(`s${index}`, withIngressIps(`203.0.113.${index}`)) },
]
for (const { name, makeService } of BATCH_CASES) {
  test(`convergeServiceBatchIncrementally yields after every Service in a large batch of Services that ${name}`, () => {
    const table = new AllocationTable([buildPool('a', '10.0.0.0/24')])
    const services = Array.from({ length: 200 }, (_, index) => makeService(index))
    const steps = [...convergeServiceBatchIncrementally(table, services)]
    assert.equal(steps.filter((step) => step !== null).length, services.length)
    // The first two steps start the pass and sort the Services.
    const first = steps.slice(2).findIndex((step) => step !== null)
    assert.ok(first === 0 || first >= services.length, `the first result was yielded after ${first} steps`)
  })
}

const buildSharers = (key: string): Service[] => {
  const common = { ...withMetallbAnnotations({ 'allow-shared-ip': key }), ...withIngressIps('192.0.2.0') }
  return [
    buildService('dns-tcp', { ...common, createdMs: 5 }),
    buildService('dns-udp', { ...common, ...withPorts('UDP/80'), createdMs: 6 }),
  ]
}

test('convergeServiceBatch does not give a shared address to an older Service that changes pools when both sharers change their sharing key', () => {
  const web = withIngressIps('198.51.100.0')
  const table = new AllocationTable([a, buildPool('b', '198.51.100.0/32')])
  Array.from(convergeServiceBatch(table, [buildService('web', web), ...buildSharers('one')]))
  const moved = buildService('web', { ...web, ...withMetallbAnnotations({ 'address-pool': 'a' }) })
  const after = [...convergeServiceBatch(table, [moved, ...buildSharers('two')])]
  assert.deepEqual(
    after.map(([{ name }, { allocation }]) => `${name}: ${allocation?.ips.join() ?? 'none'}`),
    ['dns-tcp: 192.0.2.0', 'dns-udp: 192.0.2.0', 'web: 192.0.2.1'],
  )
})
