// SPDX-License-Identifier: Apache-2.0
/**
 * Tests Layer 2 failover in simulated time on lossy and one-way paths. An owner that at least one member can receive
 * keeps its addresses. A node that cannot receive the owner also announces them, until the owner's refutation arrives
 * through other members.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FAST_DETECTOR, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import { rankByHash } from '../framework/fake/upstream-speaker.ts'

// The owner immediately receives the dead message about itself and refutes it to all members. They relay the refutation
// in their gossip rounds, every 200 ms to three members each.
for (const nodes of [3, 4, 10]) {
  test(`with the fast detector, one-way loss from an address's owner to its successor among ${nodes} nodes causes no outage and at most 700 ms with two owners`, async (context) => {
    const cluster = await SimSpeakerCluster.startAll({ nodes, seed: nodes }, FAST_DETECTOR)
    const [ip = ''] = cluster.ips
    const names = rankByHash(
      cluster.nodes.map(({ name }) => name),
      ip,
    )
    const [owner, successor] = names.map((name) => cluster.getNode(Number(name.slice('node'.length))))
    assert.ok(owner && successor && owner.repliesToArp(ip))
    const owned = cluster.listOwnedAddresses(owner)
    const record = cluster.startRecording(cluster.ips, 1)
    cluster.network.setLoss(owner.address, successor.address, 1)
    await cluster.advance(10_000)
    context.diagnostic(`addresses had several owners for ${record.stop().maxDuplicateMs} ms`)
    assert.ok(record.maxDuplicateMs > 0 && record.maxDuplicateMs <= 700)
    assert.equal(record.maxUnansweredMs, 0)
    assert.deepEqual([cluster.listOwnedAddresses(owner), cluster.findOwnershipViolations()], [owned, []])
    assert.equal(cluster.countLogEvents('speakerLost'), 1)
  })
}

test('one-way loss between the only two nodes makes both announce every address until the path recovers', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 })
  cluster.network.setLoss(cluster.getNode(0).address, cluster.getNode(1).address, 1)
  cluster.rollCall.passes = ({ from }) => from !== cluster.getNode(0).address
  await cluster.advance(20_000)
  // The node whose packets are lost gets no acks for its pings, so it also declares its peer dead.
  for (const node of cluster.nodes) assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
  cluster.network.setLoss(cluster.getNode(0).address, cluster.getNode(1).address, 0)
  assert.ok(await cluster.waitForUniqueOwners(2_000))
})

for (const direction of ['cannot receive', 'cannot send'] as const) {
  test(`peers take over from a node that ${direction} for 30 s, and ownership converges within 2 s of recovery`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 4 })
    const [affected, ...others] = cluster.nodes
    assert.ok(affected)
    const setLoss = (probability: number): void => {
      for (const { address } of others) {
        const [from, to] = direction === 'cannot receive' ? [address, affected.address] : [affected.address, address]
        cluster.network.setLoss(from, to, probability)
      }
    }
    setLoss(1)
    await cluster.advance(30_000)
    assert.ok(cluster.ips.every((ip) => others.filter((node) => node.repliesToArp(ip)).length === 1))
    setLoss(0)
    assert.ok(await cluster.waitForUniqueOwners(2_000))
    await cluster.advance(5_000)
    assert.ok(cluster.hasUniqueOwners())
  })
}

// A false failure needs four consecutive losses at about eleven packets per second. On one path, that happens once in
// 31 hours at 3 % loss, in four hours at 5 %, in 16 minutes at 10 %, and every minute at 20 %.
test('with the fast detector, 3 % packet loss for 5 minutes causes no failover', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, seed: 5 }, FAST_DETECTOR)
  const before = cluster.countLogEvents('serviceAnnounced')
  cluster.network.setLoss('*', '*', 0.03)
  await cluster.advance(300_000)
  assert.deepEqual([cluster.countLogEvents('speakerLost'), cluster.countLogEvents('serviceAnnounced') - before], [0, 0])
})

test('with the fast detector, 20 % packet loss between speakers for 5 minutes causes no outage and at most 700 ms with two owners of an address', async (context) => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, seed: 6 }, FAST_DETECTOR)
  cluster.network.setLoss('*', '*', 0.2)
  const record = cluster.startRecording(cluster.ips, 20)
  await cluster.advance(300_000)
  const lost = cluster.countLogEvents('speakerLost')
  context.diagnostic(`${lost} false failure detections; the longest overlap was ${record.stop().maxDuplicateMs} ms`)
  assert.equal(record.maxUnansweredMs, 0)
  assert.ok(record.maxDuplicateMs <= 700)
})
