// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that speakers which start and shut down gracefully never leave an address unannounced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'

// The leaving speaker notifies all members and keeps announcing for 500 ms while they replan and take over.
for (const [nodes, loss] of [
  [2, 0],
  [3, 0],
  [10, 0],
  [3, 0.2],
  [5, 0.3],
] as const) {
  test(`SIGTERM on one of ${nodes} nodes with ${loss * 100} % packet loss causes no outage and at most 510 ms of overlap`, async () => {
    const cluster = await SpeakerCluster.of({ nodes, seed: nodes })
    cluster.network.setLoss('*', '*', loss)
    const leaver = cluster.ownerOf(cluster.ips[0] ?? '')
    const record = cluster.record(cluster.ownedBy(leaver), 1)
    await cluster.terminate(leaver)
    await cluster.advance(1_000)
    assert.equal(record.end().nobodyMs, 0)
    assert.ok(record.severalMs <= 510, `${record.severalMs} ms`)
    assert.ok(cluster.isOwnedOnce())
  })
}

test('a leaving speaker with 10,000 Services keeps announcing for at least 3 s so that peers can take over', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const leaver = cluster.ownerOf(cluster.ips[0] ?? '')
  const owned = cluster.ownedBy(leaver)
  const startMs = cluster.clock.monotonicMs()
  await cluster.awaited(leaver.membership.leave(10_000))
  assert.ok(cluster.clock.monotonicMs() - startMs >= 3_000)
  assert.deepEqual(cluster.ownedBy(leaver), owned)
})

test('the only speaker exits immediately on SIGTERM', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 1 })
  const startMs = cluster.clock.monotonicMs()
  await cluster.terminate(cluster.node(0))
  assert.ok(cluster.clock.monotonicMs() - startMs < 10)
  assert.deepEqual(cluster.answering(cluster.ips[0] ?? ''), [])
})

test('a new node takes over its share of addresses with no outage and at most 20 ms of overlap', async () => {
  const cluster = new SpeakerCluster({ nodes: 3 })
  await cluster.start([{}, {}])
  await cluster.advance(3_000)
  assert.ok(cluster.isOwnedOnce())
  const record = cluster.record(cluster.ips, 1)
  const fresh = await cluster.restart(2)
  await cluster.advance(3_000)
  assert.ok(cluster.ownedBy(fresh).length > 0)
  assert.ok(cluster.isOwnedOnce())
  assert.equal(record.end().nobodyMs, 0)
  assert.ok(record.severalMs <= 20, `${record.severalMs} ms`)
})

for (const [name, betweenMs] of [
  ['with pauses of 2 s', 2_000],
  ['without pauses', 0],
] as const) {
  test(`a rolling restart of five speakers ${name} causes no outage and at most 510 ms of overlap`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 5 })
    const record = cluster.record(cluster.ips, 2)
    for (let number = 0; number < 5; number++) {
      await cluster.terminate(cluster.node(number))
      await cluster.advance(betweenMs)
      await cluster.restart(number)
      await cluster.advance(betweenMs)
    }
    await cluster.advance(1_000)
    assert.equal(record.end().nobodyMs, 0)
    assert.ok(record.severalMs <= 510, `${record.severalMs} ms`)
    assert.deepEqual([cluster.notOwnedOnce(), cluster.said('speakerLost')], [[], 0])
  })
}

test('50 speakers that start simultaneously converge within 3 s and recover from a crash within 410 ms', async (context) => {
  const cluster = new SpeakerCluster({ nodes: 50 })
  await cluster.start(Array.from({ length: 50 }, () => ({})))
  assert.ok(await cluster.ownedOnceWithin(3_000 - cluster.clock.monotonicMs()))
  context.diagnostic(`every address had one owner after ${cluster.clock.monotonicMs()} ms`)
  await cluster.advance(3_000)
  assert.ok(cluster.isOwnedOnce())
  const victim = cluster.ownerOf(cluster.ips[0] ?? '')
  const record = cluster.record(cluster.ownedBy(victim))
  cluster.crash(victim)
  await cluster.advance(1_000)
  context.diagnostic(`addresses were unannounced for ${record.end().nobodyMs} ms`)
  assert.ok(record.nobodyMs <= 410 && record.severalMs === 0)
  assert.ok(cluster.isOwnedOnce())
})
