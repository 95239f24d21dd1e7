// SPDX-License-Identifier: Apache-2.0
/**
 * Tests Layer 2 failover after node crashes in simulated time: which node takes over the addresses, and how quickly.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'

// Detection takes four BFD intervals without a packet, and the last packet arrived up to one interval before the crash.
// One broadcast and one planning pass follow.
for (const nodes of [2, 3, 10]) {
  test(`when one of ${nodes} nodes crashes, its addresses fail over in 300 to 410 ms without duplicate owners`, async (context) => {
    const cluster = await SpeakerCluster.of({ nodes, seed: nodes })
    const victim = cluster.ownerOf(cluster.ips[0] ?? '')
    const others = cluster.ips.filter((ip) => !victim.answers(ip))
    const [lost, kept] = [cluster.record(cluster.ownedBy(victim)), cluster.record(others, 20)]
    cluster.crash(victim)
    await cluster.advance(5_000)
    context.diagnostic(`addresses were unannounced for ${lost.end().nobodyMs} ms`)
    assert.ok(lost.nobodyMs >= 300 && lost.nobodyMs <= 410)
    assert.deepEqual([lost.severalMs, kept.end().changes], [0, 0])
    assert.ok(cluster.isOwnedOnce())
  })
}

test('when two of five nodes crash simultaneously, their addresses fail over within 410 ms', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 5, services: 20 })
  const [first, second] = [cluster.node(1), cluster.node(3)]
  const record = cluster.record()
  cluster.crash(first)
  cluster.crash(second)
  await cluster.advance(5_000)
  assert.ok(record.end().nobodyMs <= 410, `${record.nobodyMs} ms`)
  assert.equal(record.severalMs, 0)
  assert.ok(cluster.isOwnedOnce())
})

test('a node that restarts within the detection time reclaims its addresses with an outage of at most 500 ms', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const victim = cluster.ownerOf(cluster.ips[0] ?? '')
  const ips = cluster.ownedBy(victim)
  const record = cluster.record()
  cluster.crash(victim)
  await cluster.advance(100)
  const again = await cluster.add(cluster.nodes.indexOf(victim))
  await cluster.awaited(again.speaker.start())
  await cluster.advance(2_000)
  assert.deepEqual(cluster.ownedBy(again), ips)
  assert.ok(record.end().nobodyMs <= 500, `${record.nobodyMs} ms`)
  assert.ok(record.severalMs <= 100, `${record.severalMs} ms`)
})

for (const awayMs of [200, 1_000, 40_000]) {
  test(`a node with a new name joins normally at the IP address of a node that crashed ${awayMs} ms earlier`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3 })
    cluster.crash(cluster.node(2))
    await cluster.advance(awayMs)
    await cluster.restart(2, { name: 'another' })
    await cluster.advance(20_000)
    // Each of the two other nodes declares only the crashed node dead.
    assert.deepEqual([cluster.said('speakerLost'), cluster.said('accused'), cluster.notOwnedOnce()], [2, 0, []])
    const members = cluster.node(0).membership.ring.members()
    assert.ok(members.some(({ name, state }) => name === 'another' && state === 'alive'))
  })
}
