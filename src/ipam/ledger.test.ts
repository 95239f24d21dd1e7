// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asks, dual, ipv6, pool, ports, service } from '../../test/ipam/objects.ts'
import type { Pool } from '../model/pool.ts'
import { converge } from './converge.ts'
import { type Lease, Ledger } from './ledger.ts'

const both = pool('a', '192.0.2.0/30 2001:db8::/126')

/**
 * In each case, a dual-stack Service has the first address of each family. The last field is the pool of its allocation
 * after the change.
 */
const CHANGES: [name: string, pools: Pool[], lease: Lease['pool'] | null][] = [
  ['keeps an allocation when nothing changed', [both], 'a'],
  ['keeps an allocation when its pool is renamed', [pool('b', '192.0.2.0/30 2001:db8::/126')], 'b'],
  ['keeps an allocation when its pool grows', [pool('a', '10.0.0.0/8 192.0.2.0/24 2001:db8::/64')], 'a'],
  ["keeps an allocation when the pool's ranges are reordered", [pool('a', '2001:db8::/126 192.0.2.0/30')], 'a'],
  ['keeps an allocation when a pool that sorts earlier is added', [pool('0', '198.51.100.0/24'), both], 'a'],
  ['keeps an allocation when autoAssign is turned off', [{ ...both, autoAssign: false }], 'a'],
  ['drops an allocation when its pool is deleted', [pool('b', '198.51.100.0/24')], null],
  ['drops an allocation when no pool is left', [], null],
  ['drops an allocation when the pool loses an IP family', [pool('a', '192.0.2.0/30')], null],
  [
    'drops an allocation when the pool shrinks past one of its addresses',
    [pool('a', '192.0.2.1-192.0.2.3 2001:db8::/126')],
    null,
  ],
  [
    'drops an allocation whose addresses are now in two pools',
    [pool('a', '192.0.2.0/30'), pool('b', '2001:db8::/126')],
    null,
  ],
  ['drops an allocation of .0 when avoidBuggyIPs is turned on', [{ ...both, avoidBuggyIps: true }], null],
]
for (const [name, pools, home] of CHANGES) {
  test(`AllocationTable.setPools ${name}`, () => {
    const ledger = new Ledger([both])
    converge(ledger, service('web', dual))
    ledger.setPools(pools)
    const ips = ['192.0.2.0', '2001:db8::']
    assert.deepEqual(ledger.leaseOf('default/web'), home === null ? null : { pool: home, ips })
    for (const { name: of, assignedIPv4, availableIPv4, assignedIPv6 } of ledger.counters()) {
      assert.equal(assignedIPv4, of === home ? 1n : 0n)
      assert.equal(assignedIPv6, of === home ? 1n : 0n)
      assert.ok(availableIPv4 >= 0n)
    }
  })
}

test('AllocationTable.getCounters sorts by name, counts a shared address once and subtracts from an unbounded IPv6 capacity', () => {
  const ledger = new Ledger([pool('b', '2001:db8::/64'), pool('a', '192.0.2.0/30')])
  const shared = asks({ 'allow-shared-ip': 'k' })
  converge(ledger, service('one', shared))
  converge(ledger, service('two', { ...shared, ...ports('TCP/81') }))
  converge(ledger, service('three', ipv6))
  assert.deepEqual(ledger.counters(), [
    { name: 'a', assignedIPv4: 1n, availableIPv4: 3n, assignedIPv6: 0n, availableIPv6: 0n },
    { name: 'b', assignedIPv4: 0n, availableIPv4: 0n, assignedIPv6: 1n, availableIPv6: 9223372036854775806n },
  ])
  ledger.release('default/one')
  assert.equal(ledger.counters()[0]?.assignedIPv4, 1n)
  ledger.release('default/two')
  assert.equal(ledger.counters()[0]?.assignedIPv4, 0n)
})

test('AllocationTable.release frees nothing for a Service without an allocation', () => {
  assert.deepEqual(new Ledger([both]).release('default/web'), [])
  assert.equal(new Ledger([both]).leaseOf('default/web'), null)
})

test('AllocationTable.claim throws on a sharing conflict or an unknown pool', () => {
  const ledger = new Ledger([both])
  const given = converge(ledger, service('web')).lease
  assert.ok(given)
  const terms = { namespace: 'default', sharingKey: '', backendKey: '', key: '', ports: [] }
  const bid = { pool: 'a', ips: [{ family: 'ipv4', bits: 0xc000_0200n }], terms } as const
  assert.throws(() => ledger.claim('default/other', bid), /the sharing check comes first/)
  assert.throws(() => ledger.claim('default/other', { ...bid, pool: 'x' }), /pool x is configured/)
})
