// SPDX-License-Identifier: Apache-2.0
/**
 * Tests Layer 2 failover in simulated time when the link that carries a node's memberlist traffic loses and regains its
 * carrier.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInBackground } from '../../src/lib/background-task.ts'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import {
  FAST_DETECTOR,
  type LinkSpec,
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
      [own, ['alive', 'alive']],
    )
    replug(cluster, node)
    const claimsForeign = () => listClaims(node).some((ip) => !own.includes(ip))
    assert.equal(await cluster.runUntil(claimsForeign, 500), false)
    assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
    assert.equal(await cluster.runUntil(claimsForeign, 15_000), false)
    const counts = ['carrierLost', 'carrierReturned', 'speakerLost'].map((event) => countEvents(node, event))
    assert.deepEqual([counts, cluster.findOwnershipViolations()], [[1, 1, 0], []])
  })
}

test('with the fast detector, a node whose kernel reports the carrier loss late does not declare its only peer dead', async () => {
  const cluster = await SimSpeakerCluster.startAll({ ...THREE_NODES, nodes: 2 }, FAST_DETECTOR)
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  cluster.isolate(node)
  await cluster.advance(900)
  cluster.setLinks(node, [UNPLUGGED])
  await cluster.advance(100)
  assert.deepEqual([listClaims(node), node.membership.speakerList.listLivePeers().length], [own, 1])
  replug(cluster, node)
  assert.equal(await cluster.runUntil(() => listClaims(node).some((ip) => !own.includes(ip)), 15_000), false)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

test('a node claims no address of a peer while its switch port has a carrier, but does not forward for 4 s', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  unplug(cluster, node)
  await cluster.advance(2000)
  cluster.setLinks(node, ['eth0'])
  assert.equal(await cluster.runUntil(() => listClaims(node).length > own.length, 4000), false)
  cluster.network.heal()
  await cluster.advance(1500)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

const DRAINS = [
  { title: 'that was drained before the outage', isDrainedBefore: true, blockedMs: 0 },
  { title: 'that is drained during the outage', isDrainedBefore: false, blockedMs: 0 },
  { title: 'that reaches no peer for 4 s after the outage', isDrainedBefore: true, blockedMs: 4000 },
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
    cluster.setDrained(0)
    await advanceAndPlan(cluster, 10)
    assert.equal(await cluster.runUntil(announces, 5000), false)
    cluster.setLinks(node, ['eth0'])
    assert.equal(await cluster.runUntil(announces, blockedMs), false)
    cluster.network.heal()
    assert.equal(await cluster.runUntil(announces, 10_000), false)
    assert.deepEqual(cluster.findOwnershipViolations(), [])
  })
}

test('a speaker that starts without carrier joins within 100 ms of its return', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
  const own = cluster.listOwnedAddresses(cluster.getNode(0))
  cluster.crash(cluster.getNode(0))
  const node = await cluster.addSpeaker(0, { links: [UNPLUGGED] })
  cluster.isolate(node)
  runInBackground('a start', node.speaker.start())
  await cluster.advance(30_000)
  replug(cluster, node)
  await advanceAndPlan(cluster, 100)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

test('the node of a single-node cluster answers as soon as its carrier returns', async () => {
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
  test(`the last surviving node answers for every address 2.5 s after its carrier returns if its peers died ${title}`, async () => {
    const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
    const node = cluster.getNode(0)
    cluster.setDrained(0, isDrained)
    if (!diesBefore) unplug(cluster, node)
    for (const peer of cluster.nodes.slice(1)) cluster.crash(peer)
    await cluster.advance(5000)
    unplug(cluster, node)
    await cluster.advance(5000)
    replug(cluster, node)
    await cluster.advance(2500)
    assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
  })
}

test('without a gateway, the last surviving node answers for its addresses at once, and for all 5 s after its carrier returns', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  cluster.hasGateway = false
  unplug(cluster, node)
  for (const peer of cluster.nodes.slice(1)) cluster.crash(peer)
  await cluster.advance(5000)
  replug(cluster, node)
  await cluster.advance(1)
  assert.deepEqual(cluster.listOwnedAddresses(node), own)
  await cluster.advance(5300)
  assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
})

test('no address moves when the only switch is off for 20 s', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
  const announcedBefore = cluster.countLogEvents('serviceAnnounced')
  for (const node of cluster.nodes) unplug(cluster, node)
  await cluster.advance(20_000)
  for (const node of cluster.nodes) replug(cluster, node)
  await cluster.advance(10_000)
  assert.deepEqual(
    [cluster.countLogEvents('serviceAnnounced'), cluster.findOwnershipViolations()],
    [announcedBefore, []],
  )
})

test('a node that rejoins notices within 2.5 s that a peer died during its outage', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES)
  unplug(cluster, cluster.getNode(0))
  cluster.crash(cluster.getNode(1))
  await cluster.advance(5000)
  replug(cluster, cluster.getNode(0))
  await cluster.advance(2500)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('with --l2-failback=manual, a node does not reclaim addresses after a link outage that outlasts the grace period', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { electionOptions: { failback: 'manual' } })
  const node = cluster.getOwner(cluster.ips[0] ?? '')
  unplug(cluster, node)
  await cluster.advance(DETECTOR_GRACE_MS + 1000)
  replug(cluster, node)
  assert.equal(await cluster.runUntil(() => listClaims(node).length > 0, 5000), false)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('with the fast detector, no address moves when the switch that carries memberlist traffic is off for 2 s and clients use another NIC', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { ...FAST_DETECTOR, links: TWO_NICS })
  const record = cluster.startRecording(cluster.ips, 50)
  for (const node of cluster.nodes) unplug(cluster, node, [UNPLUGGED, CLIENT_LINK])
  await cluster.advance(2000)
  for (const node of cluster.nodes) replug(cluster, node, TWO_NICS)
  await cluster.advance(5000)
  assert.deepEqual([record.stop().changeCount, cluster.countLogEvents('speakerLost')], [0, 0])
})

test('with two NICs and no roll call, a node whose memberlist link is down keeps answering, and each address has one owner once it is back', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { links: TWO_NICS })
  cluster.rollCall.passes = () => false
  const node = cluster.getNode(0)
  const own = cluster.listOwnedAddresses(node)
  unplug(cluster, node, [UNPLUGGED, CLIENT_LINK])
  assert.equal(await cluster.runUntil(() => !own.every((ip) => node.repliesToArp(ip)), 10_000), false)
  replug(cluster, node, TWO_NICS)
  await cluster.advance(1500)
  assert.deepEqual([cluster.listOwnedAddresses(node), cluster.findOwnershipViolations()], [own, []])
})

test('with two NICs, a node whose client-facing link is down still detects a dead peer speaker', async () => {
  const cluster = await SimSpeakerCluster.startAll(THREE_NODES, { links: TWO_NICS })
  cluster.setLinks(cluster.getNode(0), ['eth0', { ...CLIENT_LINK, carrier: false }])
  cluster.crash(cluster.getNode(1))
  await cluster.advance(DETECTOR_GRACE_MS + 500)
  assert.deepEqual(
    [countEvents(cluster.getNode(0), 'speakerLost'), cluster.listOwnedAddresses(cluster.getNode(2))],
    [1, cluster.ips],
  )
})

test('a node whose announcing VLAN loses carrier together with its memberlist link declares no peer dead', async () => {
  const cluster = await SimSpeakerCluster.startAll({ ...THREE_NODES, interfaces: ['eth1'] }, { links: TWO_NICS })
  const node = cluster.getNode(0)
  unplug(cluster, node, [UNPLUGGED, { ...CLIENT_LINK, carrier: false }])
  await cluster.advance(30_000)
  assert.equal(node.membership.speakerList.listLivePeers().length, 2)
})

test('with a direct cable for memberlist traffic, the survivor also takes over the addresses of a routed pool', async () => {
  const uplink = { name: 'eth1', addresses: [{ address: '10.30.0.1', prefixBits: 24 }] }
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, { links: ['eth0', uplink] })
  cluster.crash(cluster.getNode(1))
  cluster.setLinks(cluster.getNode(0), [UNPLUGGED, uplink])
  await advanceAndPlan(cluster, 6000)
  assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(0)), cluster.ips)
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

test('a node whose only peer was dead before a link flap answers as soon as its carrier returns', async () => {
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

const FAILURES_WITHOUT_SWITCH: readonly Readonly<{
  title: string
  fail(cluster: SimSpeakerCluster): Promise<void>
}>[] = [
  { title: 'a node is drained', fail: async (cluster) => cluster.setDrained(0) },
  { title: 'a node dies', fail: async (cluster) => cluster.crash(cluster.getNode(0)) },
  {
    title: 'two nodes die',
    async fail(cluster) {
      for (const node of cluster.nodes.slice(1)) cluster.crash(node)
    },
  },
  {
    title: 'a speaker restarts',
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
for (const { title, fail } of FAILURES_WITHOUT_SWITCH) {
  test(`if ${title} while the switch for memberlist traffic is down, each address has an owner in 20 s, and only one afterwards`, async () => {
    const cluster = await startWithoutSwitch()
    await fail(cluster)
    await cluster.advance(20_000)
    assert.deepEqual(
      cluster.ips.filter((ip) => cluster.listResponders(ip).length === 0),
      [],
    )
    for (const node of cluster.nodes) replug(cluster, node, TWO_NICS)
    await cluster.advance(2000)
    assert.deepEqual(cluster.findOwnershipViolations(), [])
  })
}

test('with --l2-failback, every address stays on its node while the restarted switch for memberlist traffic does not forward yet', async () => {
  const cluster = await startWithoutSwitch({ failback: 'manual' })
  for (const node of cluster.nodes) cluster.setLinks(node, TWO_NICS)
  assert.equal(await cluster.runUntil(() => !cluster.hasUniqueOwners(), 3000), false)
  cluster.network.heal()
  await cluster.advance(2000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('the last survivor answers for every address when only its client-facing link returns', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 }, { links: TWO_NICS })
  const node = cluster.getNode(0)
  unplug(cluster, node, [UNPLUGGED, { ...CLIENT_LINK, carrier: false }])
  cluster.crash(cluster.getNode(1))
  await cluster.advance(10_000)
  cluster.setLinks(node, [UNPLUGGED, CLIENT_LINK])
  await advanceAndPlan(cluster, 5300)
  assert.deepEqual(cluster.listOwnedAddresses(node), cluster.ips)
})
