// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the detection of another BGP daemon on the node, in simulated time. test/interop/bgp-conflict-cases.ts uses
 * real daemons.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Fault } from '../../src/lib/fault.ts'
import { sessionStates } from '../../src/programs/speaker/status/session-state.ts'
import { connected, NODE, PeeringNode, PeeringWorld, SPINE, spinePeer, TOR, torPeer } from './peering-world.ts'

const OTHER = { local: { address: NODE, port: 50_000 }, remote: { address: TOR, port: 179 }, deviceIndex: 0, dscp: 48 }
const countWarnings = (node: PeeringNode) => node.events().filter((event) => event === 'bgpSessionConflict').length
const readMessage = (node: PeeringNode) => [...sessionStates(node.peering.readings).values()][0]?.message ?? ''

test('the speaker is not ready while an old FRR holds the BGP session, and connects within a second after it closes', async () => {
  const world = new PeeringWorld(torPeer())
  await world.router(TOR)
  world.listForeignConnections = () => [OTHER]
  const node = await new PeeringNode(world).start()
  await world.pass(5000)
  assert.deepEqual([node.state(), node.sockets.dials.length, countWarnings(node)], ['bgpSessionConflict', 0, 1])
  assert.match(node.peering.lack ?? '', /waits for the first session with tor/)
  assert.match(readMessage(node), /between 10\.0\.0\.11 and 10\.0\.0\.1, .* spec\.sourceAddress/)
  world.listForeignConnections = () => []
  await world.until(() => node.isUp(), 1000, 'the session is up')
  assert.deepEqual([node.peering.lack, readMessage(node)], [null, ''])
})

test('the speaker sends no BFD to a peer with a BGP session conflict, and connects to its other peers', async () => {
  const metadata = { ...torPeer().metadata, name: 'fast' }
  const profile = { apiVersion: 'metallb.io/v1beta1', kind: 'BFDProfile', metadata, spec: {} }
  const world = new PeeringWorld(profile, torPeer({ bfdProfile: 'fast' }), spinePeer())
  await world.router(SPINE)
  world.listForeignConnections = () => [OTHER]
  const node = await new PeeringNode(world).start()
  await world.until(() => node.isUp('spine'), 5000, 'the other session is up')
  assert.deepEqual([node.state(), node.hasReflex], ['bgpSessionConflict', false])
  world.listForeignConnections = () => []
  await world.until(() => node.bfdStates().length === 1, 1000, 'BFD has started')
})

test('the speaker checks for a BGP session conflict again before each retry', async () => {
  const world = new PeeringWorld(torPeer())
  const node = await new PeeringNode(world).start()
  await world.until(() => node.events().includes('sessionFailed'), 10_000, 'the first attempt has failed')
  world.listForeignConnections = () => [OTHER]
  await world.router(TOR)
  await world.pass(20_000)
  assert.deepEqual([node.state(), node.sockets.dials.length, countWarnings(node)], ['bgpSessionConflict', 1, 1])
})

test('the speaker sends no OPEN if another BGP daemon connected while the dial was in progress', async () => {
  const world = new PeeringWorld(torPeer())
  await world.router(TOR)
  const node = new PeeringNode(world)
  world.listForeignConnections = () => (node.sockets.dials.length > 0 ? [OTHER] : [])
  await node.start()
  await world.pass(2000)
  const [view] = node.peering.readings.peers()
  assert.deepEqual(
    [node.state(), node.sockets.dials.length, view?.session.counters.sent.open],
    ['bgpSessionConflict', 1, 0],
  )
})

test('the speaker keeps its BGP session and warns of a conflicting connection only if two checks find it', async () => {
  const { world, node } = await connected()
  const once = [[OTHER]]
  world.listForeignConnections = () => once.pop() ?? []
  await world.pass(12_000)
  assert.deepEqual([once.length, countWarnings(node)], [0, 0])
  world.listForeignConnections = () => [OTHER]
  await world.pass(12_000)
  assert.deepEqual([node.state(), node.ups(), countWarnings(node)], ['Established', 1, 1])
  assert.match(readMessage(node), /the router may drop one of the two sessions/)
})

test('the speaker connects if it cannot list connections, and logs once that the conflict check was skipped', async () => {
  const world = new PeeringWorld(torPeer())
  await world.router(TOR)
  world.listForeignConnections = () => {
    throw new Fault({ code: 'system' }, 'cannot list')
  }
  const node = await new PeeringNode(world).start()
  await world.pass(12_000)
  assert(node.isUp())
  assert.equal(node.events().filter((event) => event === 'bgpSessionsNotChecked').length, 1)
  assert.match(node.peering.readings.conflictCheckFailure?.() ?? '', /^cannot list, so the speaker connects without/)
})
