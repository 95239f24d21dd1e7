// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the speaker's BGP readiness. A rolling update proceeds when a speaker is ready, so it must first have
 * advertised its routes again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NODE, PeeringNode, PeeringWorld, PREFIX, SPINE, spinePeer, TOR, torPeer } from './peering-world.ts'

test('a speaker becomes ready when every BGP session is established and has its routes', async () => {
  const world = new PeeringWorld(torPeer(), spinePeer())
  const node = new PeeringNode(world)
  assert.equal(node.peering.lack, null)
  const tor = (await world.router(TOR)).of(NODE)
  await node.start()
  await world.until(() => node.isUp(), 1000, 'the first session is up')
  assert.equal(node.peering.lack, 'waits for the first session with spine')
  await world.router(SPINE)
  await world.until(() => node.peering.lack === null, 5000, 'both sessions are up')
  assert.ok(node.isUp('spine'))
  assert.ok(tor.prefixes.includes(PREFIX))
})

test("an unreachable router delays the speaker's readiness by only 10 s", async () => {
  const world = new PeeringWorld(torPeer())
  const node = await new PeeringNode(world).start()
  await world.pass(9900)
  assert.equal(node.peering.lack, 'waits for the first session with tor')
  await world.pass(200)
  assert.equal(node.peering.lack, null)
})

test('a speaker without BGPPeers is ready immediately', async () => {
  const node = await new PeeringNode(new PeeringWorld()).start()
  assert.equal(node.peering.lack, null)
})
