// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildPool,
  buildService,
  IPV6_ONLY,
  PREFER_DUAL_STACK,
  withMetallbAnnotations,
  withPorts,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Pool } from '../model/pool/pool.ts'
import { type Allocation, AllocationTable } from './allocation-table.ts'
import { convergeService } from './converge-service.ts'

const both = buildPool('a', '192.0.2.0/30 2001:db8::/126')

/**
 * In each case, a dual-stack Service has the first address of each family. The last field is the pool of its allocation
 * after the change.
 */
const CHANGES: Readonly<{ name: string; pools: Pool[]; expectedPool: Allocation['pool'] | null }>[] = [
  { name: 'keeps an allocation when nothing changed', pools: [both], expectedPool: 'a' },
  {
    name: 'keeps an allocation when its pool is renamed',
    pools: [buildPool('b', '192.0.2.0/30 2001:db8::/126')],
    expectedPool: 'b',
  },
  {
    name: 'keeps an allocation when its pool grows',
    pools: [buildPool('a', '10.0.0.0/8 192.0.2.0/24 2001:db8::/64')],
    expectedPool: 'a',
  },
  {
    name: "keeps an allocation when the pool's ranges are reordered",
    pools: [buildPool('a', '2001:db8::/126 192.0.2.0/30')],
    expectedPool: 'a',
  },
  {
    name: 'keeps an allocation when a pool that sorts earlier is added',
    pools: [buildPool('0', '198.51.100.0/24'), both],
    expectedPool: 'a',
  },
  {
    name: 'keeps an allocation when autoAssign is turned off',
    pools: [{ ...both, autoAssign: false }],
    expectedPool: 'a',
  },
  {
    name: 'drops an allocation when its pool is deleted',
    pools: [buildPool('b', '198.51.100.0/24')],
    expectedPool: null,
  },
  { name: 'drops an allocation when no pool is left', pools: [], expectedPool: null },
  {
    name: 'drops an allocation when the pool loses an IP family',
    pools: [buildPool('a', '192.0.2.0/30')],
    expectedPool: null,
  },
  {
    name: 'drops an allocation when the pool shrinks past one of its addresses',
    pools: [buildPool('a', '192.0.2.1-192.0.2.3 2001:db8::/126')],
    expectedPool: null,
  },
  {
    name: 'drops an allocation whose addresses are now in two pools',
    pools: [buildPool('a', '192.0.2.0/30'), buildPool('b', '2001:db8::/126')],
    expectedPool: null,
  },
  {
    name: 'drops an allocation of .0 when avoidBuggyIPs is turned on',
    pools: [{ ...both, avoidBuggyIps: true }],
    expectedPool: null,
  },
]
for (const { name, pools, expectedPool } of CHANGES) {
  test(`when the address pools are updated, AllocationTable.setPools ${name}`, () => {
    const table = new AllocationTable([both])
    convergeService(table, buildService('web', PREFER_DUAL_STACK))
    table.setPools(pools)
    const ips = ['192.0.2.0', '2001:db8::']
    assert.deepEqual(table.getAllocation('default/web'), expectedPool === null ? null : { pool: expectedPool, ips })
    for (const { name: of, assignedIPv4, availableIPv4, assignedIPv6 } of table.getCounters()) {
      assert.equal(assignedIPv4, of === expectedPool ? 1n : 0n)
      assert.equal(assignedIPv6, of === expectedPool ? 1n : 0n)
      assert.ok(availableIPv4 >= 0n)
    }
  })
}

test('the pool counters are sorted by pool name, count a shared address once, and subtract from an unbounded IPv6 capacity', () => {
  const table = new AllocationTable([buildPool('b', '2001:db8::/64'), buildPool('a', '192.0.2.0/30')])
  const shared = withMetallbAnnotations({ 'allow-shared-ip': 'k' })
  convergeService(table, buildService('one', shared))
  convergeService(table, buildService('two', { ...shared, ...withPorts('TCP/81') }))
  convergeService(table, buildService('three', IPV6_ONLY))
  assert.deepEqual(table.getCounters(), [
    { name: 'a', assignedIPv4: 1n, availableIPv4: 3n, assignedIPv6: 0n, availableIPv6: 0n },
    { name: 'b', assignedIPv4: 0n, availableIPv4: 0n, assignedIPv6: 1n, availableIPv6: 9223372036854775806n },
  ])
  table.release('default/one')
  assert.equal(table.getCounters()[0]?.assignedIPv4, 1n)
  table.release('default/two')
  assert.equal(table.getCounters()[0]?.assignedIPv4, 0n)
})

test('AllocationTable.release frees nothing for a Service without an allocation', () => {
  assert.deepEqual(new AllocationTable([both]).release('default/web'), [])
  assert.equal(new AllocationTable([both]).getAllocation('default/web'), null)
})

test('AllocationTable.claim throws when an address cannot be shared with its current users or its pool is unknown', () => {
  const table = new AllocationTable([both])
  const given = convergeService(table, buildService('web')).allocation
  assert.ok(given)
  const sharing = { namespace: 'default', sharingKey: '', backendKey: '', key: '', ports: [] }
  const candidate = { pool: 'a', ips: [{ family: 'ipv4', bits: 0xc000_0200n }], sharing } as const
  assert.throws(() => table.claim('default/other', candidate), /the sharing check comes first/)
  assert.throws(() => table.claim('default/other', { ...candidate, pool: 'x' }), /pool x is configured/)
})
