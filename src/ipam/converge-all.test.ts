// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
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
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { AllocationTable } from './allocation-table.ts'
import { convergeAll, convergeInSteps } from './converge-all.ts'

const a = buildPool('a', '192.0.2.0/30')
const tiny = buildPool('a', '192.0.2.0/31')
const both = buildPool('a', '192.0.2.0/31 2001:db8::/127')
const oneSix = buildPool('a', '192.0.2.0/31 2001:db8::/128')
const shared = withMetallbAnnotations({ 'allow-shared-ip': 'k' })

/** Cases of processing order. Each expected line is `name: addresses`. */
const ORDER_CASES: [name: string, pools: Pool[], services: Service[], result: string[]][] = [
  [
    'allocates to new Services by age',
    [a],
    [buildService('a', { createdMs: 2 }), buildService('b', { createdMs: 1 })],
    ['b: 192.0.2.0', 'a: 192.0.2.1'],
  ],
  [
    'treats a Service without a creation time as the oldest',
    [a],
    [buildService('a', { createdMs: 2 }), buildService('b')],
    ['b: 192.0.2.0', 'a: 192.0.2.1'],
  ],
  [
    'orders Services of equal age by namespace/name',
    [a],
    [buildService('x/a'), buildService('b'), buildService('a')],
    ['a: 192.0.2.0', 'b: 192.0.2.1', 'a: 192.0.2.2'],
  ],
  [
    'processes Services with addresses before new ones',
    [tiny],
    [buildService('new', { createdMs: 1 }), buildService('old', { ...withIngressIps('192.0.2.0'), createdMs: 2 })],
    ['old: 192.0.2.0', 'new: 192.0.2.1'],
  ],
  [
    'does not give a moving Service an address that another Service may keep',
    [a],
    [
      buildService('mover', withIngressIps('203.0.113.1')),
      buildService('stayer', { ...withIngressIps('192.0.2.0'), createdMs: 9 }),
    ],
    ['stayer: 192.0.2.0', 'mover: 192.0.2.1'],
  ],
  [
    'processes a Service that must move before older new ones',
    [tiny],
    [
      buildService('new'),
      buildService('stayer', withIngressIps('192.0.2.0')),
      buildService('mover', { ...withIngressIps('203.0.113.1'), createdMs: 9 }),
    ],
    ['stayer: 192.0.2.0', 'mover: 192.0.2.1', 'new: poolExhausted'],
  ],
  [
    "keeps both allocations when a GlobalService requests a younger Service's address",
    [a],
    [
      buildService('old', { ...withIngressIps('192.0.2.1'), annotations: { 'fleet.metallb.io/address': '192.0.2.0' } }),
      buildService('young', { ...withIngressIps('192.0.2.0'), createdMs: 9 }),
      buildService('new', { createdMs: 10 }),
    ],
    ['young: 192.0.2.0', 'old: 192.0.2.1 addressInUse', 'new: 192.0.2.2'],
  ],
  [
    'leaves a duplicate address with the older Service',
    [a],
    [
      buildService('young', { ...withIngressIps('192.0.2.0'), createdMs: 9 }),
      buildService('old', withIngressIps('192.0.2.0')),
    ],
    ['old: 192.0.2.0', 'young: 192.0.2.1'],
  ],
  [
    'revokes a duplicate address from the Service that changed last, even if it is older and has more addresses',
    [both],
    [
      buildService('young', { ...withIngressIps('192.0.2.0'), createdMs: 9, version: '99' }),
      buildService('old', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0', '2001:db8::'), version: '100' }),
    ],
    ['young: 192.0.2.0', 'old: 192.0.2.1 2001:db8::'],
  ],
  [
    'ignores resourceVersion when there is no conflict',
    [a],
    [buildService('young', { createdMs: 9, version: '1' }), buildService('old', { version: '2' })],
    ['old: 192.0.2.0', 'young: 192.0.2.1'],
  ],
  [
    'does not give the loser of a conflict an address that a third Service may keep',
    [a],
    [
      buildService('a', withIngressIps('192.0.2.0')),
      buildService('b', withIngressIps('192.0.2.0')),
      buildService('c', withIngressIps('192.0.2.1')),
    ],
    ['a: 192.0.2.0', 'c: 192.0.2.1', 'b: 192.0.2.2'],
  ],
  [
    'keeps an address for two Services that may share it',
    [a],
    [
      buildService('a', { ...shared, ...withIngressIps('192.0.2.2') }),
      buildService('b', { ...shared, ...withPorts('TCP/81'), ...withIngressIps('192.0.2.2') }),
    ],
    ['a: 192.0.2.2', 'b: 192.0.2.2'],
  ],
  [
    'processes the Service with more addresses first',
    [both],
    [
      buildService('a', withIngressIps('192.0.2.0')),
      buildService('b', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0', '2001:db8::1'), createdMs: 9 }),
    ],
    ['b: 192.0.2.0 2001:db8::1', 'a: 192.0.2.1'],
  ],
  [
    'adds a second address only after all existing addresses are recorded',
    [both],
    [
      buildService('a', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0') }),
      buildService('b', { clusterFamilies: ['ipv6'], createdMs: 9, ...withIngressIps('2001:db8::') }),
    ],
    ['b: 2001:db8::', 'a: 192.0.2.0 2001:db8::1'],
  ],
  [
    "prefers a Service that must move over another Service's second address",
    [oneSix],
    [
      buildService('a', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0') }),
      buildService('b', { ...IPV6_ONLY, ...withIngressIps('::1'), createdMs: 9 }),
    ],
    ['b: 2001:db8::', 'a: 192.0.2.0'],
  ],
  [
    "prefers a new Service over an existing Service's second address",
    [oneSix],
    [
      buildService('a', { ...PREFER_DUAL_STACK, ...withIngressIps('192.0.2.0') }),
      buildService('b', { ...IPV6_ONLY, createdMs: 9 }),
    ],
    ['b: 2001:db8::', 'a: 192.0.2.0'],
  ],
  [
    "prefers a new Service over an older new Service's second address",
    [oneSix],
    [buildService('a', PREFER_DUAL_STACK), buildService('b', { ...IPV6_ONLY, createdMs: 9 })],
    ['b: 2001:db8::', 'a: 192.0.2.0'],
  ],
  [
    'gives a leftover address to the oldest Service as its second address',
    [both],
    [
      buildService('a', PREFER_DUAL_STACK),
      buildService('b', { ...PREFER_DUAL_STACK, createdMs: 8 }),
      buildService('c', { ...IPV6_ONLY, createdMs: 9 }),
    ],
    ['c: 2001:db8::', 'a: 192.0.2.0 2001:db8::1', 'b: 192.0.2.1'],
  ],
  [
    'keeps a second address when the other Service finds a first address in another pool',
    [oneSix, buildPool('b', '2001:db8:1::/128')],
    [buildService('a', PREFER_DUAL_STACK), buildService('b', { ...IPV6_ONLY, createdMs: 9 })],
    ['b: 2001:db8:1::', 'a: 192.0.2.0 2001:db8::'],
  ],
  [
    'gives a PreferDualStack Service its first address in its primary family',
    [buildPool('a', '192.0.2.0/32 2001:db8::/127')],
    [buildService('a', { ...PREFER_DUAL_STACK, ipFamilies: ['ipv6', 'ipv4'] }), buildService('b', { createdMs: 9 })],
    ['b: 192.0.2.0', 'a: 2001:db8::'],
  ],
  [
    'denies a request for an address that another Service keeps',
    [tiny],
    [
      buildService('a', {
        ...withIngressIps('192.0.2.1'),
        ...withMetallbAnnotations({ loadBalancerIPs: '192.0.2.0' }),
      }),
      buildService('b', { ...withIngressIps('192.0.2.0'), createdMs: 9 }),
    ],
    ['b: 192.0.2.0', 'a: addressInUse'],
  ],
  [
    "swaps the addresses of two Services that request each other's address",
    [tiny],
    [
      buildService('a', {
        ...withIngressIps('192.0.2.0'),
        ...withMetallbAnnotations({ loadBalancerIPs: '192.0.2.1' }),
      }),
      buildService('b', {
        ...withIngressIps('192.0.2.1'),
        ...withMetallbAnnotations({ loadBalancerIPs: '192.0.2.0' }),
      }),
    ],
    ['a: 192.0.2.1', 'b: 192.0.2.0'],
  ],
  [
    'keeps the address of a Service with an invalid request',
    [tiny],
    [
      buildService('a', { ...withIngressIps('192.0.2.0'), ...withMetallbAnnotations({ loadBalancerIPs: 'x' }) }),
      buildService('b'),
    ],
    ['a: 192.0.2.0 invalidRequest', 'b: 192.0.2.1'],
  ],
  [
    'immediately reuses the address of a Service that is no longer a LoadBalancer',
    [buildPool('a', '192.0.2.0/32')],
    [buildService('a'), buildService('z', { type: 'ClusterIP', ...withIngressIps('192.0.2.0') })],
    ['z:', 'a: 192.0.2.0'],
  ],
  [
    'clears all allocations when there are no pools',
    [],
    [buildService('a', withIngressIps('192.0.2.0')), buildService('b')],
    ['a: noPools', 'b: noPools'],
  ],
]
for (const [name, pools, services, result] of ORDER_CASES) {
  test(`convergeAll ${name}`, () => {
    for (const given of [services, services.toReversed()]) {
      const results = [...convergeAll(new AllocationTable(pools), given)]
      const lines = results.map(([{ name: key }, { allocation, error }]) =>
        [`${key}:`, ...(allocation?.ips ?? []), ...(error ? [error.code] : [])].join(' '),
      )
      assert.deepEqual(lines, result)
    }
  })
}

test('convergeAll moves a Service whose pool was removed before it allocates to a pending Service', () => {
  const table = new AllocationTable([buildPool('a', '192.0.2.0/32'), buildPool('b', '198.51.100.0/32')])
  const services = [buildService('one'), buildService('two'), buildService('three', REQUIRE_DUAL_STACK)]
  const after = [...convergeAll(table, services)].map(([before, result]) => applyAllocationToService(before, result))
  table.setPools([buildPool('a', '192.0.2.0/32'), buildPool('c', '203.0.113.0/32 2001:db8::/128')])
  const results = new Map([...convergeAll(table, after)].map(([{ name }, result]) => [name, result]))
  assert.deepEqual(results.get('one')?.allocation, { pool: 'a', ips: ['192.0.2.0'] })
  assert.deepEqual(results.get('two')?.allocation, { pool: 'c', ips: ['203.0.113.0'] })
  assert.equal(results.get('three')?.error?.code, 'poolExhausted')
  assert.deepEqual(results.get('three')?.waitsFor, ['c'])
})

test('convergeAll swaps two already recorded allocations in one pass', () => {
  const table = new AllocationTable([tiny])
  const after = [...convergeAll(table, [buildService('a'), buildService('b')])].map(([before, result]) =>
    applyAllocationToService(before, result),
  )
  const requestedIps: Record<string, string> = { a: '192.0.2.1', b: '192.0.2.0' }
  const swapped = after.map((item) => ({
    ...item,
    ...withMetallbAnnotations({ loadBalancerIPs: requestedIps[item.name] ?? '' }),
  }))
  const allocations = [...convergeAll(table, swapped)].map(([{ name }, { allocation }]) => [name, allocation?.ips[0]])
  assert.deepEqual(allocations, [
    ['a', '192.0.2.1'],
    ['b', '192.0.2.0'],
  ])
})

test('convergeAll reports the pool in which a moved Service freed capacity', () => {
  const table = new AllocationTable([a, buildPool('b', '198.51.100.0/30')])
  const [[before, given] = assert.fail()] = convergeAll(table, [buildService('web')])
  const moved = { ...applyAllocationToService(before, given), ...withMetallbAnnotations({ 'address-pool': 'b' }) }
  const [[, result] = assert.fail()] = convergeAll(table, [moved])
  assert.deepEqual(result.freed, ['a'])
  assert.deepEqual(result.allocation, { pool: 'b', ips: ['198.51.100.0'] })
})

const BATCH_CASES: [name: string, service: (index: number) => Service][] = [
  ['keep their addresses', (index) => buildService(`s${index}`, withIngressIps(`10.0.0.${index}`))],
  ['are new', (index) => buildService(`s${index}`)],
  ['prefer dual-stack', (index) => buildService(`s${index}`, PREFER_DUAL_STACK)],
  ['must move', (index) => buildService(`s${index}`, withIngressIps(`203.0.113.${index}`))],
]
for (const [name, make] of BATCH_CASES) {
  test(`convergeInSteps yields after every Service in a large batch of Services that ${name}`, () => {
    const table = new AllocationTable([buildPool('a', '10.0.0.0/24')])
    const services = Array.from({ length: 200 }, (_, index) => make(index))
    const steps = [...convergeInSteps(table, services)]
    assert.equal(steps.filter((step) => step !== null).length, services.length)
    const first = steps.findIndex((step) => step !== null)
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

test('convergeAll keeps a shared address from an older moving Service when both sharers change their key together', () => {
  const web = withIngressIps('198.51.100.0')
  const table = new AllocationTable([a, buildPool('b', '198.51.100.0/32')])
  void [...convergeAll(table, [buildService('web', web), ...buildSharers('one')])]
  const moved = buildService('web', { ...web, ...withMetallbAnnotations({ 'address-pool': 'a' }) })
  const after = [...convergeAll(table, [moved, ...buildSharers('two')])]
  assert.deepEqual(
    after.map(([{ name }, { allocation }]) => `${name}: ${allocation?.ips.join() ?? 'none'}`),
    ['dns-tcp: 192.0.2.0', 'dns-udp: 192.0.2.0', 'web: 192.0.2.1'],
  )
})
