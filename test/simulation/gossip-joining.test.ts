// SPDX-License-Identifier: Apache-2.0
/** Tests which nodes can join a memberlist, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLanConfig, SimMemberlistCluster, type SimMemberlistNode } from './memberlist-fixture.ts'

const PORT = 7946
const KEY = new Uint8Array(32).fill(7)

function getEndpoint(node: SimMemberlistNode): { address: string; port: number } {
  return { address: node.address, port: PORT }
}

test('50 nodes that join the same seed simultaneously converge within 5 s', async () => {
  const cluster = new SimMemberlistCluster(3)
  for (let i = 0; i < 50; i++) await cluster.add({ meta: Buffer.from(`of ${i}`) })
  const startMs = cluster.clock.monotonicMs()
  await cluster.joinAll()
  assert.ok(await cluster.clock.runUntil(() => cluster.isConverged(), 5_000 - cluster.clock.monotonicMs() + startMs))
  const members = cluster.node(49).gossip.members()
  assert.equal(Buffer.from(members.find(({ name }) => name === 'node17')?.meta ?? []).toString(), 'of 17')
  assert.deepEqual([cluster.listTransitions('suspect'), cluster.listTransitions('dead')], [[], []])

  // A restarted node queues a broadcast only about itself.
  cluster.crash(cluster.node(7))
  const { gossip } = await cluster.add({}, 7)
  await cluster.runUntilSettled(gossip.join([getEndpoint(cluster.node(0))]))
  assert.deepEqual([gossip.members().length, gossip.counters().queued], [50, 1])
  cluster.close()
})

test('joining a memberlist contacts all seeds concurrently, skips the local node and returns the number that replied', async () => {
  const cluster = new SimMemberlistCluster()
  for (let i = 0; i < 3; i++) await cluster.add()
  const unresponsive = { address: '10.9.9.9', port: PORT }
  const startMs = cluster.clock.monotonicMs()
  const peers = [unresponsive, ...cluster.nodes.map(getEndpoint), unresponsive, { address: '10.0.0.2', port: 1 }]
  const joined = await cluster.runUntilSettled(cluster.node(0).gossip.join(peers))
  assert.equal(joined, 2)
  assert.ok(cluster.clock.monotonicMs() - startMs <= 10_001, 'join must take no longer than one connection timeout')
  assert.equal(await cluster.runUntilSettled(cluster.node(0).gossip.join([])), 0)
  cluster.close()
})

for (const { mismatch, options } of [
  { mismatch: 'a different key', options: { key: new Uint8Array(32).fill(8) } },
  { mismatch: 'no key', options: { key: null } },
  { mismatch: 'a different label', options: { key: KEY, label: 'other' } },
] as const) {
  test(`a node with ${mismatch} can neither join the memberlist nor be joined by it`, async () => {
    const cluster = await SimMemberlistCluster.start(2, { key: KEY })
    const outsider = await cluster.add(options)
    assert.equal(await cluster.runUntilSettled(outsider.gossip.join([getEndpoint(cluster.node(0))])), 0)
    assert.equal(await cluster.runUntilSettled(cluster.node(1).gossip.join([getEndpoint(outsider)])), 0)
    await cluster.clock.advance(60_000)
    assert.equal(outsider.gossip.members().length, 1)
    assert.ok(cluster.nodes.slice(0, 2).every(({ gossip }) => gossip.members().length === 2))
    const dropped = cluster.nodes.flatMap(({ gossip }) => Object.values(gossip.counters().drops))
    assert.ok(
      dropped.some((drops) => drops > 0),
      'the rejected messages must be counted',
    )
    cluster.close()
  })
}

test('nodes with the same key and label form one memberlist', async () => {
  const cluster = await SimMemberlistCluster.start(3, { key: KEY, label: 'metallb' })
  assert.ok(cluster.isConverged())
  cluster.close()
})

test('members with and without compression form one memberlist', async () => {
  const cluster = await SimMemberlistCluster.start(2, { key: KEY })
  const uncompressed = await cluster.add({ key: KEY, config: buildLanConfig({ enableCompression: false }) })
  await cluster.runUntilSettled(uncompressed.gossip.join([getEndpoint(cluster.node(0))]))
  assert.ok(await cluster.clock.runUntil(() => cluster.isConverged(), 2_000))
  cluster.close()
})

test('a member without metadata can join members that have metadata', async () => {
  const cluster = await SimMemberlistCluster.start(2, { meta: Buffer.from('{"some":true}') })
  const withoutMeta = await cluster.add({ meta: new Uint8Array(0) })
  await cluster.runUntilSettled(withoutMeta.gossip.join([getEndpoint(cluster.node(0))]))
  assert.ok(await cluster.clock.runUntil(() => cluster.isConverged(), 2_000))
  const lengths = cluster
    .node(1)
    .gossip.members()
    .map(({ name, meta }) => [name, meta.length])
  assert.deepEqual(Object.fromEntries(lengths), { node0: 13, node1: 13, node2: 0 })
  cluster.close()
})

test('memberlist rejects a second node with a name in use and keeps the original member', async () => {
  const cluster = await SimMemberlistCluster.start(3)
  const address = '10.7.7.7'
  const newcomer = await cluster.add({}, 3)
  const conflicting = await cluster.createNode({ name: 'node1', address })
  await cluster.runUntilSettled(conflicting.gossip.join([getEndpoint(cluster.node(0))]))
  await cluster.runUntilSettled(newcomer.gossip.join([getEndpoint(cluster.node(0))]))
  await cluster.clock.advance(60_000)
  for (const node of [cluster.node(0), cluster.node(2)]) {
    const known = node.gossip.members().find(({ name }) => name === 'node1')
    assert.deepEqual([known?.address, known?.state], [cluster.node(1).address, 'alive'])
  }
  conflicting.gossip.close()
  cluster.close()
})

test('a rolling restart of ten members causes no suspicion, and each is absent only while it is down', async () => {
  const cluster = await SimMemberlistCluster.start(10)
  await cluster.clock.advance(2_000)

  for (let number = 0; number < 10; number++) {
    const old = cluster.node(number)
    await cluster.runUntilSettled(old.gossip.leave(500))
    cluster.crash(old)
    const others = cluster.nodes.filter((node) => node !== old)
    assert.ok(
      await cluster.clock.runUntil(() => others.every((node) => cluster.getMemberState(node, old) === 'left'), 1_000),
    )
    await cluster.clock.advance(2_000)

    const fresh = await cluster.add({ meta: Buffer.from('new') }, number)
    assert.ok((await cluster.runUntilSettled(fresh.gossip.join(others.map(getEndpoint)))) >= 8)
    assert.ok(
      await cluster.clock.runUntil(() => cluster.isConverged(), 1_000),
      `${fresh.name} must be alive again on all members`,
    )
  }

  await cluster.clock.advance(30_000)
  assert.ok(cluster.isConverged())
  assert.deepEqual([cluster.listTransitions('suspect'), cluster.listTransitions('dead')], [[], []])
  cluster.close()
})

test('a node that left can rejoin while only some members have removed its entry', async () => {
  for (const seed of [1, 2, 3, 4]) {
    const cluster = await SimMemberlistCluster.start(14, { seed })
    const old = cluster.node(13)
    for (const meta of ['starts', 'announces']) old.gossip.setMeta(Buffer.from(meta))
    await cluster.clock.advance(2_000)
    await cluster.runUntilSettled(old.gossip.leave(500))
    cluster.crash(old)
    const listNodesThatForgot = () =>
      cluster.nodes.filter((node) => node !== old && cluster.getMemberState(node, old) === undefined)
    assert.ok(await cluster.clock.runUntil(() => listNodesThatForgot().length >= 8, 60_000))
    const seeds = listNodesThatForgot().map(getEndpoint)
    assert.ok(seeds.length < 13, 'some members must still have the entry')
    const fresh = await cluster.add({}, 13)
    await cluster.runUntilSettled(fresh.gossip.join(seeds))
    assert.ok(await cluster.clock.runUntil(() => cluster.isConverged(), 3_000), `seed ${seed}`)
    cluster.close()
  }
})
