// SPDX-License-Identifier: Apache-2.0
/** Tests which nodes can join a memberlist, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lanBut, type Node, Ring } from './gossip-ring.ts'

const PORT = 7946
const KEY = new Uint8Array(32).fill(7)

function peerOf(node: Node): { address: string; port: number } {
  return { address: node.address, port: PORT }
}

test('50 nodes that join the same seed simultaneously converge within 5 s', async () => {
  const ring = new Ring(3)
  for (let i = 0; i < 50; i++) await ring.add({ meta: Buffer.from(`of ${i}`) })
  const startMs = ring.clock.monotonicMs()
  await ring.joinAll()
  assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 5_000 - ring.clock.monotonicMs() + startMs))
  const members = ring.node(49).gossip.members()
  assert.equal(Buffer.from(members.find(({ name }) => name === 'node17')?.meta ?? []).toString(), 'of 17')
  assert.deepEqual([ring.told('suspect'), ring.told('dead')], [[], []])

  // A restarted node queues a broadcast only about itself.
  ring.crash(ring.node(7))
  const { gossip } = await ring.add({}, 7)
  await ring.awaited(gossip.join([peerOf(ring.node(0))]))
  assert.deepEqual([gossip.members().length, gossip.counters().queued], [50, 1])
  ring.close()
})

test('join contacts all seeds concurrently, skips the local node and returns the number that replied', async () => {
  const ring = new Ring()
  for (let i = 0; i < 3; i++) await ring.add()
  const silent = { address: '10.9.9.9', port: PORT }
  const startMs = ring.clock.monotonicMs()
  const peers = [silent, ...ring.nodes.map(peerOf), silent, { address: '10.0.0.2', port: 1 }]
  const joined = await ring.awaited(ring.node(0).gossip.join(peers))
  assert.equal(joined, 2)
  assert.ok(ring.clock.monotonicMs() - startMs <= 10_001, 'join must take no longer than one connection timeout')
  assert.equal(await ring.awaited(ring.node(0).gossip.join([])), 0)
  ring.close()
})

for (const [what, theirs] of [
  ['a different key', { key: new Uint8Array(32).fill(8) }],
  ['no key', { key: null }],
  ['a different label', { key: KEY, label: 'other' }],
] as const) {
  test(`a node with ${what} can neither join the memberlist nor be joined by it`, async () => {
    const ring = await Ring.of(2, { key: KEY })
    const stranger = await ring.add(theirs)
    assert.equal(await ring.awaited(stranger.gossip.join([peerOf(ring.node(0))])), 0)
    assert.equal(await ring.awaited(ring.node(1).gossip.join([peerOf(stranger)])), 0)
    await ring.clock.advance(60_000)
    assert.equal(stranger.gossip.members().length, 1)
    assert.ok(ring.nodes.slice(0, 2).every(({ gossip }) => gossip.members().length === 2))
    const dropped = ring.nodes.flatMap(({ gossip }) => Object.values(gossip.counters().drops))
    assert.ok(
      dropped.some((drops) => drops > 0),
      'the rejected messages must be counted',
    )
    ring.close()
  })
}

test('nodes with the same key and label form one memberlist', async () => {
  const ring = await Ring.of(3, { key: KEY, label: 'metallb' })
  assert.ok(ring.isWhole())
  ring.close()
})

test('members with and without compression form one memberlist', async () => {
  const ring = await Ring.of(2, { key: KEY })
  const plain = await ring.add({ key: KEY, config: lanBut({ enableCompression: false }) })
  await ring.awaited(plain.gossip.join([peerOf(ring.node(0))]))
  assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 2_000))
  ring.close()
})

test('a member without metadata can join members that have metadata', async () => {
  const ring = await Ring.of(2, { meta: Buffer.from('{"some":true}') })
  const bare = await ring.add({ meta: new Uint8Array(0) })
  await ring.awaited(bare.gossip.join([peerOf(ring.node(0))]))
  assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 2_000))
  const lengths = ring
    .node(1)
    .gossip.members()
    .map(({ name, meta }) => [name, meta.length])
  assert.deepEqual(Object.fromEntries(lengths), { node0: 13, node1: 13, node2: 0 })
  ring.close()
})

test('memberlist rejects a second node with a name in use and keeps the original member', async () => {
  const ring = await Ring.of(3)
  const address = '10.7.7.7'
  const twin = await ring.add({}, 3)
  const double = await ring.addAt({ name: 'node1', address })
  await ring.awaited(double.gossip.join([peerOf(ring.node(0))]))
  await ring.awaited(twin.gossip.join([peerOf(ring.node(0))]))
  await ring.clock.advance(60_000)
  for (const node of [ring.node(0), ring.node(2)]) {
    const known = node.gossip.members().find(({ name }) => name === 'node1')
    assert.deepEqual([known?.address, known?.state], [ring.node(1).address, 'alive'])
  }
  double.gossip.close()
  ring.close()
})

test('a rolling restart of ten members causes no suspicion, and each is absent only while it is down', async () => {
  const ring = await Ring.of(10)
  await ring.clock.advance(2_000)
  for (let number = 0; number < 10; number++) {
    const old = ring.node(number)
    await ring.awaited(old.gossip.leave(500))
    ring.crash(old)
    const others = ring.nodes.filter((node) => node !== old)
    assert.ok(await ring.clock.runUntil(() => others.every((node) => ring.stateAt(node, old) === 'left'), 1_000))
    await ring.clock.advance(2_000)
    const fresh = await ring.add({ meta: Buffer.from('new') }, number)
    assert.ok((await ring.awaited(fresh.gossip.join(others.map(peerOf)))) >= 8)
    assert.ok(
      await ring.clock.runUntil(() => ring.isWhole(), 1_000),
      `${fresh.name} must be alive again on all members`,
    )
  }
  await ring.clock.advance(30_000)
  assert.ok(ring.isWhole())
  assert.deepEqual([ring.told('suspect'), ring.told('dead')], [[], []])
  ring.close()
})

test('a node that left can rejoin while only some members have removed its entry', async () => {
  for (const seed of [1, 2, 3, 4]) {
    const ring = await Ring.of(14, { seed })
    const old = ring.node(13)
    for (const word of ['starts', 'announces']) old.gossip.setMeta(Buffer.from(word))
    await ring.clock.advance(2_000)
    await ring.awaited(old.gossip.leave(500))
    ring.crash(old)
    const forgetful = () => ring.nodes.filter((node) => node !== old && ring.stateAt(node, old) === undefined)
    assert.ok(await ring.clock.runUntil(() => forgetful().length >= 8, 60_000))
    const asked = forgetful().map(peerOf)
    assert.ok(asked.length < 13, 'some members must still have the entry')
    const fresh = await ring.add({}, 13)
    await ring.awaited(fresh.gossip.join(asked))
    assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 3_000), `seed ${seed}`)
    ring.close()
  }
})
