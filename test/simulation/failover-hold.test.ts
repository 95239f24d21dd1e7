// SPDX-License-Identifier: Apache-2.0
/** Tests that a speaker announces no address that belongs to a peer: around a loss of carrier, and during a drain. */
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { DRAIN_OVERLAP_MS } from '../../src/speaker/standing/drain.ts'
import { BFD_MESH_CONFIG, FAST_DETECTOR, type LinkSpec, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'
import { readAnnouncedAddress } from './random-faults/client-network.ts'

const NO_CARRIER = { name: 'eth0', carrier: false }
const SECOND_LINK = { name: 'eth1', addresses: [{ address: '10.20.255.1', prefixBits: 16 }] }

/** Starts a cluster, and waits until its first announcements and their rate limit have ended. */
async function startQuietCluster(nodes: number, links: readonly LinkSpec[] = ['eth0']): Promise<SimSpeakerCluster> {
  const cluster = await SimSpeakerCluster.startAll({ nodes, services: 40 }, { ...FAST_DETECTOR, links })
  await cluster.advance(40_000)
  return cluster
}

/** Like `startQuietCluster`, but the switches drop the roll call, so that only the holds protect the peers. */
async function startWithoutRollCall(nodes: number, links: readonly LinkSpec[]): Promise<SimSpeakerCluster> {
  const cluster = await startQuietCluster(nodes, links)
  cluster.rollCall.passes = () => false
  return cluster
}

/** Returns a live set of the addresses that a node announces from now on. */
function recordAnnouncements(node: SimSpeakerNode): ReadonlySet<string> {
  const announced = new Set<string>()
  node.neighborFastPath.onSend = (_, frame) => announced.add(readAnnouncedAddress(frame))
  return announced
}

/** Makes real time pass so quickly that a speaker plans only three Services in one time slice. */
function slowDownPlanning(t: TestContext): void {
  let realMs = performance.now()
  t.mock.method(performance, 'now', () => (realMs += 2))
}

/** Lets the BFD sessions expire and return, after which each speaker wants to announce its addresses again. */
async function flapBfd(cluster: SimSpeakerCluster): Promise<void> {
  cluster.network.onDatagram = ({ to }) => to.port === BFD_MESH_CONFIG.port
  await cluster.advance(600)

  cluster.network.onDatagram = () => false
}

for (const { name, links, linksDuringReset } of [
  { name: 'its only card is reset', links: ['eth0'], linksDuringReset: [NO_CARRIER] },
  { name: 'the driver of its only card is reloaded', links: ['eth0'], linksDuringReset: [] },
  { name: 'one of its two cards is reset', links: ['eth0', SECOND_LINK], linksDuringReset: [NO_CARRIER, SECOND_LINK] },
]) {
  test(`a node that has claimed all addresses announces only its own after ${name}`, async (t) => {
    const cluster = await startWithoutRollCall(3, links)
    const node = cluster.getNode(0)
    const own = cluster.listOwnedAddresses(node)

    cluster.isolate(node)
    await cluster.advance(30_000)
    assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)

    cluster.setLinks(node, linksDuringReset)
    await cluster.advance(10_000)

    slowDownPlanning(t)
    const announced = recordAnnouncements(node)
    cluster.network.heal()
    cluster.setLinks(node, links)
    await cluster.advance(2000)

    assert.deepEqual(announced, new Set(own))
  })
}

/** Pulls the cable that connects a node to its peers. Its second link still reaches the clients. */
function pullClusterCable(cluster: SimSpeakerCluster, node: SimSpeakerNode): void {
  cluster.isolate(node)
  cluster.setLinks(node, [NO_CARRIER, SECOND_LINK])
}

test('without the roll call, one of three nodes answers but does not announce while its link to the cluster has no carrier', async () => {
  const cluster = await startWithoutRollCall(3, ['eth0', SECOND_LINK])
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  const announced = recordAnnouncements(node)

  pullClusterCable(cluster, node)
  await cluster.advance(90_000)
  assert.deepEqual(announced, new Set())
  assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)

  cluster.network.heal()
  cluster.setLinks(node, ['eth0', SECOND_LINK])
  await cluster.advance(2000)
  assert.deepEqual(announced, new Set(own))
})

test('without the roll call, a speaker that starts while its link to a cluster of three has no carrier announces nothing', async () => {
  const cluster = await startWithoutRollCall(3, ['eth0', SECOND_LINK])
  cluster.crash(cluster.getNode(0))
  const node = await cluster.addSpeaker(0, { ...FAST_DETECTOR, links: [NO_CARRIER, SECOND_LINK] })
  const announced = recordAnnouncements(node)

  cluster.isolate(node)
  await cluster.runUntilSettled(node.speaker.start())
  await cluster.advance(30_000)

  assert.deepEqual(announced, new Set())
  assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
})

test("one of two nodes announces its dead peer's addresses, although their link has no carrier", async () => {
  const cluster = await startQuietCluster(2, ['eth0', SECOND_LINK])
  const node = cluster.getNode(0)
  const addressesOfPeer = new Set(cluster.listOwnedAddresses(cluster.getNode(1)))
  const announced = recordAnnouncements(node)

  cluster.crash(cluster.getNode(1))
  pullClusterCable(cluster, node)
  await cluster.advance(7000)

  assert.deepEqual(addressesOfPeer.difference(announced), new Set())
})

test('a node whose link to the cluster has no carrier announces when only two Nodes are left', async () => {
  const cluster = await startQuietCluster(3, ['eth0', SECOND_LINK])
  const node = cluster.getNode(0)
  for (const peer of cluster.nodes.slice(1)) cluster.crash(peer)
  pullClusterCable(cluster, node)
  await cluster.advance(30_000)

  const announced = recordAnnouncements(node)
  cluster.api.delete('Node', '', cluster.getNode(2).name)
  await cluster.advance(3000)

  assert.deepEqual(announced, new Set(cluster.ips))
})

test('a node whose carrier returns does not announce the addresses of a peer that has joined meanwhile', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 40 })
  await cluster.start([FAST_DETECTOR, FAST_DETECTOR])
  const node = cluster.getNode(0)

  const newcomer = await cluster.addSpeaker(2, FAST_DETECTOR)
  cluster.isolate(node)
  cluster.setLinks(node, [NO_CARRIER])
  await cluster.runUntilSettled(newcomer.speaker.start())
  await cluster.advance(10_000)

  const announced = recordAnnouncements(node)
  cluster.network.heal()
  cluster.setLinks(node, ['eth0'])
  await cluster.advance(2000)

  assert.deepEqual(announced, new Set(cluster.listOwnedAddresses(node)))
})

for (const nodes of [1, 3]) {
  test(`one of ${nodes} nodes announces within 100 ms of its carrier's return if no peer is missing`, async () => {
    const cluster = await startQuietCluster(nodes)
    const node = cluster.getNode(0)
    const own = cluster.listOwnedAddresses(node)

    cluster.isolate(node)
    cluster.setLinks(node, [NO_CARRIER])
    await cluster.advance(10_000)

    const announced = recordAnnouncements(node)
    cluster.network.heal()
    cluster.setLinks(node, ['eth0'])
    await cluster.advance(100)

    assert.deepEqual(announced, new Set(own))
  })
}

test('a node whose peer stays missing answers when its carrier returns, and announces 5 s later', async () => {
  const cluster = await startQuietCluster(2)
  const node = cluster.getNode(0)
  cluster.crash(cluster.getNode(1))
  await cluster.advance(10_000)
  cluster.setLinks(node, [NO_CARRIER])
  await cluster.advance(1000)

  const announced = recordAnnouncements(node)
  cluster.setLinks(node, ['eth0'])
  await cluster.advance(4990)
  assert.deepEqual(announced, new Set())
  assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)

  await cluster.advance(20)
  assert.deepEqual(announced, new Set(cluster.ips))
})

test('a node whose memberlist link keeps flapping still announces the addresses of a dead peer', async () => {
  const cluster = await startQuietCluster(2, ['eth0', SECOND_LINK])
  const node = cluster.getNode(0)
  const announced = recordAnnouncements(node)
  const addressesOfPeer = new Set(cluster.listOwnedAddresses(cluster.getNode(1)))
  assert.ok(addressesOfPeer.size > 0)

  cluster.crash(cluster.getNode(1))
  for (let flaps = 0; flaps < 8; flaps++) {
    cluster.setLinks(node, [NO_CARRIER, SECOND_LINK])
    await cluster.advance(1000)
    cluster.setLinks(node, ['eth0', SECOND_LINK])
    await cluster.advance(1000)
  }

  assert.deepEqual(announced, addressesOfPeer)
})

test('a drained node announces nothing, although its planning takes many time slices', async (t) => {
  const cluster = await startQuietCluster(3)
  const announced = recordAnnouncements(cluster.getNode(0))
  slowDownPlanning(t)

  cluster.setDrained(0)
  await flapBfd(cluster)
  await cluster.advance(DRAIN_OVERLAP_MS + 10_000)

  assert.deepEqual(announced, new Set())
})

test('a drained node announces nothing if a peer dies during the overlap, and another peer remains', async (t) => {
  const cluster = await startQuietCluster(3)
  const announced = recordAnnouncements(cluster.getNode(0))
  slowDownPlanning(t)

  cluster.setDrained(0)
  await cluster.advance(500)
  cluster.crash(cluster.getNode(2))
  await cluster.advance(1000)

  assert.deepEqual(announced, new Set())
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(1)), cluster.ips)
})

test('a drained node announces its former addresses again if their successor dies during the overlap', async () => {
  const cluster = await startQuietCluster(2)
  cluster.setDrained(0)
  await cluster.advance(500)

  const announced = recordAnnouncements(cluster.getNode(0))
  cluster.crash(cluster.getNode(1))
  await cluster.advance(1500)

  assert.deepEqual(announced, new Set(cluster.ips))
})

test('a drained node keeps answering for a slow successor, although another speaker stops during the overlap', async () => {
  const cluster = await startQuietCluster(3)
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)

  cluster.hang(cluster.getNode(1))
  cluster.setDrained(0)
  await cluster.advance(20)
  await cluster.terminate(cluster.getNode(2))

  assert.deepEqual(
    own.filter((ip) => !node.repliesToArp(ip)),
    [],
  )
})

test('a node whose carrier returns waits at most 1 s for an API server that does not answer', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 1, services: 4 })
  const source = { ...cluster.api.createClient(), refresh: () => new Promise<void>(() => {}) }
  await cluster.start([{ source }])
  const node = cluster.getNode(0)
  cluster.setLinks(node, [NO_CARRIER])
  await cluster.advance(10_000)

  const announced = recordAnnouncements(node)
  cluster.setLinks(node, ['eth0'])
  await cluster.advance(1010)

  assert.deepEqual(announced, new Set(cluster.ips))
})
