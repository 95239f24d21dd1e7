// SPDX-License-Identifier: Apache-2.0
/** Tests that a node that has heard nobody takes nothing from a healthy node, and that the last survivor announces. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildArpReply } from '../framework/fake/arp-probe-socket.ts'
import {
  FAST_DETECTOR,
  linkOf,
  SimSpeakerCluster,
  type SpeakerNodeSettings,
} from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'
import { readAnnouncedAddress } from './random-faults/client-network.ts'

/** A speaker that misses its peers waits this long for their answers on the clients' link. */
const ROLL_CALL_WAIT_MS = 50
const CLIENT_LINK = { name: 'eth1', addresses: [{ address: '10.20.255.1', prefixBits: 16 }] }
const NO_CARRIER = { name: 'eth0', carrier: false }

async function startCluster(nodes: number, settings: SpeakerNodeSettings = FAST_DETECTOR): Promise<SimSpeakerCluster> {
  const cluster = await SimSpeakerCluster.startAll({ nodes, services: 12 }, settings)
  await cluster.advance(6000)
  return cluster
}

/** Returns a live set of the addresses that a node announces from now on. */
function recordAnnouncements(node: SimSpeakerNode): ReadonlySet<string> {
  const announced = new Set<string>()
  node.neighborFastPath.onSend = (_, frame) => announced.add(readAnnouncedAddress(frame))
  return announced
}

/** Advances the time until a node answers for every address. */
async function waitUntilItClaimsAll(cluster: SimSpeakerCluster, node: SimSpeakerNode): Promise<void> {
  assert.ok(await cluster.runUntil(() => cluster.ips.every((ip) => node.repliesToArp(ip)), 40_000))
}

for (const { title, nodes, hasGateway } of [
  { title: 'one of three nodes', nodes: 3, hasGateway: true },
  { title: 'one of three nodes without a gateway', nodes: 3, hasGateway: false },
  { title: 'one of two nodes without a gateway', nodes: 2, hasGateway: false },
]) {
  test(`${title} announces only its own addresses when its silent link returns during its rounds`, async () => {
    for (const returnMs of [100, 1000, 3000]) {
      const cluster = await startCluster(nodes)
      cluster.hasGateway = hasGateway
      const node = cluster.getNode(0)
      const own = cluster.listOwnedAddresses(node)

      cluster.isolate(node)
      await waitUntilItClaimsAll(cluster, node)
      await cluster.advance(returnMs)

      const announced = recordAnnouncements(node)
      cluster.network.heal()
      await cluster.advance(3000)
      assert.deepEqual(announced, new Set(own))
    }
  })
}

for (const nodes of [2, 3]) {
  for (const hasGateway of [true, false]) {
    test(`the last of ${nodes} nodes ${hasGateway ? 'with' : 'without'} a gateway announces within 10 ms of its takeover`, async () => {
      const cluster = await startCluster(nodes)
      const node = cluster.getNode(0)
      const own = new Set(cluster.listOwnedAddresses(node))
      const announced = recordAnnouncements(node)

      cluster.hasGateway = hasGateway
      for (const peer of cluster.nodes.slice(1)) cluster.crash(peer)
      await waitUntilItClaimsAll(cluster, node)
      await cluster.advance(10)
      const taken = new Set(cluster.ips).difference(own)
      assert.deepEqual(taken.difference(announced), new Set())

      await cluster.advance(10_000)
      for (const ip of taken) assert.ok(node.countGratuitous(ip) >= 5, `${ip} must get all its rounds`)
    })
  }
}

test('the last survivor announces at once, although a router answers for its dead peer by proxy', async () => {
  const cluster = await startCluster(2)
  const [node, peer] = [cluster.getNode(0), cluster.getNode(1)]
  const taken = new Set(cluster.listOwnedAddresses(peer))
  const announced = recordAnnouncements(node)

  cluster.hasGateway = false
  cluster.proxyArp = (frame) => [buildArpReply(linkOf(250, 'eth0', 0), peer.address, frame) ?? []].flat()
  cluster.crash(peer)
  await waitUntilItClaimsAll(cluster, node)
  await cluster.advance(10)

  assert.deepEqual(taken.difference(announced), new Set())
})

test('the first speaker of a cluster without a gateway announces within 10 ms of the end of its roll call', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 12 })
  cluster.hasGateway = false
  const node = await cluster.addSpeaker(0)
  const announced = recordAnnouncements(node)

  await cluster.runUntilSettled(node.speaker.start())
  await cluster.advance(ROLL_CALL_WAIT_MS + 10)

  assert.deepEqual(announced, new Set(cluster.ips))
})

test('a node whose address is on a tunnel announces only its own addresses when its cable is plugged in again', async () => {
  const tunnel = { name: 'wg0', mac: null, broadcast: false }
  const cluster = await startCluster(3, { ...FAST_DETECTOR, links: [tunnel, CLIENT_LINK] })
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)

  cluster.isolate(node)
  cluster.setLinks(node, [tunnel, { ...CLIENT_LINK, carrier: false }])
  await cluster.advance(20_000)

  const announced = recordAnnouncements(node)
  cluster.setLinks(node, [tunnel, CLIENT_LINK])
  await cluster.advance(2000)
  cluster.network.heal()
  await cluster.advance(3000)

  assert.deepEqual(announced, new Set(own))
})

test('without the roll call, a node without its link to the cluster answers only repeated requests once a peer has taken over', async () => {
  const cluster = await startCluster(3, { ...FAST_DETECTOR, links: ['eth0', CLIENT_LINK] })
  cluster.rollCall.passes = () => false
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  for (const peer of cluster.nodes.slice(1)) peer.neighborFastPath.onSend = (_, frame) => node.receive('eth1', frame)

  cluster.isolate(node)
  cluster.setLinks(node, [NO_CARRIER, CLIENT_LINK])
  await cluster.advance(20_000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  assert.deepEqual(cluster.listOwnedAddresses(node), [])

  // A client that gets no reply asks again.
  await cluster.advance(1000)
  assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)

  const announced = recordAnnouncements(node)
  cluster.network.heal()
  cluster.setLinks(node, ['eth0', CLIENT_LINK])
  await cluster.advance(3000)
  assert.deepEqual([announced, cluster.listOwnedAddresses(node)], [new Set(own), own])
})

test("without the roll call, all nodes answer a client's first request while the switch of the cluster is off", async () => {
  const cluster = await startCluster(3, { ...FAST_DETECTOR, links: ['eth0', CLIENT_LINK] })
  cluster.rollCall.passes = () => false
  for (const node of cluster.nodes) {
    node.neighborFastPath.onSend = (_, frame) => {
      for (const peer of cluster.nodes.filter((other) => other !== node)) peer.receive('eth1', frame)
    }
    cluster.isolate(node)
    cluster.setLinks(node, [NO_CARRIER, CLIENT_LINK])
  }

  await cluster.advance(20_000)

  for (const node of cluster.nodes) assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
})
