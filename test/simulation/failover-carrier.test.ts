// SPDX-License-Identifier: Apache-2.0
/**
 * Tests Layer 2 failover in simulated time when the link that carries a node's memberlist traffic loses and regains its
 * carrier.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BROADCAST_MAC, encodeArpFrame } from '../../src/l2/arp.ts'
import { GRATUITOUS_ANNOUNCE_INTERVAL_MS } from '../../src/l2/gratuitous-announce-schedule.ts'
import { runInBackground } from '../../src/lib/background-task.ts'
import { parseIp } from '../../src/net/ip.ts'
import {
  buildServiceObjects,
  type LinkSpec,
  linkOf,
  SimSpeakerCluster,
  type SpeakerNodeSettings,
} from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'

const THREE_NODES = { nodes: 3, services: 12 }
const CLIENT_LINK = { name: 'eth1', addresses: [{ address: '10.20.255.1', prefixBits: 16 }] }
/** eth0 carries the memberlist traffic, and eth1 is in the pool's subnet. */
const TWO_NICS = ['eth0', CLIENT_LINK]
const UNPLUGGED = { name: 'eth0', carrier: false }

function unplug(cluster: SimSpeakerCluster, node: SimSpeakerNode, links: readonly LinkSpec[] = [UNPLUGGED]): void {
  cluster.isolate(node)
  cluster.setLinks(node, links)
}

function replug(cluster: SimSpeakerCluster, node: SimSpeakerNode, links: readonly LinkSpec[] = ['eth0']): void {
  cluster.network.heal()
  cluster.setLinks(node, links)
}

/** Returns the addresses that the node announces on Layer 2, whether it has a carrier or not. */
function listClaims(node: SimSpeakerNode): string[] {
  return [...node.speaker.view.decisions('layer2')].flatMap(([, { ips }]) => ips)
}

function countEvents({ log }: SimSpeakerNode, event: string): number {
  return log.filter((line) => line.event === event).length
}

/**
 * Advances simulated time in steps and waits for planning in between. Planning takes real time, which a few simulated
 * timers do not provide on a busy machine.
 */
async function advanceAndPlan(cluster: SimSpeakerCluster, byMs: number): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < byMs; elapsedMs += 10) {
    await Promise.all(cluster.nodes.map(({ speaker }) => speaker.waitUntilIdle()))
    await cluster.advance(10)
  }
}

/** Delivers a gratuitous ARP packet for `ip` to the node's client link. */
function receiveGratuitousArp(node: SimSpeakerNode, address: string, mac: string): void {
  const ip = Number(parseIp(address)?.bits)
  const frame = { source: mac, senderMac: mac, senderIp: ip, targetMac: BROADCAST_MAC, targetIp: ip }
  node.receive('eth1', encodeArpFrame({ operation: 'request', destination: BROADCAST_MAC, ...frame }))
}

const OUTAGES = [
  { title: 'for 0.35 s', outageMs: 350, down: UNPLUGGED },
  { title: 'for 1 s', outageMs: 1000, down: UNPLUGGED },
  { title: 'for 10 s', outageMs: 10_000, down: UNPLUGGED },
  { title: 'for 100 s', outageMs: 100_000, down: UNPLUGGED },
  { title: 'and loses its address for 10 s', outageMs: 10_000, down: { ...UNPLUGGED, addresses: [] } },
]
for (const { title, outageMs, down: downLink } of OUTAGES) {
  test(`a node that has no carrier ${title} does not declare its peers dead and reclaims only its previous addresses`, async () => {
    const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
    const node = cluster.getNode(0)
    const own = cluster.listOwnedAddresses(node)
    unplug(cluster, node, [downLink])
    await cluster.advance(outageMs)
    assert.deepEqual(
      [listClaims(node), node.membership.speakerList.listLivePeers().map(({ state }) => state)],
      [[], ['alive', 'alive']],
    )
    replug(cluster, node)
    const claimsForeign = () => listClaims(node).some((ip) => !own.includes(ip))
    assert.equal(await cluster.runUntil(claimsForeign, 500), false)
    assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
    assert.equal(await cluster.runUntil(claimsForeign, 15_000), false)
    assert.deepEqual([countEvents(node, 'speakerLost'), cluster.findOwnershipViolations()], [0, []])
  })
}

test('a node whose kernel reports the carrier loss late revives the peer that it declared dead', async () => {
  const cluster = await SimSpeakerCluster.startAll({ ...THREE_NODES, nodes: 2 })
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  cluster.isolate(node)
  await cluster.advance(900)
  assert.ok(node.membership.speakerList.isAlone)
  cluster.setLinks(node, [UNPLUGGED])
  await cluster.advance(100)
  assert.deepEqual([listClaims(node), node.membership.speakerList.listLivePeers().length], [[], 1])
  replug(cluster, node)
  assert.equal(await cluster.runUntil(() => listClaims(node).some((ip) => !own.includes(ip)), 15_000), false)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

test('a node announces nothing while its switch port has a carrier but does not forward yet', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  unplug(cluster, node)
  await cluster.advance(2000)
  cluster.setLinks(node, ['eth0'])
  assert.equal(await cluster.runUntil(() => listClaims(node).length > 0, 8000), false)
  cluster.network.heal()
  await cluster.advance(500)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

const DRAINS = [
  { title: 'that was drained before the outage', isDrainedBefore: true, blockedMs: 0 },
  { title: 'that is drained during the outage', isDrainedBefore: false, blockedMs: 0 },
  { title: 'that reaches no peer for 30 s after the outage', isDrainedBefore: true, blockedMs: 30_000 },
]
for (const { title, isDrainedBefore, blockedMs } of DRAINS) {
  test(`after a loss of carrier, a node ${title} stays drained`, async () => {
    const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
    const node = cluster.getNode(0)
    cluster.setDrained(0, isDrainedBefore)
    await cluster.advance(4000)
    unplug(cluster, node)
    await cluster.advance(10)
    const announces = () => listClaims(node).length > 0
    assert.equal(await cluster.runUntil(announces, 5000), false)
    cluster.setDrained(0)
    cluster.setLinks(node, ['eth0'])
    assert.equal(await cluster.runUntil(announces, blockedMs), false)
    cluster.network.heal()
    assert.equal(await cluster.runUntil(announces, 10_000), false)
    assert.deepEqual(cluster.findOwnershipViolations(), [])
  })
}

test('a speaker that starts without carrier announces only after it has joined', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
  const own = cluster.listOwnedAddresses(cluster.getNode(0))
  cluster.crash(cluster.getNode(0))
  const node = await cluster.addSpeaker(0, { links: [UNPLUGGED] })
  cluster.isolate(node)
  runInBackground('a start', node.speaker.start())
  assert.equal(await cluster.runUntil(() => listClaims(node).length > 0, 30_000), false)
  replug(cluster, node)
  assert.equal(await cluster.runUntil(() => listClaims(node).some((ip) => !own.includes(ip)), 1000), false)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

test('the node of a single-node cluster announces as soon as its carrier returns', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 1 })
  cluster.setLinks(cluster.getNode(0), [UNPLUGGED])
  await cluster.advance(5000)
  cluster.setLinks(cluster.getNode(0), ['eth0'])
  await cluster.advance(1)
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(0)), cluster.ips)
})

const SURVIVORS = [
  { title: 'during its outage', diesBefore: false, isDrained: false },
  { title: 'before its outage', diesBefore: true, isDrained: false },
  { title: 'before its outage, although it is drained', diesBefore: true, isDrained: true },
]
for (const { title, diesBefore, isDrained } of SURVIVORS) {
  test(`the last surviving node announces every address 10 s after its carrier returns if its peers died ${title}`, async () => {
    const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
    const node = cluster.getNode(0)
    cluster.setDrained(0, isDrained)
    if (!diesBefore) unplug(cluster, node)
    for (const peer of cluster.nodes.slice(1)) cluster.crash(peer)
    await cluster.advance(diesBefore ? 20_000 : 5000) // Only the memberlist's timeout detects that all peers are dead.
    unplug(cluster, node)
    await cluster.advance(5000)
    replug(cluster, node)
    await cluster.advance(10_050)
    assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
  })
}

test('a node that rejoins notices within 1.5 s that a peer died during its outage', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
  unplug(cluster, cluster.getNode(0))
  cluster.crash(cluster.getNode(1))
  await cluster.advance(5000)
  replug(cluster, cluster.getNode(0))
  await cluster.advance(1500)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('with --l2-failback=manual, a node does not reclaim addresses after a link outage', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { electionOptions: { failback: 'manual' } })
  const node = cluster.getOwner(cluster.ips[0] ?? '')
  unplug(cluster, node)
  await cluster.advance(1000)
  replug(cluster, node)
  assert.equal(await cluster.runUntil(() => listClaims(node).length > 0, 5000), false)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('no address moves when the switch that carries memberlist traffic restarts and clients use another NIC', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { links: TWO_NICS })
  const record = cluster.startRecording(cluster.ips, 50)
  for (const node of cluster.nodes) unplug(cluster, node, [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(20_000)
  for (const node of cluster.nodes) replug(cluster, node, TWO_NICS)
  await cluster.advance(5000)
  assert.deepEqual([record.stop().changeCount, cluster.countLogEvents('speakerLost')], [0, 0])
})

test('with two NICs, a node whose memberlist link is down gives up its addresses to the peers that take over', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { links: TWO_NICS })
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  const localIp = '10.20.9.9'
  for (const object of buildServiceObjects(localIp, {}, { node: 0, isLocal: true })) cluster.api.put(object)
  unplug(cluster, node, [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(500)
  const sendGratuitousArp = async (mac: string) => {
    for (let round = 0; round < 3; round++) {
      receiveGratuitousArp(node, own[0] ?? '', mac)
      await cluster.advance(GRATUITOUS_ANNOUNCE_INTERVAL_MS)
    }
  }
  await sendGratuitousArp('02:00:00:00:ff:01')
  assert.deepEqual(
    cluster.listOwnedAddresses(node),
    own,
    'a gratuitous ARP from an external host must not move an address',
  )
  await sendGratuitousArp(linkOf(1, 'eth1', 1).mac ?? '')
  assert.deepEqual([listClaims(node), cluster.findOwnershipViolations()], [[localIp], []])
  replug(cluster, node, TWO_NICS)
  await cluster.advance(500)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

test('with two NICs, a node whose client-facing link is down still detects a dead peer speaker', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { links: TWO_NICS })
  cluster.setLinks(cluster.getNode(0), ['eth0', { ...CLIENT_LINK, carrier: false }])
  cluster.crash(cluster.getNode(1))
  await cluster.advance(500)
  assert.deepEqual(
    [countEvents(cluster.getNode(0), 'speakerLost'), cluster.listOwnedAddresses(cluster.getNode(2))],
    [1, cluster.ips],
  )
})

test('a node whose announcing VLAN loses carrier together with its memberlist link announces nothing until it has rejoined', async () => {
  const cluster = await SimSpeakerCluster.startAll({ ...THREE_NODES, interfaces: ['eth1'] }, { links: TWO_NICS })
  const node = cluster.getNode(0)
  unplug(cluster, node, [UNPLUGGED, { ...CLIENT_LINK, carrier: false }])
  await cluster.advance(2000)
  cluster.setLinks(node, TWO_NICS)
  assert.equal(await cluster.runUntil(() => listClaims(node).length > 0, 5000), false)
})

test("with a direct cable for memberlist traffic, the survivor takes over once its peer's Node is out of service", async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, { links: TWO_NICS })
  cluster.crash(cluster.getNode(1))
  cluster.setLinks(cluster.getNode(0), [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(5000)
  cluster.putOutOfService(1)
  await advanceAndPlan(cluster, 100)
  assert.deepEqual(
    [cluster.getNode(0).membership.speakerList.isAlone, cluster.listOwnedAddresses(cluster.getNode(0))],
    [true, cluster.ips],
  )
})

test('with a direct cable for memberlist traffic, the survivor takes over within 6 s without the API server', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, { links: TWO_NICS })
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  cluster.crash(cluster.getNode(1))
  cluster.setLinks(node, [UNPLUGGED, CLIENT_LINK])
  await advanceAndPlan(cluster, 6000)
  const record = cluster.startRecording(cluster.ips, 50)
  assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
  cluster.setLinks(node, TWO_NICS)
  await cluster.advance(15_000)
  assert.equal(record.stop().changeCount, 0, 'the addresses stay while the peer boots')
  await cluster.restart(1, { links: TWO_NICS })
  await cluster.advance(2000)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

test('a node whose only peer was dead before a link flap announces as soon as its carrier returns', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 })
  const node = cluster.getNode(0)
  cluster.crash(cluster.getNode(1))
  await cluster.advance(5000)
  cluster.setLinks(node, [UNPLUGGED])
  await cluster.advance(1000)
  cluster.setLinks(node, ['eth0'])
  await advanceAndPlan(cluster, 10)
  assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
})

/** Starts three nodes with two NICs each, and powers off the switch that carries their memberlist traffic. */
async function startWithoutSwitch(
  failbackSettings: SpeakerNodeSettings['electionOptions'] = {},
): Promise<SimSpeakerCluster> {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { links: TWO_NICS, electionOptions: failbackSettings })
  for (const node of cluster.nodes) cluster.isolate(node)
  for (const node of cluster.nodes) cluster.setLinks(node, [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(500)
  return cluster
}

const BARE_LINK = { name: 'eth1', addresses: [] }
for (const { title, links, probes = true } of [
  { title: 'has no address', links: [BARE_LINK] },
  { title: 'is not probed because of --l2-probes=false', links: [CLIENT_LINK], probes: false },
]) {
  test(`while the switch that carries memberlist traffic is down, no address moves if the client link ${title}`, async () => {
    const spec = { ...THREE_NODES, interfaces: ['eth1'] }
    const cluster = await SimSpeakerCluster.startAll(spec, { links: ['eth0', ...links], probes })
    const claims = cluster.nodes.map(listClaims)
    assert.equal(claims.flat().length, THREE_NODES.services)
    for (const node of cluster.nodes) unplug(cluster, node, [UNPLUGGED, ...links])
    await advanceAndPlan(cluster, 12_000)
    assert.deepEqual(cluster.nodes.map(listClaims), claims)
  })
}

const FAILURES_WITHOUT_SWITCH: readonly Readonly<{
  title: string
  maxDuplicateMs?: number
  fail(cluster: SimSpeakerCluster): Promise<void>
}>[] = [
  { title: 'a node dies', fail: async (cluster) => cluster.crash(cluster.getNode(0)) },
  {
    title: 'two nodes die',
    async fail(cluster) {
      for (const node of cluster.nodes.slice(1)) cluster.crash(node)
    },
  },
  {
    title: 'a speaker restarts',
    // It starts to probe later than its peers, so two nodes take an address together. The next probe resolves that.
    maxDuplicateMs: 1000,
    async fail(cluster) {
      cluster.crash(cluster.getNode(0))
      const node = await cluster.addSpeaker(0, { links: [UNPLUGGED, CLIENT_LINK] })
      cluster.isolate(node)
      runInBackground('a start', node.speaker.start())
    },
  },
  {
    title: 'the client links of all nodes flap',
    async fail(cluster) {
      for (const node of cluster.nodes) cluster.setLinks(node, [UNPLUGGED, { ...CLIENT_LINK, carrier: false }])
      await cluster.advance(1000)
      for (const node of cluster.nodes) cluster.setLinks(node, [UNPLUGGED, CLIENT_LINK])
    },
  },
]
for (const testCase of FAILURES_WITHOUT_SWITCH) {
  test(`while the switch that carries memberlist traffic is down and ${testCase.title}, one node takes each address within 10 s`, async () => {
    const cluster = await startWithoutSwitch()
    await testCase.fail(cluster)
    const record = cluster.startRecording(cluster.ips, 50)
    await advanceAndPlan(cluster, 10_000)
    assert.deepEqual(cluster.findOwnershipViolations(), [])
    assert.ok(record.stop().maxDuplicateMs <= (testCase.maxDuplicateMs ?? 0), `${record.maxDuplicateMs} ms`)
  })
}

test('while the switch that carries memberlist traffic is down, a node releases an address whose owner answers again', async () => {
  const cluster = await startWithoutSwitch()
  const owner = cluster.getOwner(cluster.ips[0] ?? '')
  const own = cluster.listOwnedAddresses(owner)
  cluster.stop(owner)
  await advanceAndPlan(cluster, 7000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  cluster.resume(owner)
  await advanceAndPlan(cluster, 5000)
  assert.deepEqual([cluster.listOwnedAddresses(owner), cluster.findOwnershipViolations()], [own, []])
})

test('while the switch that carries memberlist traffic is down, a node keeps an address that a peer announced only briefly', async () => {
  const cluster = await startWithoutSwitch()
  const [address = ''] = cluster.listOwnedAddresses(cluster.getNode(0))
  for (let round = 0; round < 2; round++) {
    receiveGratuitousArp(cluster.getNode(0), address, linkOf(1, 'eth1', 1).mac ?? '')
    await cluster.advance(GRATUITOUS_ANNOUNCE_INTERVAL_MS)
  }
  await cluster.advance(5000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('while the switch that carries memberlist traffic is down, only addresses with traffic policy Local move, following their Pods', async () => {
  const cluster = await startWithoutSwitch()
  const addresses = ['10.20.9.1', '10.20.9.2', '10.20.9.3']
  const putPod = (ip: string, node: number) => {
    for (const object of buildServiceObjects(ip, {}, { node, isLocal: true })) cluster.api.put(object)
  }
  for (const ip of addresses) putPod(ip, 0)
  for (const ip of addresses) {
    await cluster.advance(1500)
    // The peer learns of the new endpoint first.
    receiveGratuitousArp(cluster.getNode(0), ip, linkOf(1, 'eth1', 1).mac ?? '')
    putPod(ip, 1)
  }
  await cluster.advance(5000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('a node that is drained while the switch for memberlist traffic is down keeps its addresses until the switch is back', async () => {
  const cluster = await startWithoutSwitch()
  cluster.setDrained(0)
  await cluster.advance(5000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  for (const node of cluster.nodes) replug(cluster, node, TWO_NICS)
  await cluster.advance(2000)
  assert.deepEqual([cluster.listOwnedAddresses(cluster.getNode(0)), cluster.findOwnershipViolations()], [[], []])
})

test('with --l2-failback, every address stays on its node while the restarted switch for memberlist traffic does not forward yet', async () => {
  const cluster = await startWithoutSwitch({ failback: 'manual' })
  for (const node of cluster.nodes) cluster.setLinks(node, TWO_NICS)
  assert.equal(await cluster.runUntil(() => !cluster.hasUniqueOwners(), 3000), false)
  cluster.network.heal()
  await cluster.advance(2000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('a node that is undrained while its memberlist link is down leaves its addresses to the peers', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { links: TWO_NICS })
  cluster.setDrained(0)
  await cluster.advance(4000)
  unplug(cluster, cluster.getNode(0), [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(1000)
  cluster.setDrained(0, false)
  await cluster.advance(5000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

for (const { title, isPeerLost } of [
  { title: 'announces again if it is the last survivor', isPeerLost: true },
  { title: 'leaves its addresses to a live peer', isPeerLost: false },
]) {
  test(`a node whose client-facing link flaps while its memberlist link is down ${title}`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, { links: TWO_NICS })
    const node = cluster.getNode(0)
    unplug(cluster, node, [UNPLUGGED, { ...CLIENT_LINK, carrier: false }])
    if (isPeerLost) {
      cluster.crash(cluster.getNode(1))
      cluster.putOutOfService(1)
    }
    await cluster.advance(10_000)
    cluster.setLinks(node, [UNPLUGGED, CLIENT_LINK])
    await advanceAndPlan(cluster, 500)
    assert.deepEqual(
      [cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()],
      [isPeerLost ? cluster.ips : [], []],
    )
  })
}
