// SPDX-License-Identifier: Apache-2.0
/**
 * Replies to probes and the interface addresses that speakers report are only hints. These tests compare an allocator
 * that received such hints with one that has the same history and received none.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { AllocatorFixture } from '../../test/framework/builders/ipam/allocator-fixture.ts'
import {
  buildPool,
  buildService,
  IPV6_ONLY,
  PREFER_DUAL_STACK,
  REQUIRE_DUAL_STACK,
  withIngressIps,
  withMetallbAnnotations,
  withPorts,
  withServiceAllocation,
} from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import { buildExcludedAddresses, type ExcludedAddresses } from './infrastructure-addresses.ts'

const HOUR_MS = 3_600_000
const INTERNAL = ['192.0.2.1', '192.0.2.2', '192.0.2.3', '2001:db8::1', '2001:db8::2']
const OTHERS = ['198.51.100.1', '203.0.113.1', '203.0.113.2', '2001:db8:1::1']
const NAMES = ['a', 'b', 'c', 'd', 'other/e']
const PEERS = { nodes: new Map(), peers: [{ name: 'tor', address: parseIp('192.0.2.3') ?? null, port: 179 }] }

const createPools = (retainMs: number) => [
  buildPool('internal', '192.0.2.1-192.0.2.3 2001:db8::1-2001:db8::2', {
    retainMs,
    ...withServiceAllocation({ priority: 1, namespaces: ['default'] }),
  }),
  buildPool('second', '198.51.100.1/32', {
    retainMs,
    ...withServiceAllocation({ priority: 2, namespaces: ['default'] }),
  }),
  buildPool('public', '203.0.113.1-203.0.113.2 2001:db8:1::1/128'),
]

const services = fc
  .record({
    name: fc.constantFrom(...NAMES),
    families: fc.constantFrom({}, {}, IPV6_ONLY, PREFER_DUAL_STACK, REQUIRE_DUAL_STACK),
    annotations: fc.constantFrom(
      {},
      {},
      withMetallbAnnotations({ 'allow-shared-ip': 'k' }),
      withMetallbAnnotations({ 'address-pool': 'internal' }),
    ),
    port: fc.constantFrom('TCP/80', 'UDP/53'),
  })
  .map(({ name, families, annotations, port }) =>
    buildService(name, { ...families, ...annotations, ...withPorts(port) }),
  )

/**
 * Random histories. Each step applies a Service, changes its type so that it loses its address, or deletes it (a string
 * key).
 */
const histories = fc.array(
  fc.oneof(
    { arbitrary: services, weight: 4 },
    fc.constantFrom(...NAMES).map((name) => buildService(name, { type: 'ClusterIP' })),
    fc.constantFrom(...NAMES).map((name) => buildService(name).key),
  ),
  { maxLength: 10 },
)

const addressSubsets = fc.subarray([...INTERNAL, ...OTHERS], { maxLength: 4 })
const hints = fc.record({ answers: addressSubsets, interfaces: addressSubsets })

function runHistory(
  retainMs: number,
  history: readonly (Service | string)[],
  excluded: ExcludedAddresses,
): AllocatorFixture {
  const cluster = new AllocatorFixture(createPools(retainMs))
  cluster.setExcludedAddresses(excluded)
  for (const step of history) {
    if (typeof step === 'string') cluster.delete(step)
    else cluster.apply(step)
  }
  // A Service that is still pending would compete with the one under test.
  for (const [key, { waitsFor }] of cluster.results) if (waitsFor.length > 0) cluster.delete(key)
  return cluster
}

function listRetained({ table }: AllocatorFixture, key: string): readonly string[] {
  const record = table.reservations.getRecord(key)
  return record?.state === 'Retained' ? record.addresses : []
}

test("Allocator never changes a Service's pool or reassigns a retained address because an address appears to be in use", async () => {
  const coverage = { reordered: 0, returned: 0 }
  const cases = fc.tuple(
    fc.constantFrom(0, HOUR_MS),
    fc.constantFrom(null, PEERS),
    histories,
    hints,
    services,
    fc.boolean(),
  )
  const property = fc.property(
    cases,
    ([retainMs, hosts, start, { answers: replies, interfaces }, next, isRecreated]) => {
      const history = isRecreated ? [...start, next, next.key] : start
      const [plain, hinted] = [0, 1].map(() => runHistory(retainMs, history, buildExcludedAddresses(hosts)))
      assert(plain && hinted)
      const retained = listRetained(hinted, next.key)
      hinted.setExcludedAddresses(
        buildExcludedAddresses(hosts, [], {
          replies: replies.map((address, at) => ({ address, mac: `02:00:00:00:00:0${at}` })),
          interfaces: [['node', interfaces.map((address) => ({ address, interface: 'lo' }))]],
        }),
      )
      for (const cluster of [plain, hinted]) cluster.apply(next)
      const [expected, actual] = [plain.table.getAllocation(next.key), hinted.table.getAllocation(next.key)]

      assert.equal(actual?.pool, expected?.pool)
      if (expected && actual && expected.ips.join() !== actual.ips.join()) coverage.reordered++
      for (const { key } of NAMES.map((name) => buildService(name))) {
        const spared: readonly string[] = listRetained(plain, key).filter((address) => !expected?.ips.includes(address))
        const lost: readonly string[] = spared.filter((address) => !listRetained(hinted, key).includes(address))
        if (key !== next.key) assert.deepEqual(lost, [], `${key} must keep its retained addresses`)
      }
      for (const address of retained.filter((item) => expected?.ips.includes(item))) {
        assert.ok(
          (actual?.ips ?? listRetained(hinted, next.key)).includes(address),
          `${address} must stay with ${next.key}`,
        )
        coverage.returned++
      }
    },
  )
  await fc.assert(property, { numRuns: 400, seed: 1 })
  assert.ok(
    Object.values(coverage).every((count) => count > 10),
    JSON.stringify(coverage),
  )
})

test('Allocator treats a reported gateway like the address of a BGPPeer: it is used, and the search goes on', async () => {
  const property = fc.property(histories, addressSubsets, services, (history, gateways, next) => {
    const peers = gateways.map((text) => ({ name: text, address: parseIp(text) ?? null, port: 179 }))
    const [reported, configured] = [
      buildExcludedAddresses(null, [{ prefix: '10.0.0.0/8', gateways }]),
      buildExcludedAddresses({ nodes: new Map(), peers }),
    ].map((excluded) => runHistory(HOUR_MS, [...history, next], excluded).table.getAllocation(next.key))
    assert.deepEqual(reported, configured)
    assert.ok(!reported?.ips.some((address) => gateways.includes(address)))
  })
  await fc.assert(property, { numRuns: 200, seed: 1 })
})

test('Allocator keeps a Service in its previous pool, ahead of an older Service, even if its previous address replied to a probe', () => {
  const cluster = new AllocatorFixture(
    [buildPool('a', '192.0.2.1/32'), buildPool('b', '203.0.113.0/28')],
    [buildService('web', withIngressIps('192.0.2.1'))],
  )
  cluster.apply(buildService('web', { type: 'ClusterIP' }))
  cluster.setExcludedAddresses(
    buildExcludedAddresses(null, [], { replies: [{ address: '192.0.2.1', mac: '02:00:00:00:00:01' }] }),
  )
  cluster.apply(buildService('web', { createdMs: 1 }), buildService('older'))
  assert.equal(cluster.table.getAllocation('default/web')?.pool, 'a')
})
