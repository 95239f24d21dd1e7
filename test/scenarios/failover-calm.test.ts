// SPDX-License-Identifier: Apache-2.0
/** --l2-failback with whole speakers, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rankingOf } from '../../src/plan/election.ts'
import type { SpeakerNode } from '../sim/speaker-node.ts'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'
import { PlainMember } from '../sim/speaker-node-plain.ts'

const MANUAL = { calm: { failback: 'manual' } } as const

const ownersIn = (cluster: SpeakerCluster) => cluster.ips.map((ip) => cluster.answering(ip).join())

function byHash(cluster: SpeakerCluster, candidates = cluster.nodes.map(({ name }) => name)) {
  return cluster.ips.map((ip) => rankingOf({ candidates, ads: [], ip })[0])
}

/** Each function takes the node down and returns a function that brings it back. */
const ABSENCES: Record<string, (cluster: SpeakerCluster, node: SpeakerNode) => Promise<() => unknown>> = {
  async crashes(cluster, node) {
    cluster.crash(node)
    return () => cluster.restart(0, MANUAL)
  },
  async 'is restarted'(cluster, node) {
    await cluster.terminate(node)
    return () => cluster.restart(0, MANUAL)
  },
  async 'is frozen'(cluster, node) {
    cluster.stop(node)
    return () => cluster.goOn(node)
  },
  async 'is cut off'(cluster, node) {
    cluster.cutOff(node)
    return () => cluster.network.heal()
  },
}

for (const [what, takeAway] of Object.entries(ABSENCES)) {
  test(`with manual failback, a node that ${what} reclaims no addresses until failback is requested`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3, services: 12 }, MANUAL)
    assert.deepEqual(ownersIn(cluster), byHash(cluster), 'a new cluster must elect the same owners as MetalLB')
    const bringBack = await takeAway(cluster, cluster.node(0))
    await cluster.advance(4_000)
    const held = [1, 2].map((number) => cluster.ownedBy(cluster.node(number)))
    const holdsAll = () => [1, 2].every((at) => cluster.ownedBy(cluster.node(at)).length === held[at - 1]?.length)
    await bringBack()
    assert.equal(await cluster.until(() => !holdsAll(), 6_000), false, 'the other nodes must keep their addresses')
    assert.deepEqual(ownersIn(cluster), byHash(cluster, ['node1', 'node2']))
    assert.equal(cluster.node(1).speaker.view.members().size, 3)
    const record = cluster.record(cluster.ips, 1)
    cluster.settle(0)
    await cluster.advance(300)
    assert.deepEqual([ownersIn(cluster), record.end().nobodyMs], [byHash(cluster), 0])
  })
}

test('with a failback delay, a restarted node reports the pending failback and reclaims its addresses after the delay', async () => {
  const settings = { calm: { failback: 20_000 } }
  const cluster = await SpeakerCluster.of({ nodes: 2, services: 12 }, settings)
  await cluster.terminate(cluster.node(0))
  const node = await cluster.add(0, settings)
  const told: string[][] = []
  node.membership.failback?.onFindings((findings) => told.push(findings.map(({ code }) => code)))
  await cluster.awaited(node.speaker.start())
  await cluster.advance(19_000)
  assert.deepEqual([cluster.ownedBy(node), told], [[], [['nodeWaits']]])
  await cluster.advance(2_000)
  assert.deepEqual([ownersIn(cluster), told], [byHash(cluster), [['nodeWaits'], []]])
})

test('with manual failback, a rejoining node moves no address, but takes over when no other node can', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 4, services: 20 }, MANUAL)
  for (const [number, node] of cluster.nodes.entries()) {
    await cluster.terminate(node)
    await cluster.advance(1_000)
    const before = ownersIn(cluster)
    await cluster.restart(number, MANUAL)
    await cluster.advance(2_000)
    assert.deepEqual([ownersIn(cluster), cluster.notOwnedOnce()], [before, []])
  }
  cluster.drain(0)
  await cluster.advance(4_000)
  assert.deepEqual(cluster.ownedBy(cluster.node(1)), cluster.ips)
  cluster.crash(cluster.node(1))
  await cluster.advance(1_000)
  assert.deepEqual(cluster.ownedBy(cluster.node(2)), cluster.ips)
})

test("--l2-failback has no effect while a MetalLB speaker is a member: all 150 owners match MetalLB's election", async () => {
  const cluster = new SpeakerCluster({ nodes: 4, services: 150 })
  await cluster.start(Array.from({ length: 3 }, () => MANUAL))
  const plain = await PlainMember.join(cluster, 3)
  await cluster.advance(3_000)
  await cluster.terminate(cluster.node(0))
  await cluster.restart(0, MANUAL)
  await cluster.advance(3_000)
  assert.deepEqual(
    ownersIn(cluster),
    cluster.ips.map((ip) => plain.winnerOf(ip)),
  )
})
