// SPDX-License-Identifier: Apache-2.0
/** Tests the DNS responses of three fleet controllers while their specs differ or the network is partitioned. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SIM_CLUSTER_ADDRESSES, SIM_DNS_ZONE, SimFleet } from '../../../../test/framework/fake/fleet-controllers.ts'
import { checkHostnameHistories } from '../../../../test/framework/fake/fleet-dns-properties.ts'

const KEY = 'default/shop'
const [SHOP, STORE] = [`shop.${SIM_DNS_ZONE}`, `store.${SIM_DNS_ZONE}`]
const SPEC = { hostnames: [SHOP], policy: 'failover', clusters: [{ name: 'a' }, { name: 'b' }] }
const { a: A, b: B } = SIM_CLUSTER_ADDRESSES

async function start(clusters: readonly string[], spec: object = SPEC): Promise<SimFleet> {
  const fleet = new SimFleet(['a', 'b', 'c'])
  for (const name of clusters) fleet.get(name).apply(KEY, spec)
  await fleet.settle()
  return fleet
}

async function resolveEverywhere(fleet: SimFleet, name: string): Promise<readonly string[]> {
  await fleet.settle()
  return [...fleet.controllers.values()].map((controller) => controller.resolve(name))
}

test('fleet DNS resolves the old and the new hostname in all clusters while a hostname is renamed one cluster at a time', async () => {
  const fleet = await start(['a', 'b', 'c'])
  for (const name of ['b', 'c', 'a']) {
    assert.deepEqual(await resolveEverywhere(fleet, SHOP), [A, A, A])
    fleet.get(name).apply(KEY, { ...SPEC, hostnames: [STORE] })
    assert.deepEqual(await resolveEverywhere(fleet, STORE), [A, A, A])
  }
  assert.deepEqual(await resolveEverywhere(fleet, SHOP), ['NXDOMAIN', 'NXDOMAIN', 'NXDOMAIN'])
})

test("fleet DNS limits the TTL of a hostname that only a remote cluster's GlobalService lists", async () => {
  const fleet = await start(['a', 'b'], { ...SPEC, ttl: '1h' })
  fleet.get('b').apply(KEY, { ...SPEC, ttl: '1h', hostnames: [STORE] })
  await fleet.settle()
  const findTtl = (name: string) => fleet.get('a').records.find((set) => set.name === `${name}.`)?.ttlSeconds
  assert.deepEqual([findTtl(SHOP), findTtl(STORE)], [3600, 10])
})

test('fleet DNS returns SERVFAIL for unknown names while a differing remote spec is too large to store', async () => {
  const spec = { ...SPEC, hostnames: Array.from({ length: 99 }, (_, index) => `number-${index}.${SIM_DNS_ZONE}`) }
  const fleet = await start(['a', 'b', 'c'], spec)
  assert.deepEqual(await resolveEverywhere(fleet, STORE), ['NXDOMAIN', 'NXDOMAIN', 'NXDOMAIN'])
  fleet.get('a').apply(KEY, { ...spec, hostnames: [...spec.hostnames, STORE] })
  assert.deepEqual(await resolveEverywhere(fleet, STORE), [A, 'SERVFAIL', 'SERVFAIL'])
})

test('fleet DNS does not return NXDOMAIN for the hostname of a cluster that serves its last valid spec', async () => {
  const fleet = await start(['a'])
  fleet.get('a').apply(KEY, { ...SPEC, hostnames: ['not a name'] })
  assert.deepEqual(await resolveEverywhere(fleet, SHOP), [A, 'SERVFAIL', 'SERVFAIL'])
})

test("fleet DNS does not return NXDOMAIN for a remote cluster's hostname while the local GlobalService has never been valid", async () => {
  const fleet = await start(['a', 'b'])
  fleet.get('c').apply(KEY, { ...SPEC, policy: 'none' })
  assert.deepEqual(await resolveEverywhere(fleet, SHOP), [A, A, 'SERVFAIL'])
})

test('fleet DNS never returns NXDOMAIN for a served hostname in random histories with differing specs', () =>
  checkHostnameHistories(40, 1))

for (const { title, clusters } of [
  { title: 'with the GlobalService', clusters: ['a', 'b', 'c'] },
  { title: 'without the GlobalService', clusters: ['a', 'b'] },
] as const) {
  test(`fleet DNS in an isolated cluster outside the member list ${title} returns SERVFAIL and never the standby cluster's address`, async () => {
    const fleet = await start(clusters)
    fleet.setPartitioned('c', 'a', true)
    assert.deepEqual(await resolveEverywhere(fleet, SHOP), [A, A, A])
    fleet.setPartitioned('c', 'b', true)
    assert.deepEqual(await resolveEverywhere(fleet, SHOP), [A, A, 'SERVFAIL'])
    fleet.setPartitioned('c', 'a', false)
    assert.deepEqual(await resolveEverywhere(fleet, SHOP), [A, A, A])
  })

  test(`fleet DNS in a cluster outside a GlobalService's member list ${title} does not return a drained member cluster that it cannot read`, async () => {
    const fleet = await start(clusters)
    fleet.get('a').apply(KEY, SPEC, { annotations: { 'fleet.metallb.io/drain': 'true' } })
    await fleet.settle()
    fleet.setPartitioned('c', 'a', true)
    assert.deepEqual(await resolveEverywhere(fleet, SHOP), [B, B, B])
  })

  test(`fleet DNS in a cluster outside the member list ${title} does not return the standby cluster if it has never read the serving one`, async () => {
    const fleet = await start([])
    fleet.setPartitioned('c', 'a', true)
    for (const name of clusters) fleet.get(name).apply(KEY, SPEC)
    assert.deepEqual(await resolveEverywhere(fleet, SHOP), [A, A, 'SERVFAIL'])
  })
}

test('the fleet DNS server of an isolated cluster without endpoints returns SERVFAIL', async () => {
  const spec = { ...SPEC, clusters: [...SPEC.clusters, { name: 'c' }] }
  const fleet = await start(['a', 'b'], spec)
  fleet.get('c').apply(KEY, spec, { endpoints: 0 })
  await fleet.settle()
  for (const name of ['a', 'b']) fleet.setPartitioned('c', name, true)
  assert.deepEqual(await resolveEverywhere(fleet, SHOP), [A, A, 'SERVFAIL'])
})

test('fleet DNS in an isolated cluster outside the member list returns all member clusters if it is the only DNS server', async () => {
  const fleet = await start(['a', 'b', 'c'])
  fleet.nameServers = ['c']
  for (const name of ['a', 'b']) fleet.setPartitioned('c', name, true)
  await fleet.settle()
  assert.equal(fleet.get('c').resolve(SHOP), `${A} ${B}`)
})
