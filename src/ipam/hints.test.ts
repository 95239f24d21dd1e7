// SPDX-License-Identifier: Apache-2.0
/**
 * Reports about addresses from a host on the LAN or from a single speaker are unauthenticated. These tests compare an
 * allocator that received such in-use hints with one that has the same history and received none.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Cluster } from '../../test/ipam/cluster.ts'
import { asks, dual, holds, ipv6, pinned, pool, ports, requireDual, service } from '../../test/ipam/objects.ts'
import { parseIp } from '../lib/ip.ts'
import type { Service } from '../model/service.ts'
import { type TakenAddresses, takenAddresses } from './taken.ts'

const HOUR_MS = 3_600_000
const INTERNAL = ['192.0.2.1', '192.0.2.2', '192.0.2.3', '2001:db8::1', '2001:db8::2']
const OTHERS = ['198.51.100.1', '203.0.113.1', '203.0.113.2', '2001:db8:1::1']
const NAMES = ['a', 'b', 'c', 'd', 'other/e']
const PEERS = { nodes: new Map(), peers: [{ name: 'tor', address: parseIp('192.0.2.3') ?? null, port: 179 }] }

const createPools = (keepMs: number) => [
  pool('internal', '192.0.2.1-192.0.2.3 2001:db8::1-2001:db8::2', {
    keepMs,
    ...pinned({ priority: 1, namespaces: ['default'] }),
  }),
  pool('second', '198.51.100.1/32', { keepMs, ...pinned({ priority: 2, namespaces: ['default'] }) }),
  pool('public', '203.0.113.1-203.0.113.2 2001:db8:1::1/128'),
]

const services = fc
  .record({
    name: fc.constantFrom(...NAMES),
    families: fc.constantFrom({}, {}, ipv6, dual, requireDual),
    annotations: fc.constantFrom({}, {}, asks({ 'allow-shared-ip': 'k' }), asks({ 'address-pool': 'internal' })),
    port: fc.constantFrom('TCP/80', 'UDP/53'),
  })
  .map(({ name, families, annotations, port }) => service(name, { ...families, ...annotations, ...ports(port) }))

/**
 * Random histories. Each step applies a Service, changes its type so that it loses its address, or deletes it (a string
 * key).
 */
const histories = fc.array(
  fc.oneof(
    { arbitrary: services, weight: 4 },
    fc.constantFrom(...NAMES).map((name) => service(name, { type: 'ClusterIP' })),
    fc.constantFrom(...NAMES).map((name) => service(name).key),
  ),
  { maxLength: 10 },
)

const someAddresses = fc.subarray([...INTERNAL, ...OTHERS], { maxLength: 4 })
/** Random values for every ConfigurationState field in which a speaker reports addresses. */
const hints = fc.record({
  answers: someAddresses,
  interfaces: someAddresses,
  gateways: someAddresses,
  nameServers: someAddresses,
  nodeAddresses: someAddresses,
  prefix: fc.constantFrom('192.0.2.0/30', '10.0.0.0/8'),
})

function play(keepMs: number, history: readonly (Service | string)[], taken: TakenAddresses): Cluster {
  const cluster = new Cluster(createPools(keepMs))
  cluster.avoid(taken)
  for (const step of history) {
    if (typeof step === 'string') cluster.delete(step)
    else cluster.apply(step)
  }
  // A Service that is still pending would compete with the one under test.
  for (const [key, { waitsFor }] of cluster.verdicts) if (waitsFor.length > 0) cluster.delete(key)
  return cluster
}

function listRetained({ ledger }: Cluster, key: string): readonly string[] {
  const note = ledger.promises.noteOf(key)
  return note?.state === 'Kept' ? note.addresses : []
}

test("Allocator never changes a Service's pool or reassigns a retained address because of an in-use hint", () => {
  const seen = { reordered: 0, waiting: 0, returned: 0 }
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
    ([keepMs, hosts, start, { answers, interfaces, ...network }, next, isRecreated]) => {
      const history = isRecreated ? [...start, next, next.key] : start
      const [plain, hinted] = [0, 1].map(() => play(keepMs, history, takenAddresses(hosts)))
      assert(plain && hinted)
      const retained = listRetained(hinted, next.key)
      const before = hinted.ledger.leaseOf(next.key)?.ips ?? []
      hinted.avoid(
        takenAddresses(hosts, [network], {
          answers: answers.map((address, at) => ({ address, mac: `02:00:00:00:00:0${at}` })),
          interfaces: [['node', interfaces.map((address) => ({ address, interface: 'lo' }))]],
        }),
      )
      for (const cluster of [plain, hinted]) cluster.apply(next)
      const [expected, actual] = [plain.ledger.leaseOf(next.key), hinted.ledger.leaseOf(next.key)]

      if (actual) assert.equal(actual.pool, expected?.pool)
      const reported = new Set([...network.gateways, ...network.nameServers, ...network.nodeAddresses, '192.0.2.3'])
      if (expected && !actual) {
        assert.equal(hinted.verdicts.get(next.key)?.refusal?.code, 'poolExhausted')
        assert.ok(
          expected.ips.some(
            (address) => reported.has(address) || answers.includes(address) || interfaces.includes(address),
          ),
        )
        seen.waiting++
      }
      if (expected && actual && expected.ips.join() !== actual.ips.join()) seen.reordered++
      for (const { key } of NAMES.map((name) => service(name))) {
        const spared: readonly string[] = listRetained(plain, key).filter((address) => !expected?.ips.includes(address))
        const lost: readonly string[] = spared.filter((address) => !listRetained(hinted, key).includes(address))
        if (key !== next.key) assert.deepEqual(lost, [], `${key} must keep its retained addresses`)
      }
      for (const address of retained.filter((one) => expected?.ips.includes(one))) {
        assert.ok(
          (actual?.ips ?? listRetained(hinted, next.key)).includes(address),
          `${address} must stay with ${next.key}`,
        )
        seen.returned++
      }
      for (const address of actual?.ips.filter(
        (one) => hinted.ledger.takenAt(parseIp(one) ?? assert.fail())?.by === 'gateway',
      ) ?? []) {
        const isShared = [...hinted.ledger.holdersOf(address)].length > 1
        assert.ok(
          isShared || [...before, ...retained].includes(address),
          `the gateway ${address} must not be allocated`,
        )
      }
    },
  )
  fc.assert(property, { numRuns: 400, seed: 1 })
  assert.ok(
    Object.values(seen).every((count) => count > 10),
    JSON.stringify(seen),
  )
})

const reportGateways = (...gateways: string[]) => takenAddresses(null, [{ prefix: '10.0.0.0/8', gateways }])

test('Allocator keeps a Service pending while only reported gateways are left in its pool, until the report or the pool changes', () => {
  const [internal, spare] = [pool('a', '192.0.2.1-192.0.2.2'), pool('b', '203.0.113.0/28')]
  const cluster = new Cluster([internal, spare])
  cluster.avoid(reportGateways('192.0.2.1', '192.0.2.2'))
  cluster.apply(service('first'), service('second'))
  assert.match(
    cluster.verdicts.get('default/first')?.refusal?.message ?? '',
    /pool a is full: 0 of 2 in use, and 2 taken.*192\.0\.2\.1 is a gateway of the nodes.*remove the taken addresses/,
  )
  cluster.avoid(reportGateways('192.0.2.1'))
  assert.deepEqual(cluster.ledger.leaseOf('default/first')?.ips, ['192.0.2.2'])
  assert.equal(cluster.ledger.leaseOf('default/second'), null)
  cluster.configure([pool('a', '192.0.2.2/32'), spare])
  assert.equal(cluster.ledger.leaseOf('default/second')?.pool, 'b')
})

test('Allocator keeps a Service in its pool ahead of an older Service despite a hint about its previous address', () => {
  const cluster = new Cluster(
    [pool('a', '192.0.2.1/32'), pool('b', '203.0.113.0/28')],
    [service('web', holds('192.0.2.1'))],
  )
  cluster.apply(service('web', { type: 'ClusterIP' }))
  cluster.avoid(takenAddresses(null, [], { answers: [{ address: '192.0.2.1', mac: '02:00:00:00:00:01' }] }))
  cluster.apply(service('web', { createdMs: 1 }), service('older'))
  assert.equal(cluster.ledger.leaseOf('default/web')?.pool, 'a')
})
