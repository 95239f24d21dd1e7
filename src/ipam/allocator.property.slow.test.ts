// SPDX-License-Identifier: Apache-2.0
/** The property tests of the allocator that need hundreds of histories each. */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { AllocatorFixture, convergeServiceBatch } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  historyArbitrary,
  listAssignableAddresses,
  mayShare,
  runHistory,
  serviceArbitrary,
} from '../../test/framework/builders/ipam/allocator-histories.ts'
import { runRetentionHistories } from '../../test/framework/builders/ipam/retention-histories.ts'
import type { Service } from '../model/service/service.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import { findAllocation } from './allocate.ts'
import { parseAllocationRequest } from './allocation-request.ts'
import { AllocationTable } from './allocation-table.ts'
import { getSharingParams } from './ip-sharing.ts'
import { validateExistingAddresses } from './validate-existing-addresses.ts'

const listAllocations = (cluster: AllocatorFixture) =>
  [...cluster.services.keys()].map((key) => [key, cluster.table.getAllocation(key)] as const)

test('the allocator finds the same first usable pool address as a linear scan does, for random inputs', async () => {
  const newcomer = serviceArbitrary.map((drawn) => ({ ...drawn, key: 'red/newcomer' }))
  await fc.assert(
    fc.property(historyArbitrary, newcomer, (history, requester) => {
      const { table } = runHistory(history, () => {})
      const sharing = getSharingParams(requester)
      for (const { name } of table.pools) {
        for (const family of ['ipv4', 'ipv6'] as const) {
          const scanned = listAssignableAddresses(table, name).find(
            (ip) =>
              ip.family === family && table.findConflict(requester.key, { pool: name, ips: [ip], sharing }) === null,
          )
          const found = table.findFirstUsable(name, family, sharing)
          assert.equal(found && formatIp(found), scanned ? formatIp(scanned) : null)
        }
      }
    }),
    { numRuns: 300 },
  )
})

test('a controller restart changes no address allocation, regardless of the order of the Services', async () => {
  await fc.assert(
    fc.property(historyArbitrary, fc.iterator(fc.nat(), { minLength: Infinity }), (history, randomNumbers) => {
      const before = runHistory(history, () => {})
      const order = new Map([...before.services.keys()].map((key) => [key, randomNumbers.next().value ?? 0]))
      const shuffled = [...before.services.values()].toSorted(
        (a, b) => (order.get(a.key) ?? 0) - (order.get(b.key) ?? 0),
      )
      const table = new AllocationTable(before.table.pools)
      const results = new Map([...convergeServiceBatch(table, shuffled)].map(([{ key }, result]) => [key, result]))
      assert.equal(results.size, before.services.size)
      for (const [key, allocation] of listAllocations(before)) {
        assert.deepEqual(results.get(key)?.allocation, allocation, key)
        // The error code is not compared: with two requested addresses, the users of either one may cause the error.
        assert.equal(results.get(key)?.error === null, before.results.get(key)?.error === null, key)
      }
      assert.deepEqual(table.getCounters(), before.table.getCounters())
    }),
    { numRuns: 500 },
  )
})

type Pass = Readonly<{
  before: ReadonlyMap<string, Service>
  changed: readonly Service[]
  cluster: AllocatorFixture
  last: ReadonlyMap<string, readonly string[]>
}>

/** Applies a history, and then changes several Services in one pass. */
function runPass(history: Parameters<typeof runHistory>[0], changed: readonly Service[]): Pass {
  const cluster = runHistory(history, () => {})
  const before = new Map(cluster.services)
  const last = new Map(before.keys().map((key) => [key, cluster.table.reservations.getRecord(key)?.addresses ?? []]))
  cluster.apply(...changed)
  return { before, changed, cluster, last }
}
const batchArbitrary = fc.uniqueArray(serviceArbitrary, { minLength: 2, maxLength: 6, selector: ({ key }) => key })
const getIngressIps = (holder: Service | undefined) => holder?.ingress.map(({ ip }) => ip) ?? []

test('a full resync of the allocator changes nothing, because every pending Service that could get an address was already retried', async () => {
  await fc.assert(
    fc.property(historyArbitrary, batchArbitrary, (history, changed) => {
      const { cluster } = runPass(history, changed)
      const before = listAllocations(cluster)
      cluster.configure(cluster.table.pools)
      assert.deepEqual(listAllocations(cluster), before)
    }),
    { numRuns: 500 },
  )
})

function assertKept({ before, cluster: { table, services } }: Pass): void {
  for (const [key, after] of services) {
    const held = getIngressIps(before.get(key))
    if (held.every((ip) => getIngressIps(after).includes(ip))) continue
    const alone = { ...after, ingress: held.map((ip) => ({ ip })) }
    const valid = validateExistingAddresses(new AllocationTable(table.pools), parseAllocationRequest(alone)).kept
    const lost = valid?.ips.map(formatIp).filter((ip) => !getIngressIps(after).includes(ip)) ?? []
    if (lost.length === 0) continue
    const stayed = [...services.values()].filter((other) => {
      const kept = getIngressIps(before.get(other.key)).filter((ip) => getIngressIps(other).includes(ip))
      return other !== after && !mayShare(alone, other) && kept.some((ip) => lost.includes(ip))
    })
    assert.notDeepEqual(stayed, [], `${key} lost ${lost.join()}`)
  }
}

test('in an allocation pass, a Service loses a valid address only to another Service that also had that address', async () => {
  await fc.assert(
    fc.property(historyArbitrary, batchArbitrary, (history, changed) => assertKept(runPass(history, changed))),
    { numRuns: 2000 },
  )
})

test('property: a Service that is unchanged while there is no leader keeps its addresses, whatever others request', async () => {
  await fc.assert(
    fc.property(historyArbitrary, batchArbitrary, (history, changed) => {
      const { table, services } = runHistory(history, () => {})
      const later = new Map(Array.from(services, ([key, before]) => [key, { ...before, version: '9' }]))
      for (const item of changed) {
        later.set(item.key, { ...item, version: '10', ingress: services.get(item.key)?.ingress ?? [] })
      }
      const next = new AllocatorFixture(table.pools, later.values())
      for (const { key, ingress } of services.values()) {
        if (changed.some((item) => item.key === key)) continue
        const now = getIngressIps(next.services.get(key))
        for (const { ip } of ingress) assert.ok(now.includes(ip), `${key} lost ${ip}`)
      }
    }),
    { numRuns: 500 },
  )
})

/**
 * Returns the optional second address that a PreferDualStack Service got in this pass. Its previous addresses are not
 * considered optional.
 */
function findOptionalSecondAddress(holder: Service, { before, last, cluster: { table } }: Pass): string | undefined {
  const { ips = [] } = table.getAllocation(holder.key) ?? {}
  const { requested } = parseAllocationRequest(holder)
  const isAutomatic = requested.ok && requested.ips.length === 0
  if (ips.length < 2 || holder.ipFamilyPolicy !== 'PreferDualStack' || !isAutomatic) return undefined
  const held = new Set([...getIngressIps(before.get(holder.key)), ...(last.get(holder.key) ?? [])])
  const primary = holder.ipFamilies[0] ?? 'ipv4'
  const first = ips.find((ip) => held.has(ip)) ?? ips.find((ip) => parseIp(ip)?.family === primary)
  return ips.find((ip) => ip !== first && !held.has(ip))
}

function assertFirstAddressesWin(pass: Pass): void {
  const { table, services, results } = pass.cluster
  const waiting = [...services.values()].filter(({ key }) => !table.getAllocation(key) && results.get(key)?.error)
  for (const holder of services.values()) {
    const { key } = holder
    const second = findOptionalSecondAddress(holder, pass)
    const allocation = table.getAllocation(key)
    if (second === undefined || !allocation) continue
    const candidate = {
      pool: allocation.pool,
      ips: allocation.ips.flatMap((ip) => parseIp(ip) ?? []),
      sharing: getSharingParams(holder),
    }
    table.claim(key, { ...candidate, ips: candidate.ips.filter((ip) => formatIp(ip) !== second) })
    for (const other of waiting) {
      assert.ok(
        !findAllocation(table, parseAllocationRequest(other)).ok,
        `${other.key} could have had ${second}, the second address of ${key}`,
      )
    }
    table.claim(key, candidate)
  }
}

test('no Service stays pending for its first address while another Service gets that address as its second in the same allocation pass', async () => {
  await fc.assert(
    fc.property(historyArbitrary, batchArbitrary, (history, changed) =>
      assertFirstAddressesWin(runPass(history, changed)),
    ),
    { numRuns: 500 },
  )
})

// test/e2e/disruption/address-histories.test.ts runs 10,000 histories.
test('property: retained and reserved addresses stay with their owners despite a greedy tenant and leader crashes', () => {
  const tally = runRetentionHistories(Number(process.env['FUZZ_RUNS'] ?? 500))
  for (const [what, count] of Object.entries(tally)) {
    assert.ok(count >= 50, `the histories covered ${what} only ${count} times`)
  }
})
