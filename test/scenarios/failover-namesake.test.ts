// SPDX-License-Identifier: Apache-2.0
/**
 * Tests memberlist name conflicts in simulated time: only one of two machines with the same node name announces, and a
 * node may change its IP address.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { supervise } from '../../src/lib/supervise.ts'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'

const COPY = 3

test('a cloned node logs the name conflict and announces nothing until the original dies', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const original = cluster.ownerOf(cluster.ips[0] ?? '')
  const ips = cluster.ownedBy(original)
  const record = cluster.record()
  const copy = await cluster.add(COPY, { name: original.name })
  let hasStarted = false
  const started = copy.speaker.start().then(() => (hasStarted = true))
  await cluster.advance(60_000)
  assert.deepEqual([cluster.ownedBy(copy), hasStarted], [[], false])
  assert.deepEqual([record.end().changes, cluster.said('accused'), cluster.said('speakerLost')], [0, 0, 0])
  const said = copy.log.find(({ event }) => event === 'nameInUse')
  assert.ok(said?.level === 'error')
  for (const address of [original.address, copy.address]) assert.ok(said.msg.includes(address), said.msg)
  cluster.crash(original)
  await cluster.advance(500)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  await cluster.awaited(started, 10_000)
  await cluster.advance(1000)
  assert.deepEqual([cluster.ownedBy(copy), cluster.notOwnedOnce()], [ips, []])
})

test('a cloned node that starts isolated gives up the name when it reaches the other members', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const original = cluster.node(1)
  const copy = await cluster.add(COPY, { name: original.name })
  cluster.cutOff(copy)
  await cluster.awaited(copy.speaker.start())
  await cluster.advance(20_000)
  assert.deepEqual(cluster.ownedBy(copy), cluster.ips)
  cluster.network.heal()
  assert.ok(await cluster.ownedOnceWithin(20_000))
  await cluster.advance(30_000)
  assert.deepEqual([cluster.ownedBy(copy), cluster.notOwnedOnce()], [[], []])
})

test('a partitioned node reclaims its name and addresses from its clone when the partition heals', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const original = cluster.node(1)
  const ips = cluster.ownedBy(original)
  const copy = await cluster.add(COPY, { name: original.name })
  const started = copy.speaker.start()
  await cluster.advance(2000)
  cluster.cutOff(original)
  await cluster.awaited(started)
  await cluster.advance(5000)
  assert.deepEqual(cluster.ownedBy(copy), ips)
  cluster.network.heal()
  assert.ok(await cluster.ownedOnceWithin(15_000))
  await cluster.advance(30_000)
  assert.deepEqual([cluster.ownedBy(original), cluster.notOwnedOnce()], [ips, []])
})

for (let seed = 1; seed <= 10; seed++) {
  test(`every address has one stable owner when a node and its clone start together with the cluster (seed ${seed})`, async () => {
    const cluster = new SpeakerCluster({ nodes: 3, seed })
    for (const number of [0, 1, 2]) await cluster.add(number)
    await cluster.add(COPY, { name: cluster.node(0).name })
    for (const { speaker } of cluster.nodes.toSorted(() => cluster.random() - 0.5)) {
      supervise('a start', speaker.start())
      await cluster.advance(Math.floor(cluster.random() * 300))
    }
    await cluster.advance(3000)
    const record = cluster.record(cluster.ips, 50)
    await cluster.advance(60_000)
    assert.deepEqual([record.end().changes, cluster.notOwnedOnce()], [0, []])
  })
}

for (const awayMs of [200, 1000, 20_000]) {
  test(`a node that returns with a new IP address ${awayMs} ms after a crash reclaims its addresses within 3 s`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3 })
    const before = cluster.ownerOf(cluster.ips[0] ?? '')
    const ips = cluster.ownedBy(before)
    cluster.crash(before)
    await cluster.advance(awayMs)
    const again = await cluster.restart(COPY, { name: before.name })
    await cluster.advance(3000)
    assert.deepEqual([cluster.ownedBy(again), cluster.notOwnedOnce()], [ips, []])
    assert.equal(cluster.said('nameInUse'), 0)
  })
}
