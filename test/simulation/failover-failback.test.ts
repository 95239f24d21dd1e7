// SPDX-License-Identifier: Apache-2.0
/** Tests --l2-failback with complete speakers in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rankL2Candidates } from '../../src/plan/l2-election.ts'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'
import { SimUpstreamSpeaker } from '../framework/fake/upstream-speaker.ts'

const MANUAL = { electionOptions: { failback: 'manual' } } as const

const listOwners = (cluster: SimSpeakerCluster) => cluster.ips.map((ip) => cluster.listResponders(ip).join())

function listHashWinners(cluster: SimSpeakerCluster, candidates = cluster.nodes.map(({ name }) => name)) {
  return cluster.ips.map((ip) => rankL2Candidates({ candidates, ads: [], ip })[0])
}

/** Each function takes the node down and returns a function that brings it back. */
const OUTAGES: Record<string, (cluster: SimSpeakerCluster, node: SimSpeakerNode) => Promise<() => unknown>> = {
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
    await cluster.advance(4_000) // Its kernel still answers, so the memberlist decides.
    return () => cluster.resume(node)
  },
  async 'is cut off'(cluster, node) {
    cluster.isolate(node)
    return () => cluster.network.heal()
  },
}

for (const [outage, startOutage] of Object.entries(OUTAGES)) {
  test(`with manual failback, a node that ${outage} reclaims no addresses until failback is requested`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 12 }, MANUAL)
    assert.deepEqual(
      listOwners(cluster),
      listHashWinners(cluster),
      'a new cluster must elect the same owners as MetalLB',
    )
    const endOutage = await startOutage(cluster, cluster.getNode(0))
    await cluster.advance(DETECTOR_GRACE_MS + 4_000)
    const held = [1, 2].map((number) => cluster.listOwnedAddresses(cluster.getNode(number)))
    const holdsAll = () =>
      [1, 2].every((at) => cluster.listOwnedAddresses(cluster.getNode(at)).length === held[at - 1]?.length)
    await endOutage()
    assert.equal(await cluster.runUntil(() => !holdsAll(), 6_000), false, 'the other nodes must keep their addresses')
    assert.deepEqual(listOwners(cluster), listHashWinners(cluster, ['node1', 'node2']))
    assert.equal(cluster.getNode(1).speaker.view.members().size, 3)
    const record = cluster.startRecording(cluster.ips, 1)
    cluster.requestFailback(0)
    await cluster.advance(300)
    assert.deepEqual([listOwners(cluster), record.stop().maxUnansweredMs], [listHashWinners(cluster), 0])
  })
}

test('with a failback delay, a restarted node reports the pending failback and reclaims its addresses after the delay', async () => {
  const settings = { electionOptions: { failback: 20_000 } }
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2, services: 12 }, settings)
  await cluster.terminate(cluster.getNode(0))
  const node = await cluster.addSpeaker(0, settings)
  const reported: string[][] = []
  node.membership.failback?.onFindings((findings) => reported.push(findings.map(({ code }) => code)))
  await cluster.runUntilSettled(node.speaker.start())
  await cluster.advance(19_000)
  assert.deepEqual([cluster.listOwnedAddresses(node), reported], [[], [['failbackPending']]])
  await cluster.advance(2_000)
  assert.deepEqual([listOwners(cluster), reported], [listHashWinners(cluster), [['failbackPending'], []]])
})

test('with manual failback, a rejoining node moves no address, but takes over when no other node can', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 4, services: 20 }, MANUAL)
  for (const [number, node] of cluster.nodes.entries()) {
    await cluster.terminate(node)
    await cluster.advance(1_000)
    const before = listOwners(cluster)
    await cluster.restart(number, MANUAL)
    await cluster.advance(2_000)
    assert.deepEqual([listOwners(cluster), cluster.findOwnershipViolations()], [before, []])
  }
  cluster.setDrained(0)
  await cluster.advance(4_000)
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(1)), cluster.ips)
  cluster.crash(cluster.getNode(1))
  await cluster.advance(DETECTOR_GRACE_MS + 1_000)
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(2)), cluster.ips)
})

test("--l2-failback has no effect while a MetalLB speaker is a member: all 150 owners match MetalLB's election", async () => {
  const cluster = new SimSpeakerCluster({ nodes: 4, services: 150 })
  await cluster.start(Array.from({ length: 3 }, () => MANUAL))
  const upstream = await SimUpstreamSpeaker.join(cluster, 3)
  await cluster.advance(3_000)
  await cluster.terminate(cluster.getNode(0))
  await cluster.restart(0, MANUAL)
  await cluster.advance(3_000)
  assert.deepEqual(
    listOwners(cluster),
    cluster.ips.map((ip) => upstream.electOwner(ip)),
  )
})

for (const way of ['stop', 'hang', 'sleep'] as const) {
  for (const pauseMs of [12_000, 60_000]) {
    test(`with manual failback, a node keeps its addresses when its only peer resumes after a ${way} of ${pauseMs} ms`, async () => {
      const cluster = await SimSpeakerCluster.startAll({ nodes: 2, services: 12 }, MANUAL)
      const survivor = cluster.getNode(0)
      const own = cluster.listOwnedAddresses(survivor)
      await cluster.advance(2000)

      cluster[way](cluster.getNode(1))
      await cluster.advance(pauseMs)
      cluster.resume(cluster.getNode(1))

      const hasLostAddress = () => own.some((ip) => !survivor.repliesToArp(ip))
      assert.equal(await cluster.runUntil(hasLostAddress, 10_000), false)
      assert.deepEqual(cluster.findOwnershipViolations(), [])
    })
  }
}

test('with manual failback, a node that has reached its gateway but neither of its peers reclaims no addresses', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 12 }, MANUAL)
  const addresses = cluster.nodes.map(({ address }) => address)
  await cluster.advance(2000)

  cluster.network.partition(addresses.slice(0, 1), addresses.slice(1))
  await cluster.advance(20_000)
  cluster.network.heal()
  await cluster.advance(5000)

  assert.deepEqual(listOwners(cluster), listHashWinners(cluster, ['node1', 'node2']))
})
