// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the speaker's BGP readiness. A rolling update proceeds when a speaker is ready, so it must first have
 * advertised its routes again.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildBfdProfile } from '../framework/builders/model/kube-objects.ts'
import {
  buildSpinePeer,
  buildTorPeer,
  NODE_IPV4,
  PeeringNode,
  PeeringSimulation,
  SERVICE_PREFIX,
  SPINE_ADDRESS,
  TOR_ADDRESS,
} from '../framework/fake/peering-fixture.ts'

test('a speaker becomes ready when every BGP session is established and has its routes', async () => {
  const sim = new PeeringSimulation(buildTorPeer(), buildSpinePeer())
  const node = new PeeringNode(sim)
  assert.equal(node.peering.notReadyReason, null)
  const tor = (await sim.startRouter(TOR_ADDRESS)).getSession(NODE_IPV4)
  await node.start()
  await sim.waitUntil(() => node.isUp(), 1000, 'the first session is up')
  assert.equal(node.peering.notReadyReason, 'waits for the first session with spine')
  await sim.startRouter(SPINE_ADDRESS)
  await sim.waitUntil(() => node.peering.notReadyReason === null, 5000, 'both sessions are up')
  assert.ok(node.isUp('spine'))
  assert.ok(tor.prefixes.includes(SERVICE_PREFIX))
})

test("an unreachable router delays the speaker's readiness by only 10 s", async () => {
  const sim = new PeeringSimulation(buildTorPeer())
  const node = await new PeeringNode(sim).start()
  await sim.advance(9900)
  assert.equal(node.peering.notReadyReason, 'waits for the first session with tor')
  await sim.advance(200)
  assert.equal(node.peering.notReadyReason, null)
})

test('a speaker is not ready while strictStart delays its first session', async () => {
  const sim = new PeeringSimulation(
    buildBfdProfile('strict', { strictStart: true }),
    buildTorPeer({ bfdProfile: 'strict' }),
  )
  const node = await new PeeringNode(sim).start()
  await sim.advance(9900)
  assert.equal(node.peering.notReadyReason, 'waits for the first session with tor')
})

test('a speaker without BGPPeers is ready immediately', async () => {
  const node = await new PeeringNode(new PeeringSimulation()).start()
  assert.equal(node.peering.notReadyReason, null)
})
