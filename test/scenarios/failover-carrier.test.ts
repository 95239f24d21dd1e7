// SPDX-License-Identifier: Apache-2.0
/**
 * Tests Layer 2 failover in simulated time when the link that carries a node's memberlist traffic loses and regains its
 * carrier.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BROADCAST_MAC, encode } from '../../src/l2/arp.ts'
import { ROUND_INTERVAL_MS } from '../../src/l2/burst.ts'
import { parseIp } from '../../src/lib/ip.ts'
import { supervise } from '../../src/lib/supervise.ts'
import type { SpeakerNode } from '../sim/speaker-node.ts'
import {
  type LinkSketch,
  linkOf,
  type NodeSettings,
  SpeakerCluster,
  serviceObjects,
} from '../sim/speaker-node-cluster.ts'

const THREE_NODES = { nodes: 3, services: 12 }
const CLIENT_LINK = { name: 'eth1', addresses: [{ address: '10.20.255.1', prefixBits: 16 }] }
/** eth0 carries the memberlist traffic, and eth1 is in the pool's subnet. */
const TWO_NICS = ['eth0', CLIENT_LINK]
const UNPLUGGED = { name: 'eth0', carrier: false }

function unplug(cluster: SpeakerCluster, node: SpeakerNode, links: readonly LinkSketch[] = [UNPLUGGED]): void {
  cluster.cutOff(node)
  cluster.plug(node, links)
}

function replug(cluster: SpeakerCluster, node: SpeakerNode, links: readonly LinkSketch[] = ['eth0']): void {
  cluster.network.heal()
  cluster.plug(node, links)
}

/** Returns the addresses that the node announces on Layer 2, whether it has a carrier or not. */
function listClaims(node: SpeakerNode): string[] {
  return [...node.speaker.view.decisions('layer2')].flatMap(([, { ips }]) => ips)
}

function countEvents({ log }: SpeakerNode, event: string): number {
  return log.filter((line) => line.event === event).length
}

/**
 * Advances simulated time in steps and waits for planning in between. Planning takes real time, which a few simulated
 * timers do not provide on a busy machine.
 */
async function advanceAndPlan(cluster: SpeakerCluster, byMs: number): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < byMs; elapsedMs += 10) {
    await Promise.all(cluster.nodes.map(({ speaker }) => speaker.settled()))
    await cluster.advance(10)
  }
}

/** Delivers a gratuitous ARP packet for `ip` to the node's client link. */
function receiveGratuitousArp(node: SpeakerNode, address: string, mac: string): void {
  const ip = Number(parseIp(address)?.bits)
  const frame = { source: mac, senderMac: mac, senderIp: ip, targetMac: BROADCAST_MAC, targetIp: ip }
  node.receive('eth1', encode({ operation: 'request', destination: BROADCAST_MAC, ...frame }))
}

const OUTAGES = [
  { title: 'for 0.35 s', outageMs: 350, down: UNPLUGGED },
  { title: 'for 1 s', outageMs: 1000, down: UNPLUGGED },
  { title: 'for 10 s', outageMs: 10_000, down: UNPLUGGED },
  { title: 'for 100 s', outageMs: 100_000, down: UNPLUGGED },
  { title: 'and loses its address for 10 s', outageMs: 10_000, down: { ...UNPLUGGED, addresses: [] } },
]
for (const { title, outageMs, down } of OUTAGES) {
  test(`a node that has no carrier ${title} keeps its peers alive and reclaims only its previous addresses`, async () => {
    const cluster = await SpeakerCluster.of(THREE_NODES)
    const node = cluster.node(0)
    const own = cluster.ownedBy(node)
    unplug(cluster, node, [down])
    await cluster.advance(outageMs)
    assert.deepEqual(
      [listClaims(node), node.membership.ring.others().map(({ state }) => state)],
      [[], ['alive', 'alive']],
    )
    replug(cluster, node)
    const claimsForeign = () => listClaims(node).some((ip) => !own.includes(ip))
    assert.equal(await cluster.until(claimsForeign, 500), false)
    assert.deepEqual([cluster.ownedBy(node), cluster.notOwnedOnce()], [own, []])
    assert.equal(await cluster.until(claimsForeign, 15_000), false)
    assert.deepEqual([countEvents(node, 'speakerLost'), cluster.notOwnedOnce()], [0, []])
  })
}

test('a node whose kernel reports the carrier loss late revives the peers that it declared dead', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES)
  const node = cluster.node(0)
  const own = cluster.ownedBy(node)
  cluster.cutOff(node)
  await cluster.advance(900)
  assert.ok(node.membership.ring.isAlone)
  cluster.plug(node, [UNPLUGGED])
  await cluster.advance(100)
  assert.deepEqual([listClaims(node), node.membership.ring.others().length], [[], 2])
  replug(cluster, node)
  assert.equal(await cluster.until(() => listClaims(node).some((ip) => !own.includes(ip)), 15_000), false)
  assert.deepEqual([cluster.ownedBy(node), cluster.notOwnedOnce()], [own, []])
})

test('a node announces nothing while its switch port has a carrier but does not forward yet', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES)
  const node = cluster.node(0)
  const own = cluster.ownedBy(node)
  unplug(cluster, node)
  await cluster.advance(2000)
  cluster.plug(node, ['eth0'])
  assert.equal(await cluster.until(() => listClaims(node).length > 0, 8000), false)
  cluster.network.heal()
  await cluster.advance(500)
  assert.deepEqual([cluster.ownedBy(node), cluster.notOwnedOnce()], [own, []])
})

const DRAINS = [
  { title: 'that was drained before the outage', isDrainedBefore: true, blockedMs: 0 },
  { title: 'that is drained during the outage', isDrainedBefore: false, blockedMs: 0 },
  { title: 'that reaches no peer for 30 s after the outage', isDrainedBefore: true, blockedMs: 30_000 },
]
for (const { title, isDrainedBefore, blockedMs } of DRAINS) {
  test(`a node ${title} stays drained`, async () => {
    const cluster = await SpeakerCluster.of(THREE_NODES)
    const node = cluster.node(0)
    cluster.drain(0, isDrainedBefore)
    await cluster.advance(4000)
    unplug(cluster, node)
    await cluster.advance(10)
    const announces = () => listClaims(node).length > 0
    assert.equal(await cluster.until(announces, 5000), false)
    cluster.drain(0)
    cluster.plug(node, ['eth0'])
    assert.equal(await cluster.until(announces, blockedMs), false)
    cluster.network.heal()
    assert.equal(await cluster.until(announces, 10_000), false)
    assert.deepEqual(cluster.notOwnedOnce(), [])
  })
}

test('a speaker that starts without carrier announces only after it has joined', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES)
  const own = cluster.ownedBy(cluster.node(0))
  cluster.crash(cluster.node(0))
  const node = await cluster.add(0, { links: [UNPLUGGED] })
  cluster.cutOff(node)
  supervise('a start', node.speaker.start())
  assert.equal(await cluster.until(() => listClaims(node).length > 0, 30_000), false)
  replug(cluster, node)
  assert.equal(await cluster.until(() => listClaims(node).some((ip) => !own.includes(ip)), 1000), false)
  assert.deepEqual([cluster.ownedBy(node), cluster.notOwnedOnce()], [own, []])
})

test('the node of a single-node cluster announces as soon as its carrier returns', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 1 })
  cluster.plug(cluster.node(0), [UNPLUGGED])
  await cluster.advance(5000)
  cluster.plug(cluster.node(0), ['eth0'])
  await cluster.advance(1)
  assert.deepEqual(cluster.ownedBy(cluster.node(0)), cluster.ips)
})

const SURVIVORS = [
  { title: 'during its outage', diesBefore: false, isDrained: false },
  { title: 'before its outage', diesBefore: true, isDrained: false },
  { title: 'before its outage, although it is drained', diesBefore: true, isDrained: true },
]
for (const { title, diesBefore, isDrained } of SURVIVORS) {
  test(`the last survivor announces everything 10 s after its carrier returns if its peers died ${title}`, async () => {
    const cluster = await SpeakerCluster.of(THREE_NODES)
    const node = cluster.node(0)
    cluster.drain(0, isDrained)
    if (!diesBefore) unplug(cluster, node)
    for (const peer of cluster.nodes.slice(1)) cluster.crash(peer)
    await cluster.advance(5000)
    unplug(cluster, node)
    await cluster.advance(5000)
    replug(cluster, node)
    await cluster.advance(10_050)
    assert.deepEqual(cluster.ownedBy(node), cluster.ips)
  })
}

test('a node that rejoins notices within 1.5 s that a peer died during its outage', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES)
  unplug(cluster, cluster.node(0))
  cluster.crash(cluster.node(1))
  await cluster.advance(5000)
  replug(cluster, cluster.node(0))
  await cluster.advance(1500)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('with --l2-failback=manual, a node does not reclaim addresses after a link outage', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES, { calm: { failback: 'manual' } })
  const node = cluster.ownerOf(cluster.ips[0] ?? '')
  unplug(cluster, node)
  await cluster.advance(1000)
  replug(cluster, node)
  assert.equal(await cluster.until(() => listClaims(node).length > 0, 5000), false)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('no address moves when the switch that carries memberlist traffic restarts and clients use another NIC', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES, { links: TWO_NICS })
  const record = cluster.record(cluster.ips, 50)
  for (const node of cluster.nodes) unplug(cluster, node, [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(20_000)
  for (const node of cluster.nodes) replug(cluster, node, TWO_NICS)
  await cluster.advance(5000)
  assert.deepEqual([record.end().changes, cluster.said('speakerLost')], [0, 0])
})

test('with two NICs, a node without its memberlist link yields to the peers that take over', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES, { links: TWO_NICS })
  const node = cluster.node(0)
  const own = cluster.ownedBy(node)
  const localIp = '10.20.9.9'
  for (const object of serviceObjects(localIp, {}, { node: 0, isLocal: true })) cluster.api.put(object)
  unplug(cluster, node, [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(500)
  const sendGratuitousArp = async (mac: string) => {
    for (let round = 0; round < 3; round++) {
      receiveGratuitousArp(node, own[0] ?? '', mac)
      await cluster.advance(ROUND_INTERVAL_MS)
    }
  }
  await sendGratuitousArp('02:00:00:00:ff:01')
  assert.deepEqual(cluster.ownedBy(node), own, 'a gratuitous ARP from an external host must not move an address')
  await sendGratuitousArp(linkOf(1, 'eth1', 1).mac ?? '')
  assert.deepEqual([listClaims(node), cluster.notOwnedOnce()], [[localIp], []])
  replug(cluster, node, TWO_NICS)
  await cluster.advance(500)
  assert.deepEqual([cluster.ownedBy(node), cluster.notOwnedOnce()], [own, []])
})

test('with two NICs, a node without its client link still detects a dead peer', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES, { links: TWO_NICS })
  cluster.plug(cluster.node(0), ['eth0', { ...CLIENT_LINK, carrier: false }])
  cluster.crash(cluster.node(1))
  await cluster.advance(500)
  assert.deepEqual([countEvents(cluster.node(0), 'speakerLost'), cluster.ownedBy(cluster.node(2))], [1, cluster.ips])
})

test('a VLAN that loses its carrier together with the memberlist link waits for the rejoin, too', async () => {
  const cluster = await SpeakerCluster.of({ ...THREE_NODES, interfaces: ['eth1'] }, { links: TWO_NICS })
  const node = cluster.node(0)
  unplug(cluster, node, [UNPLUGGED, { ...CLIENT_LINK, carrier: false }])
  await cluster.advance(2000)
  cluster.plug(node, TWO_NICS)
  assert.equal(await cluster.until(() => listClaims(node).length > 0, 5000), false)
})

test("with a direct cable for memberlist traffic, the survivor takes over once its peer's Node is out of service", async () => {
  const cluster = await SpeakerCluster.of({ nodes: 2 }, { links: TWO_NICS })
  cluster.crash(cluster.node(1))
  cluster.plug(cluster.node(0), [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(5000)
  cluster.putOutOfService(1)
  await advanceAndPlan(cluster, 100)
  assert.deepEqual([cluster.node(0).membership.ring.isAlone, cluster.ownedBy(cluster.node(0))], [true, cluster.ips])
})

/** Starts three nodes with two NICs each, and powers off the switch that carries their memberlist traffic. */
async function startWithoutSwitch(calm: NodeSettings['calm'] = {}): Promise<SpeakerCluster> {
  const cluster = await SpeakerCluster.of(THREE_NODES, { links: TWO_NICS, calm })
  for (const node of cluster.nodes) cluster.cutOff(node)
  for (const node of cluster.nodes) cluster.plug(node, [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(500)
  return cluster
}

test('while the memberlist switch is down, a node keeps an address that a peer announced only briefly', async () => {
  const cluster = await startWithoutSwitch()
  const [address = ''] = cluster.ownedBy(cluster.node(0))
  for (let round = 0; round < 2; round++) {
    receiveGratuitousArp(cluster.node(0), address, linkOf(1, 'eth1', 1).mac ?? '')
    await cluster.advance(ROUND_INTERVAL_MS)
  }
  await cluster.advance(5000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('while the memberlist switch is down, Local addresses follow their Pods to a peer and no other address moves', async () => {
  const cluster = await startWithoutSwitch()
  const addresses = ['10.20.9.1', '10.20.9.2', '10.20.9.3']
  const putPod = (ip: string, node: number) => {
    for (const object of serviceObjects(ip, {}, { node, isLocal: true })) cluster.api.put(object)
  }
  for (const ip of addresses) putPod(ip, 0)
  for (const ip of addresses) {
    await cluster.advance(1500)
    // The peer learns of the new endpoint first.
    receiveGratuitousArp(cluster.node(0), ip, linkOf(1, 'eth1', 1).mac ?? '')
    putPod(ip, 1)
  }
  await cluster.advance(5000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('a drain that no peer can hear of waits for the memberlist switch', async () => {
  const cluster = await startWithoutSwitch()
  cluster.drain(0)
  await cluster.advance(5000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  for (const node of cluster.nodes) replug(cluster, node, TWO_NICS)
  await cluster.advance(2000)
  assert.deepEqual([cluster.ownedBy(cluster.node(0)), cluster.notOwnedOnce()], [[], []])
})

test('with --l2-failback, every address keeps its node while the restarted memberlist switch does not forward yet', async () => {
  const cluster = await startWithoutSwitch({ failback: 'manual' })
  for (const node of cluster.nodes) cluster.plug(node, TWO_NICS)
  assert.equal(await cluster.until(() => !cluster.isOwnedOnce(), 3000), false)
  cluster.network.heal()
  await cluster.advance(2000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('a node that is undrained without its memberlist link leaves its addresses to the peers', async () => {
  const cluster = await SpeakerCluster.of(THREE_NODES, { links: TWO_NICS })
  cluster.drain(0)
  await cluster.advance(4000)
  unplug(cluster, cluster.node(0), [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(1000)
  cluster.drain(0, false)
  await cluster.advance(5000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

for (const { title, isPeerLost } of [
  { title: 'announces again if it is the last survivor', isPeerLost: true },
  { title: 'leaves its addresses to a live peer', isPeerLost: false },
]) {
  test(`a node whose client link flaps while its memberlist link is down ${title}`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 2 }, { links: TWO_NICS })
    const node = cluster.node(0)
    unplug(cluster, node, [UNPLUGGED, { ...CLIENT_LINK, carrier: false }])
    if (isPeerLost) {
      cluster.crash(cluster.node(1))
      cluster.putOutOfService(1)
    }
    await cluster.advance(10_000)
    cluster.plug(node, [UNPLUGGED, CLIENT_LINK])
    await advanceAndPlan(cluster, 500)
    assert.deepEqual([cluster.ownedBy(node), cluster.notOwnedOnce()], [isPeerLost ? cluster.ips : [], []])
  })
}
