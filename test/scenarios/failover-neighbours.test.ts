// SPDX-License-Identifier: Apache-2.0
/** A ring that is too large for all to watch each other, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { watchPeers } from '../../src/programs/speaker/ring/watch-peers.ts'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'

test('a node crashes together with all that watch it: others answer within 2 s, and no live node loses an address', async () => {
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

  // In a ring of this size, the others plan only the Services that the returning node touches.
  const back = await cluster.restart(names.indexOf(victim.name))
  await cluster.advance(1_000)
  assert.deepEqual([cluster.ownerOf(cluster.ips[0] ?? '').name, cluster.notOwnedOnce()], [back.name, []])
})
