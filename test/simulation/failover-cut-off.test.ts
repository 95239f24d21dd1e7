// SPDX-License-Identifier: Apache-2.0
/** Tests a node whose link keeps its carrier but briefly passes nothing, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { FAST_DETECTOR, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'

/** Cuts a node off for `cutMs`. */
async function cutOff(cluster: SimSpeakerCluster, node: SimSpeakerNode, cutMs: number): Promise<void> {
  cluster.isolate(node)
  await cluster.advance(cutMs)
  cluster.network.heal()
  await cluster.advance(3000)
}

const CUTS = [
  { nodes: 3, cutsMs: [700, 700, 2000] },
  { nodes: 5, cutsMs: [700] },
  // Some sessions expire, and others are saved by the returning link.
  { nodes: 3, cutsMs: [310, 330, 350, 370, 390] },
]
// The grace period would hide a wrong verdict after such short cuts.
for (const { nodes, cutsMs } of CUTS) {
  test(`one of ${nodes} nodes that is cut off for ${cutsMs.join(', ')} ms claims no address of another node`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes, services: 12 }, FAST_DETECTOR)
    const node = cluster.getOwner(cluster.ips[0] ?? '')
    const own = cluster.listOwnedAddresses(node)
    const foreign = cluster.startRecording(cluster.ips.filter((ip) => !own.includes(ip)))
    for (const cutMs of cutsMs) await cutOff(cluster, node, cutMs)
    assert.deepEqual(
      [foreign.stop().changeCount, cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()],
      [0, own, []],
    )
  })
}

test('a node that was cut off sends gratuitous ARP for its own addresses, which its peers have announced meanwhile', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  const [ip = ''] = cluster.ips
  const node = cluster.getOwner(ip)
  await cluster.advance(3000)
  const before = node.countGratuitous(ip)
  await cutOff(cluster, node, DETECTOR_GRACE_MS + 700)
  assert.ok(node.countGratuitous(ip) > before)
})

test("one of two nodes that was cut off for 700 ms sends no gratuitous ARP for its peer's addresses afterwards", async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, FAST_DETECTOR)
  const node = cluster.getNode(0)
  const [ip = ''] = cluster.listOwnedAddresses(cluster.getNode(1))
  cluster.isolate(node)
  await cluster.advance(700)
  const lost = node.countGratuitous(ip)
  cluster.network.heal()
  assert.equal(await cluster.runUntil(() => node.countGratuitous(ip) > lost, 3000), false)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('with --l2-failback=manual, a node that was cut off beyond the grace period leaves its addresses to its successors', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, { electionOptions: { failback: 'manual' } })
  const node = cluster.getOwner(cluster.ips[0] ?? '')
  await cutOff(cluster, node, DETECTOR_GRACE_MS + 1500)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [[], []])
})

test('a node whose two peers crash together keeps its addresses, and gets theirs within the grace period plus 460 ms', async (context) => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  const own = cluster.startRecording(cluster.listOwnedAddresses(cluster.getNode(0)), 50)
  for (const peer of cluster.nodes.slice(1)) cluster.crash(peer)
  const crashedMs = cluster.clock.monotonicMs()
  assert.ok(await cluster.waitForUniqueOwners(DETECTOR_GRACE_MS + 460))
  context.diagnostic(`all addresses were answered after ${cluster.clock.monotonicMs() - crashedMs} ms`)
  assert.equal(own.stop().changeCount, 0)
})
