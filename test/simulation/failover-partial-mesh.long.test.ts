// SPDX-License-Identifier: Apache-2.0
/** Tests Layer 2 failover in simulated time in a memberlist that is too large for a full BFD mesh. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { selectBfdMeshPeers } from '../../src/speaker/membership/bfd-mesh-peer-selection.ts'
import { FAST_DETECTOR, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

test('with the fast detector, when a node crashes together with all its BFD mesh peers, failover takes at most 2 s and moves no other address', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 34 }, FAST_DETECTOR)
  const victim = cluster.getOwner(cluster.ips[0] ?? '')
  const names = cluster.nodes.map(({ name }) => name)
  const meshPeers = selectBfdMeshPeers(victim.name, names)
  const dying = cluster.nodes.filter((node) => node === victim || meshPeers.includes(node.name))
  const others = cluster.ips.filter((ip) => !dying.some((node) => node.repliesToArp(ip)))
  const [lost, unaffected] = [
    cluster.startRecording(cluster.listOwnedAddresses(victim), 20),
    cluster.startRecording(others, 20),
  ]
  for (const node of dying) cluster.crash(node)
  await cluster.advance(2_500)
  assert.ok(lost.stop().maxUnansweredMs <= 2_000, `${lost.maxUnansweredMs} ms`)
  assert.deepEqual(
    [dying.length, lost.maxDuplicateMs, unaffected.stop().changeCount, cluster.countLogEvents('deathRefuted')],
    [7, 0, 0, 0],
  )
  assert.ok(cluster.hasUniqueOwners())

  // In a memberlist of this size, the peers replan only the Services that depend on the returning node.
  const restarted = await cluster.restart(names.indexOf(victim.name), FAST_DETECTOR)
  await cluster.advance(1_000)
  assert.deepEqual(
    [cluster.getOwner(cluster.ips[0] ?? '').name, cluster.findOwnershipViolations()],
    [restarted.name, []],
  )
})
