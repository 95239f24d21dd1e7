// SPDX-License-Identifier: Apache-2.0
/**
 * Tests Layer 2 failover in simulated time on lossy and one-way paths. An owner that at least one member can receive
 * keeps its addresses. A node that cannot receive the owner also announces them, until the owner's refutation arrives
 * through other members.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'
import { ranking } from '../sim/speaker-node-plain.ts'

// The owner immediately receives the dead message about itself and refutes it to all members. They relay the refutation
// in their gossip rounds, every 200 ms to three members each.
for (const nodes of [3, 4, 10]) {
  test(`one-way loss from the owner to its successor among ${nodes} nodes causes no outage and at most 700 ms of overlap`, async (context) => {
    const cluster = await SpeakerCluster.of({ nodes, seed: nodes })
    const [ip = ''] = cluster.ips
    const names = ranking(
      cluster.nodes.map(({ name }) => name),
      ip,
    )
    const [owner, deaf] = names.map((name) => cluster.node(Number(name.slice('node'.length))))
    assert.ok(owner && deaf && owner.answers(ip))
    const owned = cluster.ownedBy(owner)
    const record = cluster.record(cluster.ips, 1)
    cluster.network.setLoss(owner.address, deaf.address, 1)
    await cluster.advance(10_000)
    context.diagnostic(`addresses had several owners for ${record.end().severalMs} ms`)
    assert.ok(record.severalMs > 0 && record.severalMs <= 700)
    assert.equal(record.nobodyMs, 0)
    assert.deepEqual([cluster.ownedBy(owner), cluster.notOwnedOnce()], [owned, []])
    assert.equal(cluster.said('speakerLost'), 1)
  })
}

test('one-way loss between the only two nodes makes both announce every address until the path recovers', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 2 })
  cluster.network.setLoss(cluster.node(0).address, cluster.node(1).address, 1)
  await cluster.advance(20_000)
  // The node whose packets are lost gets no acks for its pings, so it also declares its peer dead.
  for (const node of cluster.nodes) assert.deepEqual(cluster.ownedBy(node), cluster.ips)
  cluster.network.setLoss(cluster.node(0).address, cluster.node(1).address, 0)
  assert.ok(await cluster.ownedOnceWithin(2_000))
})

for (const what of ['cannot receive', 'cannot send'] as const) {
  test(`peers take over from a node that ${what} for 30 s, and ownership converges within 2 s of recovery`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 4 })
    const [it, ...others] = cluster.nodes
    assert.ok(it)
    const lose = (probability: number): void => {
      for (const { address } of others) {
        const [from, to] = what === 'cannot receive' ? [address, it.address] : [it.address, address]
        cluster.network.setLoss(from, to, probability)
      }
    }
    lose(1)
    await cluster.advance(30_000)
    assert.ok(cluster.ips.every((ip) => others.filter((node) => node.answers(ip)).length === 1))
    lose(0)
    assert.ok(await cluster.ownedOnceWithin(2_000))
    await cluster.advance(5_000)
    assert.ok(cluster.isOwnedOnce())
  })
}

// A false failure needs four consecutive losses at about eleven packets per second. On one path, that happens once in
// 31 hours at 3 % loss, in four hours at 5 %, in 16 minutes at 10 %, and every minute at 20 %.
test('3 % packet loss for 5 minutes causes no failover', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3, seed: 5 })
  const before = cluster.said('serviceAnnounced')
  cluster.network.setLoss('*', '*', 0.03)
  await cluster.advance(300_000)
  assert.deepEqual([cluster.said('speakerLost'), cluster.said('serviceAnnounced') - before], [0, 0])
})

test('20 % packet loss for 5 minutes causes no outage and at most 700 ms of overlap', async (context) => {
  const cluster = await SpeakerCluster.of({ nodes: 3, seed: 6 })
  cluster.network.setLoss('*', '*', 0.2)
  const record = cluster.record(cluster.ips, 20)
  await cluster.advance(300_000)
  const lost = cluster.said('speakerLost')
  context.diagnostic(`${lost} false failure detections; the longest overlap was ${record.end().severalMs} ms`)
  assert.equal(record.nobodyMs, 0)
  assert.ok(record.severalMs <= 700)
})
