// SPDX-License-Identifier: Apache-2.0
/** Tests the DNS responses of three fleet controllers while their specs differ or the network is partitioned. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ADDRESSES, SimFleet, ZONE } from '../../../test/sim/fleet-controllers.ts'
import { checkHostnameHistories } from '../../../test/sim/hostname-histories.ts'

const KEY = 'default/shop'
const [SHOP, STORE] = [`shop.${ZONE}`, `store.${ZONE}`]
const SPEC = { hostnames: [SHOP], policy: 'failover', clusters: [{ name: 'a' }, { name: 'b' }] }
const { a: A, b: B } = ADDRESSES

async function start(clusters: readonly string[], spec: object = SPEC): Promise<SimFleet> {
  const world = new SimFleet(['a', 'b', 'c'])
  for (const name of clusters) world.get(name).apply(KEY, spec)
  await world.settle()
  return world
}

async function resolveEverywhere(world: SimFleet, name: string): Promise<readonly string[]> {
  await world.settle()
  return [...world.controllers.values()].map((controller) => controller.resolve(name))
}

test('fleet DNS resolves both hostnames everywhere while a hostname is renamed one cluster at a time', async () => {
  const world = await start(['a', 'b', 'c'])
  for (const name of ['b', 'c', 'a']) {
    assert.deepEqual(await resolveEverywhere(world, SHOP), [A, A, A])
    world.get(name).apply(KEY, { ...SPEC, hostnames: [STORE] })
    assert.deepEqual(await resolveEverywhere(world, STORE), [A, A, A])
  }
  assert.deepEqual(await resolveEverywhere(world, SHOP), ['NXDOMAIN', 'NXDOMAIN', 'NXDOMAIN'])
})

test('fleet DNS limits the TTL of a hostname that exists only in a remote copy', async () => {
  const world = await start(['a', 'b'], { ...SPEC, ttl: '1h' })
  world.get('b').apply(KEY, { ...SPEC, ttl: '1h', hostnames: [STORE] })
  await world.settle()
  const findTtl = (name: string) => world.get('a').records.find((set) => set.name === `${name}.`)?.ttlSeconds
  assert.deepEqual([findTtl(SHOP), findTtl(STORE)], [3600, 10])
})

test('fleet DNS returns SERVFAIL for unknown names while a differing remote spec is too large to store', async () => {
  const spec = { ...SPEC, hostnames: Array.from({ length: 99 }, (_, index) => `number-${index}.${ZONE}`) }
  const world = await start(['a', 'b', 'c'], spec)
  assert.deepEqual(await resolveEverywhere(world, STORE), ['NXDOMAIN', 'NXDOMAIN', 'NXDOMAIN'])
  world.get('a').apply(KEY, { ...spec, hostnames: [...spec.hostnames, STORE] })
  assert.deepEqual(await resolveEverywhere(world, STORE), [A, 'SERVFAIL', 'SERVFAIL'])
})

test('fleet DNS does not return NXDOMAIN for the hostname of a cluster that serves its last valid spec', async () => {
  const world = await start(['a'])
  world.get('a').apply(KEY, { ...SPEC, hostnames: ['not a name'] })
  assert.deepEqual(await resolveEverywhere(world, SHOP), [A, 'SERVFAIL', 'SERVFAIL'])
})

test('fleet DNS does not return NXDOMAIN for a remote hostname while the local copy has never been valid', async () => {
  const world = await start(['a', 'b'])
  world.get('c').apply(KEY, { ...SPEC, policy: 'none' })
  assert.deepEqual(await resolveEverywhere(world, SHOP), [A, A, 'SERVFAIL'])
})

test('fleet DNS never returns NXDOMAIN for a served hostname in random histories with differing specs', () =>
  checkHostnameHistories(40, 1))

for (const [title, clusters] of [
  ['with the GlobalService', ['a', 'b', 'c']],
  ['without the GlobalService', ['a', 'b']],
] as const) {
  test(`fleet DNS in an isolated non-member cluster ${title} returns SERVFAIL and never the standby`, async () => {
    const world = await start(clusters)
    world.setCut('c', 'a', true)
    assert.deepEqual(await resolveEverywhere(world, SHOP), [A, A, A])
    world.setCut('c', 'b', true)
    assert.deepEqual(await resolveEverywhere(world, SHOP), [A, A, 'SERVFAIL'])
    world.setCut('c', 'a', false)
    assert.deepEqual(await resolveEverywhere(world, SHOP), [A, A, A])
  })

  test(`fleet DNS in a non-member cluster ${title} does not return a drained member that is unreadable`, async () => {
    const world = await start(clusters)
    world.get('a').apply(KEY, SPEC, { annotations: { 'fleet.metallb.io/drain': 'true' } })
    await world.settle()
    world.setCut('c', 'a', true)
    assert.deepEqual(await resolveEverywhere(world, SHOP), [B, B, B])
  })

  test(`fleet DNS in a non-member cluster ${title} does not return the standby if it has never read the serving member`, async () => {
    const world = await start([])
    world.setCut('c', 'a', true)
    for (const name of clusters) world.get(name).apply(KEY, SPEC)
    assert.deepEqual(await resolveEverywhere(world, SHOP), [A, A, 'SERVFAIL'])
  })
}

test('fleet DNS in an isolated member without endpoints returns SERVFAIL', async () => {
  const spec = { ...SPEC, clusters: [...SPEC.clusters, { name: 'c' }] }
  const world = await start(['a', 'b'], spec)
  world.get('c').apply(KEY, spec, { endpoints: 0 })
  await world.settle()
  for (const name of ['a', 'b']) world.setCut('c', name, true)
  assert.deepEqual(await resolveEverywhere(world, SHOP), [A, A, 'SERVFAIL'])
})

test('fleet DNS in an isolated non-member cluster returns all members if it is the only DNS server', async () => {
  const world = await start(['a', 'b', 'c'])
  world.nameServers = ['c']
  for (const name of ['a', 'b']) world.setCut('c', name, true)
  await world.settle()
  assert.equal(world.get('c').resolve(SHOP), `${A} ${B}`)
})
