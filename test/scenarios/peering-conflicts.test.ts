// SPDX-License-Identifier: Apache-2.0
/** Another BGP daemon on the node, in simulated time. test/interop/bgp-conflict-cases.ts has real daemons. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Fault } from '../../src/lib/fault.ts'
import { sessionStates } from '../../src/programs/speaker/status/session-state.ts'
import { connected, NODE, PeeringNode, PeeringWorld, SPINE, spinePeer, TOR, torPeer } from './peering-world.ts'

const OTHER = { local: { address: NODE, port: 50_000 }, remote: { address: TOR, port: 179 }, deviceIndex: 0, dscp: 48 }
const countWarnings = (node: PeeringNode) => node.events().filter((event) => event === 'bgpSessionConflict').length
const readMessage = (node: PeeringNode) => [...sessionStates(node.peering.readings).values()][0]?.message ?? ''

test('Peering is not ready while the old FRR has the session, and connects within a second of its end', async () => {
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

test('Peering sends no BFD to a peer with a conflict, and connects to its other peers', async () => {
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

test('Peering checks again before a retry', async () => {
  const world = new PeeringWorld(torPeer())
  const node = await new PeeringNode(world).start()
  await world.until(() => node.events().includes('sessionFailed'), 10_000, 'the first attempt has failed')
  world.listForeignConnections = () => [OTHER]
  await world.router(TOR)
  await world.pass(20_000)
  assert.deepEqual([node.state(), node.sockets.dials.length, countWarnings(node)], ['bgpSessionConflict', 1, 1])
})

test('Peering sends no OPEN if the other daemon has connected while our dial was under way', async () => {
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

test('Peering warns of a connection beside its session only if two checks find it, and keeps the session', async () => {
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

test('Peering connects if the connections cannot be listed, and reports once that it did not check', async () => {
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
