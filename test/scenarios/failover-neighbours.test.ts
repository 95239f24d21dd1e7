// SPDX-License-Identifier: Apache-2.0
/** Tests Layer 2 failover in simulated time in a memberlist that is too large for a full BFD mesh. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { watchPeers } from '../../src/programs/speaker/ring/watch-peers.ts'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'

test('when a node crashes together with all its BFD mesh peers, failover takes at most 2 s and moves no other address', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 34 })
  const victim = cluster.ownerOf(cluster.ips[0] ?? '')
  const names = cluster.nodes.map(({ name }) => name)
  const watchers = watchPeers(victim.name, names)
  const dying = cluster.nodes.filter((node) => node === victim || watchers.includes(node.name))
  const others = cluster.ips.filter((ip) => !dying.some((node) => node.answers(ip)))
  const [lost, kept] = [cluster.record(cluster.ownedBy(victim), 20), cluster.record(others, 20)]
  for (const node of dying) cluster.crash(node)
  await cluster.advance(2_500)
  assert.ok(lost.end().nobodyMs <= 2_000, `${lost.nobodyMs} ms`)
  assert.deepEqual([dying.length, lost.severalMs, kept.end().changes, cluster.said('accused')], [7, 0, 0, 0])
  assert.ok(cluster.isOwnedOnce())

  // In a memberlist of this size, the peers replan only the Services that depend on the returning node.
  const back = await cluster.restart(names.indexOf(victim.name))
  await cluster.advance(1_000)
  assert.deepEqual([cluster.ownerOf(cluster.ips[0] ?? '').name, cluster.notOwnedOnce()], [back.name, []])
})
