// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the detection of another BGP daemon on the node, in simulated time. test/integration/interop/bgp-conflict.test.ts uses
 * real daemons.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OperationalError } from '../../src/lib/errors.ts'
import { buildSessionStates } from '../../src/speaker/status/bgp-session-state-content.ts'
import {
  buildSpinePeer,
  buildTorPeer,
  NODE_IPV4,
  PeeringNode,
  PeeringSimulation,
  SPINE_ADDRESS,
  startConnectedNode,
  TOR_ADDRESS,
} from '../framework/fake/peering-fixture.ts'

const FOREIGN_CONNECTION = {
  local: { address: NODE_IPV4, port: 50_000 },
  remote: { address: TOR_ADDRESS, port: 179 },
  deviceIndex: 0,
  dscp: 48,
}
const countWarnings = (node: PeeringNode) =>
  node.listLogEvents().filter((event) => event === 'bgpSessionConflict').length
const readMessage = (node: PeeringNode) => [...buildSessionStates(node.peering.stats).values()][0]?.message ?? ''

test('the speaker is not ready while an old FRR holds the BGP session, and connects within a second after it closes', async () => {
  const sim = new PeeringSimulation(buildTorPeer())
  await sim.startRouter(TOR_ADDRESS)
  sim.listForeignConnections = () => [FOREIGN_CONNECTION]
  const node = await new PeeringNode(sim).start()
  await sim.advance(5000)
  assert.deepEqual([node.getPeerState(), node.sockets.dials.length, countWarnings(node)], ['bgpSessionConflict', 0, 1])
  assert.match(node.peering.notReadyReason ?? '', /waits for the first session with tor/)
  assert.match(readMessage(node), /between 10\.0\.0\.11 and 10\.0\.0\.1\. .* spec\.sourceAddress/)
  sim.listForeignConnections = () => []
  await sim.waitUntil(() => node.isUp(), 1000, 'the session is up')
  assert.deepEqual([node.peering.notReadyReason, readMessage(node)], [null, ''])
})

test('the speaker sends no BFD to a peer with a BGP session conflict, and connects to its other peers', async () => {
  const metadata = { ...buildTorPeer().metadata, name: 'fast' }
  const profile = { apiVersion: 'metallb.io/v1beta1', kind: 'BFDProfile', metadata, spec: {} }
  const sim = new PeeringSimulation(profile, buildTorPeer({ bfdProfile: 'fast' }), buildSpinePeer())
  await sim.startRouter(SPINE_ADDRESS)
  sim.listForeignConnections = () => [FOREIGN_CONNECTION]
  const node = await new PeeringNode(sim).start()
  await sim.waitUntil(() => node.isUp('spine'), 5000, 'the other session is up')
  assert.deepEqual([node.getPeerState(), node.hasBfdFastPath], ['bgpSessionConflict', false])
  sim.listForeignConnections = () => []
  await sim.waitUntil(() => node.listBfdStates().length === 1, 1000, 'BFD has started')
})

test('the speaker checks for a BGP session conflict again before each retry', async () => {
  const sim = new PeeringSimulation(buildTorPeer())
  const node = await new PeeringNode(sim).start()
  await sim.waitUntil(() => node.listLogEvents().includes('sessionFailed'), 10_000, 'the first attempt has failed')
  sim.listForeignConnections = () => [FOREIGN_CONNECTION]
  await sim.startRouter(TOR_ADDRESS)
  await sim.advance(20_000)
  assert.deepEqual([node.getPeerState(), node.sockets.dials.length, countWarnings(node)], ['bgpSessionConflict', 1, 1])
})

test('the speaker sends no OPEN if another BGP daemon connected while the dial was in progress', async () => {
  const sim = new PeeringSimulation(buildTorPeer())
  await sim.startRouter(TOR_ADDRESS)
  const node = new PeeringNode(sim)
  sim.listForeignConnections = () => (node.sockets.dials.length > 0 ? [FOREIGN_CONNECTION] : [])
  await node.start()
  await sim.advance(2000)
  const [view] = node.peering.stats.peers()
  assert.deepEqual(
    [node.getPeerState(), node.sockets.dials.length, view?.session.counters.sent.open],
    ['bgpSessionConflict', 1, 0],
  )
})

test("the speaker keeps its BGP session, and warns of another process's connection to the peer only if two checks find it", async () => {
  const { sim, node } = await startConnectedNode()
  const once = [[FOREIGN_CONNECTION]]
  sim.listForeignConnections = () => once.pop() ?? []
  await sim.advance(12_000)
  assert.deepEqual([once.length, countWarnings(node)], [0, 0])
  sim.listForeignConnections = () => [FOREIGN_CONNECTION]
  await sim.advance(12_000)
  assert.deepEqual([node.getPeerState(), node.countEstablished(), countWarnings(node)], ['Established', 1, 1])
  assert.match(readMessage(node), /The router may drop one of the two sessions/)
})

test('the speaker connects if it cannot list connections, and logs once that the conflict check was skipped', async () => {
  const sim = new PeeringSimulation(buildTorPeer())
  await sim.startRouter(TOR_ADDRESS)
  sim.listForeignConnections = () => {
    throw new OperationalError({ code: 'system' }, 'cannot list')
  }
  const node = await new PeeringNode(sim).start()
  await sim.advance(12_000)
  assert(node.isUp())
  assert.equal(node.listLogEvents().filter((event) => event === 'bgpSessionsNotChecked').length, 1)
  assert.match(
    node.peering.stats.conflictCheckFailure?.() ?? '',
    /^The speaker connects without .* failed: cannot list\./,
  )
})
