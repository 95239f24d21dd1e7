// SPDX-License-Identifier: Apache-2.0
/**
 * Tests speakers with different memberlist keys in simulated time. They form two memberlists (split brain), both
 * announce, and all log the cause.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { SimSpeakerCluster, type SpeakerNodeSettings } from '../framework/fake/speaker-cluster.ts'

const CLUSTER_KEY = { key: new Uint8Array(32).fill(7) }

const MISMATCHED_KEYS: Readonly<{ description: string; settings: SpeakerNodeSettings }>[] = [
  { description: 'a different memberlist key', settings: { key: new Uint8Array(32).fill(8) } },
  { description: 'no memberlist key', settings: { key: null } },
]
for (const { description, settings } of MISMATCHED_KEYS) {
  test(`a node with ${description} announces every address itself, and all nodes log the split brain within a minute`, async () => {
    const cluster = new SimSpeakerCluster({ nodes: 3 })
    await cluster.start([CLUSTER_KEY, CLUSTER_KEY, settings])
    await cluster.advance(65_000)
    assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(2)), cluster.ips)
    const majority = cluster.nodes.slice(0, 2)
    assert.ok(cluster.ips.every((ip) => majority.filter((node) => node.repliesToArp(ip)).length === 1))
    const warningCounts = cluster.nodes.map(
      ({ log }) => log.filter(({ event }) => event === 'memberlistKeyMismatch').length,
    )
    assert.deepEqual(warningCounts, [1, 1, 1])
  })
}

test('a speaker that restarts with a different memberlist key logs the split brain within seconds', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, CLUSTER_KEY)
  await cluster.terminate(cluster.getNode(2))
  await cluster.advance(1_000)
  const { log } = await cluster.restart(2, { key: new Uint8Array(32).fill(8) })
  await cluster.advance(5_000)
  assert.equal(log.filter(({ event }) => event === 'memberlistKeyMismatch').length, 1)
})

test('speakers with the same key form one memberlist and detect a crash within the grace period plus 410 ms', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, CLUSTER_KEY)
  const record = cluster.startRecording()
  cluster.crash(cluster.getOwner(cluster.ips[0] ?? ''))
  await cluster.advance(DETECTOR_GRACE_MS + 1_000)
  assert.ok(record.stop().maxUnansweredMs <= DETECTOR_GRACE_MS + 410)
  assert.deepEqual([cluster.findOwnershipViolations(), cluster.countLogEvents('memberlistKeyMismatch')], [[], 0])
})
