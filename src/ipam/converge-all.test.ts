// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, dual, holds, ipv6, pool, ports, requireDual, service, written } from '../../test/ipam/objects.ts'
import type { Pool } from '../model/pool.ts'
import type { Service } from '../model/service.ts'
import { convergeAll, convergeInSteps } from './converge-all.ts'
import { Ledger } from './ledger.ts'

const a = pool('a', '192.0.2.0/30')
const tiny = pool('a', '192.0.2.0/31')
const both = pool('a', '192.0.2.0/31 2001:db8::/127')
const oneSix = pool('a', '192.0.2.0/31 2001:db8::/128')
const shared = asks({ 'allow-shared-ip': 'k' })

/** Cases of processing order. Each expected line is `name: addresses`. */
const ORDERS: [name: string, pools: Pool[], services: Service[], result: string[]][] = [
  [
    'allocates to new Services by age',
    [a],
    [service('a', { createdMs: 2 }), service('b', { createdMs: 1 })],
    ['b: 192.0.2.0', 'a: 192.0.2.1'],
  ],
  [
    'treats a Service without a creation time as the oldest',
    [a],
    [service('a', { createdMs: 2 }), service('b')],
    ['b: 192.0.2.0', 'a: 192.0.2.1'],
  ],
  [
    'orders Services of equal age by namespace/name',
    [a],
    [service('x/a'), service('b'), service('a')],
    ['a: 192.0.2.0', 'b: 192.0.2.1', 'a: 192.0.2.2'],
  ],
  [
    'processes Services with addresses before new ones',
    [tiny],
    [service('new', { createdMs: 1 }), service('old', { ...holds('192.0.2.0'), createdMs: 2 })],
    ['old: 192.0.2.0', 'new: 192.0.2.1'],
  ],
  [
    'does not give a moving Service an address that another Service may keep',
    [a],
    [service('mover', holds('203.0.113.1')), service('stayer', { ...holds('192.0.2.0'), createdMs: 9 })],
    ['stayer: 192.0.2.0', 'mover: 192.0.2.1'],
  ],
  [
    'processes a Service that must move before older new ones',
    [tiny],
    [
      service('new'),
      service('stayer', holds('192.0.2.0')),
      service('mover', { ...holds('203.0.113.1'), createdMs: 9 }),
    ],
    ['stayer: 192.0.2.0', 'mover: 192.0.2.1', 'new: poolExhausted'],
  ],
  [
    "keeps both allocations when a GlobalService requests a younger Service's address",
    [a],
    [
      service('old', { ...holds('192.0.2.1'), annotations: { 'fleet.metallb.io/address': '192.0.2.0' } }),
      service('young', { ...holds('192.0.2.0'), createdMs: 9 }),
      service('new', { createdMs: 10 }),
    ],
    ['young: 192.0.2.0', 'old: 192.0.2.1 addressInUse', 'new: 192.0.2.2'],
  ],
  [
    'leaves a duplicate address with the older Service',
    [a],
    [service('young', { ...holds('192.0.2.0'), createdMs: 9 }), service('old', holds('192.0.2.0'))],
    ['old: 192.0.2.0', 'young: 192.0.2.1'],
  ],
  [
    'revokes a duplicate address from the Service that changed last, even if it is older and has more addresses',
    [both],
    [
      service('young', { ...holds('192.0.2.0'), createdMs: 9, version: '99' }),
      service('old', { ...dual, ...holds('192.0.2.0', '2001:db8::'), version: '100' }),
    ],
    ['young: 192.0.2.0', 'old: 192.0.2.1 2001:db8::'],
  ],
  [
    'ignores resourceVersion when there is no conflict',
    [a],
    [service('young', { createdMs: 9, version: '1' }), service('old', { version: '2' })],
    ['old: 192.0.2.0', 'young: 192.0.2.1'],
  ],
  [
    'does not give the loser of a conflict an address that a third Service may keep',
    [a],
    [service('a', holds('192.0.2.0')), service('b', holds('192.0.2.0')), service('c', holds('192.0.2.1'))],
    ['a: 192.0.2.0', 'c: 192.0.2.1', 'b: 192.0.2.2'],
  ],
  [
    'keeps an address for two Services that may share it',
    [a],
    [
      service('a', { ...shared, ...holds('192.0.2.2') }),
      service('b', { ...shared, ...ports('TCP/81'), ...holds('192.0.2.2') }),
    ],
    ['a: 192.0.2.2', 'b: 192.0.2.2'],
  ],
  [
    'processes the Service with more addresses first',
    [both],
    [service('a', holds('192.0.2.0')), service('b', { ...dual, ...holds('192.0.2.0', '2001:db8::1'), createdMs: 9 })],
    ['b: 192.0.2.0 2001:db8::1', 'a: 192.0.2.1'],
  ],
  [
    'adds a second address only after all existing addresses are recorded',
    [both],
    [
      service('a', { ...dual, ...holds('192.0.2.0') }),
      service('b', { clusterFamilies: ['ipv6'], createdMs: 9, ...holds('2001:db8::') }),
    ],
    ['b: 2001:db8::', 'a: 192.0.2.0 2001:db8::1'],
  ],
  [
    "prefers a Service that must move over another Service's second address",
    [oneSix],
    [service('a', { ...dual, ...holds('192.0.2.0') }), service('b', { ...ipv6, ...holds('::1'), createdMs: 9 })],
    ['b: 2001:db8::', 'a: 192.0.2.0'],
  ],
  [
    "prefers a new Service over an existing Service's second address",
    [oneSix],
    [service('a', { ...dual, ...holds('192.0.2.0') }), service('b', { ...ipv6, createdMs: 9 })],
    ['b: 2001:db8::', 'a: 192.0.2.0'],
  ],
  [
    "prefers a new Service over an older new Service's second address",
    [oneSix],
    [service('a', dual), service('b', { ...ipv6, createdMs: 9 })],
    ['b: 2001:db8::', 'a: 192.0.2.0'],
  ],
  [
    'gives a leftover address to the oldest Service as its second address',
    [both],
    [service('a', dual), service('b', { ...dual, createdMs: 8 }), service('c', { ...ipv6, createdMs: 9 })],
    ['c: 2001:db8::', 'a: 192.0.2.0 2001:db8::1', 'b: 192.0.2.1'],
  ],
  [
    'keeps a second address when the other Service finds a first address in another pool',
    [oneSix, pool('b', '2001:db8:1::/128')],
    [service('a', dual), service('b', { ...ipv6, createdMs: 9 })],
    ['b: 2001:db8:1::', 'a: 192.0.2.0 2001:db8::'],
  ],
  [
    'gives a PreferDualStack Service its first address in its primary family',
    [pool('a', '192.0.2.0/32 2001:db8::/127')],
    [service('a', { ...dual, ipFamilies: ['ipv6', 'ipv4'] }), service('b', { createdMs: 9 })],
    ['b: 192.0.2.0', 'a: 2001:db8::'],
  ],
  [
    'denies a request for an address that another Service keeps',
    [tiny],
    [
      service('a', { ...holds('192.0.2.1'), ...asks({ loadBalancerIPs: '192.0.2.0' }) }),
      service('b', { ...holds('192.0.2.0'), createdMs: 9 }),
    ],
    ['b: 192.0.2.0', 'a: addressInUse'],
  ],
  [
    "swaps the addresses of two Services that request each other's address",
    [tiny],
    [
      service('a', { ...holds('192.0.2.0'), ...asks({ loadBalancerIPs: '192.0.2.1' }) }),
      service('b', { ...holds('192.0.2.1'), ...asks({ loadBalancerIPs: '192.0.2.0' }) }),
    ],
    ['a: 192.0.2.1', 'b: 192.0.2.0'],
  ],
  [
    'keeps the address of a Service with an invalid request',
    [tiny],
    [service('a', { ...holds('192.0.2.0'), ...asks({ loadBalancerIPs: 'x' }) }), service('b')],
    ['a: 192.0.2.0 invalidRequest', 'b: 192.0.2.1'],
  ],
  [
    'immediately reuses the address of a Service that is no longer a LoadBalancer',
    [pool('a', '192.0.2.0/32')],
    [service('a'), service('z', { type: 'ClusterIP', ...holds('192.0.2.0') })],
    ['z:', 'a: 192.0.2.0'],
  ],
  [
    'clears all allocations when there are no pools',
    [],
    [service('a', holds('192.0.2.0')), service('b')],
    ['a: noPools', 'b: noPools'],
  ],
]
for (const [name, pools, services, result] of ORDERS) {
  test(`convergeAll ${name}`, () => {
    for (const given of [services, services.toReversed()]) {
      const verdicts = [...convergeAll(new Ledger(pools), given)]
      const lines = verdicts.map(([{ name: key }, { lease, refusal }]) =>
        [`${key}:`, ...(lease?.ips ?? []), ...(refusal ? [refusal.code] : [])].join(' '),
      )
      assert.deepEqual(lines, result)
    }
  })
}

test('convergeAll moves a Service whose pool was removed before it allocates to a pending Service', () => {
  const ledger = new Ledger([pool('a', '192.0.2.0/32'), pool('b', '198.51.100.0/32')])
  const services = [service('one'), service('two'), service('three', requireDual)]
  const after = [...convergeAll(ledger, services)].map(([before, verdict]) => written(before, verdict))
  ledger.setPools([pool('a', '192.0.2.0/32'), pool('c', '203.0.113.0/32 2001:db8::/128')])
  const verdicts = new Map([...convergeAll(ledger, after)].map(([{ name }, verdict]) => [name, verdict]))
  assert.deepEqual(verdicts.get('one')?.lease, { pool: 'a', ips: ['192.0.2.0'] })
  assert.deepEqual(verdicts.get('two')?.lease, { pool: 'c', ips: ['203.0.113.0'] })
  assert.equal(verdicts.get('three')?.refusal?.code, 'poolExhausted')
  assert.deepEqual(verdicts.get('three')?.waitsFor, ['c'])
})

test('convergeAll swaps two already recorded allocations in one pass', () => {
  const ledger = new Ledger([tiny])
  const after = [...convergeAll(ledger, [service('a'), service('b')])].map(([before, verdict]) =>
    written(before, verdict),
  )
  const wishes: Record<string, string> = { a: '192.0.2.1', b: '192.0.2.0' }
  const swapped = after.map((one) => ({ ...one, ...asks({ loadBalancerIPs: wishes[one.name] ?? '' }) }))
  const leases = [...convergeAll(ledger, swapped)].map(([{ name }, { lease }]) => [name, lease?.ips[0]])
  assert.deepEqual(leases, [
    ['a', '192.0.2.1'],
    ['b', '192.0.2.0'],
  ])
})

test('convergeAll reports the pool in which a moved Service freed capacity', () => {
  const ledger = new Ledger([a, pool('b', '198.51.100.0/30')])
  const [[before, given] = assert.fail()] = convergeAll(ledger, [service('web')])
  const moved = { ...written(before, given), ...asks({ 'address-pool': 'b' }) }
  const [[, verdict] = assert.fail()] = convergeAll(ledger, [moved])
  assert.deepEqual(verdict.freed, ['a'])
  assert.deepEqual(verdict.lease, { pool: 'b', ips: ['198.51.100.0'] })
})

const CROWDS: [name: string, service: (index: number) => Service][] = [
  ['keep their addresses', (index) => service(`s${index}`, holds(`10.0.0.${index}`))],
  ['are new', (index) => service(`s${index}`)],
  ['prefer dual-stack', (index) => service(`s${index}`, dual)],
  ['must move', (index) => service(`s${index}`, holds(`203.0.113.${index}`))],
]
for (const [name, make] of CROWDS) {
  test(`convergeInSteps yields after every Service in a large batch of Services that ${name}`, () => {
    const ledger = new Ledger([pool('a', '10.0.0.0/24')])
    const services = Array.from({ length: 200 }, (_, index) => make(index))
    const steps = [...convergeInSteps(ledger, services)]
    assert.equal(steps.filter((step) => step !== null).length, services.length)
    const first = steps.findIndex((step) => step !== null)
    assert.ok(first === 0 || first >= services.length, `the first result was yielded after ${first} steps`)
  })
}

const sharers = (key: string): Service[] => {
  const common = { ...asks({ 'allow-shared-ip': key }), ...holds('192.0.2.0') }
  return [
    service('dns-tcp', { ...common, createdMs: 5 }),
    service('dns-udp', { ...common, ...ports('UDP/80'), createdMs: 6 }),
  ]
}

test('convergeAll keeps a shared address from an older moving Service when both sharers change their key together', () => {
  const web = holds('198.51.100.0')
  const ledger = new Ledger([a, pool('b', '198.51.100.0/32')])
  void [...convergeAll(ledger, [service('web', web), ...sharers('one')])]
  const moved = service('web', { ...web, ...asks({ 'address-pool': 'a' }) })
  const after = [...convergeAll(ledger, [moved, ...sharers('two')])]
  assert.deepEqual(
    after.map(([{ name }, { lease }]) => `${name}: ${lease?.ips.join() ?? 'none'}`),
    ['dns-tcp: 192.0.2.0', 'dns-udp: 192.0.2.0', 'web: 192.0.2.1'],
  )
})
