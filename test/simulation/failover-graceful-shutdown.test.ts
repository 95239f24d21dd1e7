// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that speakers which start and shut down gracefully never leave an address unannounced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAST_DETECTOR, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

// The leaving speaker notifies all members and keeps announcing for 500 ms while they replan and take over.
for (const { nodes, loss } of [
  { nodes: 2, loss: 0 },
  { nodes: 3, loss: 0 },
  { nodes: 10, loss: 0 },
  { nodes: 3, loss: 0.2 },
  { nodes: 5, loss: 0.3 },
] as const) {
  test(`SIGTERM on one of ${nodes} nodes with ${loss * 100} % packet loss causes no outage and at most 510 ms with two owners of an address`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes, seed: nodes })
    cluster.network.setLoss('*', '*', loss)
    const leavingNode = cluster.getOwner(cluster.ips[0] ?? '')
    const record = cluster.startRecording(cluster.listOwnedAddresses(leavingNode), 1)
    await cluster.terminate(leavingNode)
    await cluster.advance(1_000)
    assert.equal(record.stop().maxUnansweredMs, 0)
    assert.ok(record.maxDuplicateMs <= 510, `${record.maxDuplicateMs} ms`)
    assert.ok(cluster.hasUniqueOwners())
  })
}

test('a leaving speaker with 10,000 Services keeps announcing for at least 3 s so that peers can take over', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  const leavingNode = cluster.getOwner(cluster.ips[0] ?? '')
  const owned = cluster.listOwnedAddresses(leavingNode)
  const startMs = cluster.clock.monotonicMs()
  await cluster.runUntilSettled(leavingNode.membership.leave(10_000))
  assert.ok(cluster.clock.monotonicMs() - startMs >= 3_000)
  assert.deepEqual(cluster.listOwnedAddresses(leavingNode), owned)
})

test('the only speaker of a cluster exits immediately on SIGTERM', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 1 })
  const startMs = cluster.clock.monotonicMs()
  await cluster.terminate(cluster.getNode(0))
  assert.ok(cluster.clock.monotonicMs() - startMs < 10)
  assert.deepEqual(cluster.listResponders(cluster.ips[0] ?? ''), [])
})

test('a new node takes over its share of addresses with no outage and at most 20 ms with two owners of an address', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3 })
  await cluster.start([{}, {}])
  await cluster.advance(3_000)
  assert.ok(cluster.hasUniqueOwners())
  const record = cluster.startRecording(cluster.ips, 1)
  const fresh = await cluster.restart(2)
  await cluster.advance(3_000)
  assert.ok(cluster.listOwnedAddresses(fresh).length > 0)
  assert.ok(cluster.hasUniqueOwners())
  assert.equal(record.stop().maxUnansweredMs, 0)
  assert.ok(record.maxDuplicateMs <= 20, `${record.maxDuplicateMs} ms`)
})

for (const { name, betweenMs } of [
  { name: 'with pauses of 2 s', betweenMs: 2_000 },
  { name: 'without pauses', betweenMs: 0 },
] as const) {
  test(`a rolling restart of five speakers ${name} causes no outage and at most 510 ms with two owners of an address`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 5 })
    const record = cluster.startRecording(cluster.ips, 2)
    for (let number = 0; number < 5; number++) {
      await cluster.terminate(cluster.getNode(number))
      await cluster.advance(betweenMs)
      await cluster.restart(number)
      await cluster.advance(betweenMs)
    }
    await cluster.advance(1_000)
    assert.equal(record.stop().maxUnansweredMs, 0)
    assert.ok(record.maxDuplicateMs <= 510, `${record.maxDuplicateMs} ms`)
    assert.deepEqual([cluster.findOwnershipViolations(), cluster.countLogEvents('speakerLost')], [[], 0])
  })
}

test('with the fast detector, 50 speakers that start simultaneously converge within 3 s and recover from a crash within 410 ms', async (context) => {
  const cluster = new SimSpeakerCluster({ nodes: 50 })
  await cluster.start(Array.from({ length: 50 }, () => FAST_DETECTOR))
  assert.ok(await cluster.waitForUniqueOwners(3_000 - cluster.clock.monotonicMs()))
  context.diagnostic(`every address had one owner after ${cluster.clock.monotonicMs()} ms`)
  await cluster.advance(3_000)
  assert.ok(cluster.hasUniqueOwners())
  const victim = cluster.getOwner(cluster.ips[0] ?? '')
  const record = cluster.startRecording(cluster.listOwnedAddresses(victim))
  cluster.crash(victim)
  await cluster.advance(1_000)
  context.diagnostic(`addresses were unannounced for ${record.stop().maxUnansweredMs} ms`)
  assert.ok(record.maxUnansweredMs <= 410 && record.maxDuplicateMs === 0)
  assert.ok(cluster.hasUniqueOwners())
})
