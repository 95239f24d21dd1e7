// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that draining and undraining a node by annotation never leaves an address unannounced. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'
import { PlainMember } from '../sim/speaker-node-plain.ts'

/** Maximum time in milliseconds for which both nodes announce an address during a handover. */
const HANDOVER_MS = 3_100

for (const [nodes, loss] of [
  [2, 0],
  [10, 0],
  [5, 0.2],
] as const) {
  test(`draining and undraining one of ${nodes} nodes with ${loss * 100} % packet loss leaves no address unannounced`, async () => {
    const cluster = await SpeakerCluster.of({ nodes, seed: nodes })
    cluster.network.setLoss('*', '*', loss)
    const drained = cluster.ownerOf(cluster.ips[0] ?? '')
    const number = cluster.nodes.indexOf(drained)
    const owned = cluster.ownedBy(drained)
    const record = cluster.record(cluster.ips, 1)
    cluster.drain(number)
    await cluster.advance(5_000)
    assert.deepEqual([cluster.ownedBy(drained), cluster.notOwnedOnce()], [[], []])
    assert.ok(record.severalMs <= HANDOVER_MS, `${record.severalMs} ms`)
    cluster.drain(number, false)
    await cluster.advance(5_000)
    assert.deepEqual([cluster.ownedBy(drained), cluster.notOwnedOnce()], [owned, []])
    assert.equal(record.end().nobodyMs, 0)
    assert.ok(record.severalMs <= 2 * HANDOVER_MS, `${record.severalMs} ms`)
  })
}

for (const drainedMs of [100, 1_000, 2_900, 10_000]) {
  test(`a node that is undrained after ${drainedMs} ms sends gratuitous ARP for its reclaimed addresses`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3 })
    await cluster.advance(10_000) // Wait until the initial gratuitous ARP announcements have ended.
    const node = cluster.ownerOf(cluster.ips[0] ?? '')
    const owned = cluster.ownedBy(node)
    cluster.drain(cluster.nodes.indexOf(node))
    await cluster.advance(drainedMs)
    cluster.drain(cluster.nodes.indexOf(node), false)
    await cluster.advance(HANDOVER_MS)
    assert.ok(await cluster.ownedOnceWithin(1_000))
    const before = owned.map((ip) => node.announced(ip))
    await cluster.advance(5_000)
    assert.deepEqual(cluster.ownedBy(node), owned)
    for (const [at, ip] of owned.entries()) assert.ok(node.announced(ip) > (before[at] ?? 0), ip)
  })
}

test('a speaker that restarts on a drained node announces nothing', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const record = cluster.record(cluster.ips, 1)
  cluster.drain(0)
  await cluster.advance(5_000)
  const { severalMs } = record
  await cluster.terminate(cluster.node(0))
  await cluster.restart(0)
  await cluster.advance(5_000)
  assert.deepEqual([cluster.ownedBy(cluster.node(0)), cluster.notOwnedOnce()], [[], []])
  assert.equal(record.end().nobodyMs, 0)
  assert.equal(record.severalMs, severalMs, 'the restart must not move any address')
})

test('draining all nodes at once leaves every address with its owner', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const owners = cluster.ips.map((ip) => cluster.answering(ip))
  const record = cluster.record(cluster.ips, 1)
  for (const number of [0, 1, 2]) cluster.drain(number)
  await cluster.advance(5_000)
  assert.deepEqual(
    cluster.ips.map((ip) => cluster.answering(ip)),
    owners,
  )
  assert.equal(record.end().nobodyMs, 0)
})

test('a drained node announces again when the last other node crashes', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 2 })
  cluster.drain(0)
  await cluster.advance(5_000)
  cluster.crash(cluster.node(1))
  await cluster.advance(1_000)
  assert.deepEqual(cluster.ownedBy(cluster.node(0)), cluster.ips)
})

// The legacy speaker expects the drained node to announce, so only a metallb-ts speaker may take over.
for (const [name, ours] of [
  ['a drained node hands its addresses to another metallb-ts speaker', 2],
  ['a drained node keeps its addresses if it is the only metallb-ts speaker', 1],
] as const) {
  test(`with a legacy MetalLB speaker in the memberlist, ${name}`, async () => {
    const cluster = new SpeakerCluster({ nodes: ours + 1, services: 12 })
    await cluster.start(Array.from({ length: ours }, () => ({})))
    const plain = await PlainMember.join(cluster, ours)
    await cluster.advance(3_000)
    const theirs = cluster.ips.filter((ip) => plain.answers(ip))
    const mine = cluster.ownedBy(cluster.node(0))
    const record = cluster.record(cluster.ips, 1)
    cluster.drain(0)
    await cluster.advance(5_000)
    assert.deepEqual([cluster.notOwnedOnce(), record.end().nobodyMs], [[], 0])
    assert.deepEqual(
      cluster.ips.filter((ip) => plain.answers(ip)),
      theirs,
    )
    assert.deepEqual(cluster.ownedBy(cluster.node(0)), ours > 1 ? [] : mine)
  })
}
