// SPDX-License-Identifier: Apache-2.0
/**
 * Tests speakers with different memberlist keys in simulated time. They form two memberlists (split brain), both
 * announce, and all log the cause.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type NodeSettings, SpeakerCluster } from '../sim/speaker-node-cluster.ts'

const OURS = { key: new Uint8Array(32).fill(7) }

const OTHERS: [string, NodeSettings][] = [
  ['a different memberlist key', { key: new Uint8Array(32).fill(8) }],
  ['no memberlist key', { key: null }],
]
for (const [what, settings] of OTHERS) {
  test(`a node with ${what} announces every address itself, and all nodes log the split brain within a minute`, async () => {
    const cluster = new SpeakerCluster({ nodes: 3 })
    await cluster.start([OURS, OURS, settings])
    await cluster.advance(65_000)
    assert.deepEqual(cluster.ownedBy(cluster.node(2)), cluster.ips)
    const ours = cluster.nodes.slice(0, 2)
    assert.ok(cluster.ips.every((ip) => ours.filter((node) => node.answers(ip)).length === 1))
    const told = cluster.nodes.map(({ log }) => log.filter(({ event }) => event === 'otherRing').length)
    assert.deepEqual(told, [1, 1, 1])
  })
}

test('a speaker that restarts with a different memberlist key logs the split brain within seconds', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 }, OURS)
  await cluster.terminate(cluster.node(2))
  await cluster.advance(1_000)
  const { log } = await cluster.restart(2, { key: new Uint8Array(32).fill(8) })
  await cluster.advance(5_000)
  assert.equal(log.filter(({ event }) => event === 'otherRing').length, 1)
})

test('speakers with the same key form one memberlist and detect a crash within 410 ms', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 }, OURS)
  const record = cluster.record()
  cluster.crash(cluster.ownerOf(cluster.ips[0] ?? ''))
  await cluster.advance(1_000)
  assert.ok(record.end().nobodyMs <= 410)
  assert.deepEqual([cluster.notOwnedOnce(), cluster.said('otherRing')], [[], 0])
})
