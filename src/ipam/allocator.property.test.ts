// SPDX-License-Identifier: Apache-2.0
/** Property tests of invariants that hold after any history of Service and pool changes. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { AllocatorFixture } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  buildLabelSelector,
  buildPool,
  buildService,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import { runRetentionHistories } from '../../test/framework/builders/ipam/retention-histories.ts'
import type { Pool } from '../model/pool/pool.ts'
import type { Service } from '../model/service/service.ts'
import { formatIp, parseIp } from '../net/ip.ts'
import { findAllocation } from './allocate.ts'
import { parseAllocationRequest } from './allocation-request.ts'
import { AllocationTable } from './allocation-table.ts'
import { convergeServiceBatch } from './converge-service-batch.ts'
import { isBuggyIp } from './free-ranges.ts'
import { getSharingParams } from './ip-sharing.ts'
import { validateExistingAddresses } from './validate-existing-addresses.ts'

const ADDRESSES = [
  '192.0.2.254-192.0.3.1',
  '192.0.2.250-192.0.2.251 2001:db8::/127',
  '198.51.100.0/31',
  '2001:db8:1::/127',
  '203.0.113.7/32 2001:db8:2::/128 203.0.113.4/31',
]
/** Returns an arbitrary that produces `usual` five times out of six. */
function mostly<T>(usual: T, ...others: T[]): fc.Arbitrary<T> {
  return fc.oneof({ weight: 5, arbitrary: fc.constant(usual) }, { weight: 1, arbitrary: fc.constantFrom(...others) })
}

const PINS = [
  withServiceAllocation({ namespaces: ['red'] }),
  withServiceAllocation({ priority: 2, selectors: [buildLabelSelector('tier', 'web')] }),
  withServiceAllocation({ priority: 1, namespaces: ['red', 'blue'], selectors: [buildLabelSelector('tier', 'web')] }),
  withServiceAllocation({}),
]
const poolArbitrary = fc.record({
  addresses: fc.constantFrom(...ADDRESSES),
  name: fc.constantFrom('p', 'q', 'r', 's', 't'),
  pin: mostly<Partial<Pool>>({}, ...PINS),
  autoAssign: mostly(true, false),
  avoidBuggyIps: fc.boolean(),
})
/** Random pool lists without duplicate names or addresses, as in every valid configuration. */
const poolsArbitrary = fc
  .uniqueArray(poolArbitrary, { minLength: 1, maxLength: 4, size: 'max', selector: ({ addresses }) => addresses })
  .map((list) => [...new Map(list.map((fields) => [fields.name, fields])).values()])
  .map((list) => list.map(({ name, addresses, pin, ...fields }) => buildPool(name, addresses, { ...fields, ...pin })))

const REQUESTS = [
  '192.0.2.255',
  '192.0.2.250',
  '198.51.100.1',
  '2001:db8::1',
  '192.0.2.250,2001:db8::',
  '203.0.113.7',
  'x',
]
const portsArbitrary = fc.subarray(['TCP/80', 'TCP/81', 'UDP/80'])
const families: fc.Arbitrary<Partial<Service>> = fc.constantFrom<Partial<Service>>(
  { clusterFamilies: ['ipv4'] },
  { clusterFamilies: ['ipv4'], ipFamilyPolicy: 'PreferDualStack' },
  { clusterFamilies: ['ipv6'] },
  { clusterFamilies: ['ipv4', 'ipv6'], ipFamilyPolicy: 'PreferDualStack' },
  { clusterFamilies: ['ipv6', 'ipv4'], ipFamilies: ['ipv6', 'ipv4'], ipFamilyPolicy: 'PreferDualStack' },
  { clusterFamilies: ['ipv4', 'ipv6'], ipFamilyPolicy: 'RequireDualStack' },
)
const serviceArbitrary = fc
  .record({
    key: fc.constantFrom(...['red', 'blue'].flatMap((namespace) => [1, 2, 3, 4, 5].map((i) => `${namespace}/s${i}`))),
    families,
    type: mostly('LoadBalancer', 'ClusterIP'),
    request: mostly('', ...REQUESTS),
    pool: mostly('', 'p', 'q', 'r'),
    sharing: fc.constantFrom('', 'k', 'k', 'm'),
    local: mostly(false, true),
    ports: portsArbitrary,
    tier: fc.constantFrom('web', 'db'),
    createdMs: fc.nat(3),
  })
  .map((drawn) =>
    buildService(drawn.key, {
      ...drawn.families,
      type: drawn.type,
      createdMs: drawn.createdMs,
      labels: { tier: drawn.tier },
      externalTrafficPolicy: drawn.local ? 'Local' : 'Cluster',
      podSelector: { tier: drawn.tier },
      ports: drawn.ports.map((text) => ({ protocol: text.slice(0, 3), port: Number(text.slice(4)) })),
      annotations: {
        'metallb.io/loadBalancerIPs': drawn.request,
        'metallb.io/address-pool': drawn.pool,
        'metallb.io/allow-shared-ip': drawn.sharing,
      },
    }),
  )

type Change = { type: 'apply'; service: Service } | { type: 'delete'; key: string } | { type: 'pools'; pools: Pool[] }
const changeArbitrary: fc.Arbitrary<Change> = fc.oneof(
  { weight: 8, arbitrary: serviceArbitrary.map((drawn) => ({ type: 'apply' as const, service: drawn })) },
  { weight: 2, arbitrary: serviceArbitrary.map(({ key }) => ({ type: 'delete' as const, key })) },
  { weight: 1, arbitrary: poolsArbitrary.map((pools) => ({ type: 'pools' as const, pools })) },
)
const historyArbitrary = fc.record({
  pools: poolsArbitrary,
  changes: fc.array(changeArbitrary, { minLength: 5, maxLength: 40, size: 'max' }),
})

/** Applies a history to a new cluster, and calls `check` after each change. */
function runHistory(
  { pools, changes }: { pools: Pool[]; changes: Change[] },
  check: (cluster: AllocatorFixture) => void,
): AllocatorFixture {
  const cluster = new AllocatorFixture(pools)
  for (const change of changes) {
    if (change.type === 'apply') cluster.apply(change.service)
    else if (change.type === 'delete') cluster.delete(change.key)
    else cluster.configure(change.pools)
    check(cluster)
  }
  return cluster
}

const listAllocations = (cluster: AllocatorFixture) =>
  [...cluster.services.keys()].map((key) => [key, cluster.table.getAllocation(key)] as const)

/** Independent reimplementation of the rules in ip-sharing.ts. */
const getSharingKey = ({ annotations }: Service) => annotations['metallb.io/allow-shared-ip']
const getBackendKey = (of: Service) => (of.externalTrafficPolicy === 'Local' ? `tier=${of.podSelector['tier']}` : '')

function mayShare(one: Service, other: Service): boolean {
  const usedPorts = new Set(one.ports.map(({ protocol, port }) => protocol + port))
  return (
    getSharingKey(one) !== '' &&
    getSharingKey(one) === getSharingKey(other) &&
    getBackendKey(one) === getBackendKey(other) &&
    !other.ports.some(({ protocol, port }) => usedPorts.has(protocol + port))
  )
}

function assertSharing(cluster: AllocatorFixture): void {
  const users = new Map<string, Service[]>()
  for (const user of cluster.services.values()) {
    for (const { ip } of user.ingress) {
      for (const other of users.get(ip) ?? []) assert.ok(mayShare(user, other), `${ip}: ${user.key} and ${other.key}`)
      users.set(ip, [...(users.get(ip) ?? []), user])
    }
  }
}

test('property: Allocator assigns an address twice only to Services that may share it', () => {
  fc.assert(fc.property(historyArbitrary, (history) => void runHistory(history, assertSharing)))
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

test("property: every allocated address is assignable, has a matching IP family and is in the Service's pool", () => {
  fc.assert(fc.property(historyArbitrary, (history) => void runHistory(history, assertValidAllocations)))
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

test('the address counters of each pool equal a recount of the allocations, for random inputs', () => {
  fc.assert(fc.property(historyArbitrary, (history) => void runHistory(history, assertCounters)))
})

test('the allocator finds the same first usable pool address as a linear scan does, for random inputs', () => {
  const newcomer = serviceArbitrary.map((drawn) => ({ ...drawn, key: 'red/newcomer' }))
  fc.assert(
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

test('a controller restart changes no address allocation, regardless of the order of the Services', () => {
  fc.assert(
    fc.property(historyArbitrary, fc.infiniteStream(fc.nat()), (history, randomNumbers) => {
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

test('a full resync of the allocator changes nothing, because every pending Service that could get an address was already retried', () => {
  fc.assert(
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

test('in an allocation pass, a Service loses a valid address only to another Service that also had that address', () => {
  fc.assert(
    fc.property(historyArbitrary, batchArbitrary, (history, changed) => assertKept(runPass(history, changed))),
    { numRuns: 2000 },
  )
})

test('property: a Service that is unchanged while there is no leader keeps its addresses, whatever others request', () => {
  fc.assert(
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

test('no Service stays pending for its first address while another Service gets that address as its second in the same allocation pass', () => {
  fc.assert(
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

/** Returns every address that the pool may assign, in the order of its spec. */
function listAssignableAddresses(table: AllocationTable, name: string) {
  const { blocks = [], avoidBuggyIps } = table.pools.find((item) => item.name === name) ?? {}
  const ips = blocks.flatMap(({ range: { family, first, last } }) =>
    Array.from({ length: Number(last - first) + 1 }, (_, i) => ({ family, bits: first + BigInt(i) })),
  )
  return ips.filter((ip) => !(avoidBuggyIps && isBuggyIp(ip)))
}
