// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FairQueue, getTenantOfKey, interleaveByTenant, TenantQuota } from './tenant-fair-share.ts'

test('getTenantOfKey returns the part of a work queue key before its last slash as the tenant', () => {
  assert.deepEqual(['shop/web', 'Service/shop/web', 'Node//a', 'all'].map(getTenantOfKey), [
    'shop',
    'Service/shop',
    'Node/',
    '',
  ])
})

test('FairQueue serves a tenant after at most one item of each other tenant, however many they enqueue', () => {
  for (let attackers = 1; attackers <= 8; attackers++) {
    const queue = new FairQueue<string>()
    let added = 0
    const flood = (count: number) => {
      for (let at = 0; at < count; at++) queue.add(`attacker-${added % attackers}`, `item-${added++}`)
    }
    flood(100)
    for (let round = 0; round < 10; round++) {
      queue.add('victim', 'wanted')
      let waited = 0
      for (; queue.take() !== 'wanted'; flood(round)) assert.ok(++waited <= attackers)
    }
  }
})

test('FairQueue keeps the order within a tenant, drops duplicates and skips tenants that may not run', () => {
  const queue = new FairQueue<string>()
  for (const key of ['a/1', 'a/2', 'a/1', 'a/3', 'b/1']) queue.add(getTenantOfKey(key), key)
  assert.deepEqual([queue.delete('a', 'a/2'), queue.delete('a', 'a/2'), queue.count('a')], [true, false, 2])
  assert.equal(
    queue.take((tenant) => tenant !== 'a'),
    'b/1',
  )
  assert.deepEqual([queue.take(), queue.take(), queue.take(), queue.isEmpty], ['a/1', 'a/3', undefined, true])
})

test('interleaveByTenant orders items round-robin by tenant', () => {
  assert.deepEqual(interleaveByTenant(['a/1', 'a/2', 'a/3', 'b/1', 'b/2'], String), ['a/1', 'b/1', 'a/2', 'b/2', 'a/3'])
})

test('TenantQuota limits each tenant separately', () => {
  const quota = new TenantQuota(3)
  quota.charge('a', 2)
  assert.deepEqual([quota.allows('a'), quota.allows('a', 2), quota.allows('b', 3)], [true, false, true])
  quota.charge('a', -1)
  assert.equal(quota.allows('a', 2), true)
})
