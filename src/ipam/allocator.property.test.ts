// SPDX-License-Identifier: Apache-2.0
/** Property tests of invariants that hold after any history of Service and pool changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { AllocatorFixture } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  historyArbitrary,
  listAssignableAddresses,
  mayShare,
  runHistory,
} from '../../test/framework/builders/ipam/allocator-histories.ts'
import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import { isBuggyIp } from './free-ranges.ts'

function assertSharing(cluster: AllocatorFixture): void {
  const users = new Map<string, Service[]>()
  for (const user of cluster.services.values()) {
    for (const { ip } of user.ingress) {
      for (const other of users.get(ip) ?? []) assert.ok(mayShare(user, other), `${ip}: ${user.key} and ${other.key}`)
      users.set(ip, [...(users.get(ip) ?? []), user])
    }
  }
}

test('property: Allocator assigns an address twice only to Services that may share it', async () => {
  await fc.assert(fc.property(historyArbitrary, (history) => void runHistory(history, assertSharing)))
})

function assertValidAllocations({ table, services }: AllocatorFixture): void {
  for (const { key, clusterFamilies, ingress, annotations, type } of services.values()) {
    const allocation = table.getAllocation(key)
    assert.deepEqual(
      ingress.map(({ ip }) => ip),
      allocation?.ips ?? [],
    )
    assert.equal(annotations['metallb.io/ip-allocated-from-pool'], allocation?.pool)
    if (!allocation) continue
    assert.equal(type, 'LoadBalancer')
    const from = table.pools.find(({ name }) => name === allocation.pool)
    assert.ok(from)
    for (const ip of allocation.ips.map((text) => parseIp(text))) {
      assert.ok(
        ip &&
          from.blocks.some(
            ({ range }) => range.family === ip.family && range.first <= ip.bits && ip.bits <= range.last,
          ),
      )
      assert.ok(!(from.avoidBuggyIps && isBuggyIp(ip)))
      assert.ok(clusterFamilies.includes(ip.family))
    }
  }
}

test("property: every allocated address is assignable, has a matching IP family and is in the Service's pool", async () => {
  await fc.assert(fc.property(historyArbitrary, (history) => void runHistory(history, assertValidAllocations)))
})

function assertCounters({ table, services }: AllocatorFixture): void {
  for (const counters of table.getCounters()) {
    const held = [...services.keys()]
      .map((key) => table.getAllocation(key))
      .filter((allocation) => allocation?.pool === counters.name)
    const distinct = [...new Set(held.flatMap((allocation) => allocation?.ips ?? []))]
    assert.equal(counters.assignedIPv6, BigInt(distinct.filter((ip) => ip.includes(':')).length))
    assert.equal(counters.assignedIPv4, BigInt(distinct.filter((ip) => !ip.includes(':')).length))
    const usable = listAssignableAddresses(table, counters.name)
    assert.equal(
      counters.assignedIPv4 + counters.availableIPv4,
      BigInt(usable.filter(({ family }) => family === 'ipv4').length),
    )
    assert.equal(
      counters.assignedIPv6 + counters.availableIPv6,
      BigInt(usable.filter(({ family }) => family === 'ipv6').length),
    )
  }
}

test('the address counters of each pool equal a recount of the allocations, for random inputs', async () => {
  await fc.assert(fc.property(historyArbitrary, (history) => void runHistory(history, assertCounters)))
})
