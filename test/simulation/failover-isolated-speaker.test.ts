// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the split-brain guard in simulated time: a speaker reaches no other member, while those members still reply to
 * clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeArpFrame, encodeArpFrame } from '../../src/l2/arp.ts'
import { runInBackground } from '../../src/lib/background-task.ts'
import { buildServiceObjects, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

/** Starts three nodes, crashes the last speaker, and restarts it cut off from the other members. */
async function restartIsolated(): Promise<
  Readonly<{ cluster: SimSpeakerCluster; listIsolatedNodeIps: () => string[] }>
> {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 12 })
  cluster.crash(cluster.getNode(2))
  await cluster.advance(1000)
  const node = await cluster.addSpeaker(2)
  cluster.isolate(node)
  runInBackground('a start', node.speaker.start())
  await cluster.advance(2500)
  return { cluster, listIsolatedNodeIps: () => cluster.listOwnedAddresses(node) }
}

test('a speaker that reaches no other speaker leaves addresses for 10 s to peers that reply to ARP probes, then claims all of them', async () => {
  const { cluster, listIsolatedNodeIps } = await restartIsolated()
  assert.deepEqual([listIsolatedNodeIps(), cluster.countLogEvents('unreachablePeerReplies')], [[], 1])
  await cluster.advance(9000)
  assert.deepEqual(listIsolatedNodeIps(), [])
  await cluster.advance(1000)
  assert.deepEqual([listIsolatedNodeIps(), cluster.countLogEvents('splitBrainGuardExpired')], [cluster.ips, 1])
})

test('an isolated speaker claims all addresses within 2 s after the peers that replied to its probes crash', async () => {
  const { cluster, listIsolatedNodeIps } = await restartIsolated()
  for (const node of cluster.nodes.slice(0, 2)) cluster.crash(node)
  await cluster.advance(2000)
  assert.deepEqual(listIsolatedNodeIps(), cluster.ips)
})

test('an isolated speaker that rejoins takes over its addresses with no outage and at most 50 ms with two owners', async () => {
  const { cluster, listIsolatedNodeIps } = await restartIsolated()
  const record = cluster.startRecording()
  await cluster.advance(2000)
  cluster.network.heal()
  assert.ok(await cluster.runUntil(() => listIsolatedNodeIps().length > 0, 8000))
  await cluster.advance(1000)
  record.stop()
  assert.deepEqual([record.maxUnansweredMs, cluster.findOwnershipViolations()], [0, []])
  assert.ok(record.maxDuplicateMs <= 50, `${record.maxDuplicateMs} ms`)
})

test('a speaker that reaches no other speaker immediately claims an address for which only it is eligible, and waits with other addresses', async () => {
  const { cluster, listIsolatedNodeIps } = await restartIsolated()
  const ip = '10.20.9.9'
  for (const each of buildServiceObjects(ip, {}, { node: 2, isLocal: true })) cluster.api.put(each)
  await cluster.advance(200)
  assert.deepEqual([cluster.listResponders(ip), listIsolatedNodeIps()], [['node2'], []])
})

test('no address moves while two nodes cannot reach each other for 9 s but still reply to ARP', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 })
  const record = cluster.startRecording()
  cluster.isolate(cluster.getNode(0))
  await cluster.advance(9000)
  cluster.network.heal()
  await cluster.advance(5000)
  assert.deepEqual([record.stop().changeCount, cluster.countLogEvents('unreachablePeerReplies')], [0, 2])
})

test('a router that replies for a dead node by proxy ARP does not delay the failover', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 2 })
  const mac = '02:00:00:00:00:ff'
  cluster.proxyArp = (frame) => {
    const request = decodeArpFrame(frame)
    assert.ok(!('malformed' in request))
    const to = { destination: request.senderMac, targetMac: request.senderMac, targetIp: request.senderIp }
    return [encodeArpFrame({ operation: 'reply', source: mac, senderMac: mac, senderIp: request.targetIp, ...to })]
  }
  cluster.crash(cluster.getNode(0))
  assert.ok(await cluster.waitForUniqueOwners(1000))
})

for (const nodes of [3, 40]) {
  test(`two starting speakers that find only each other while both defer their addresses finish starting, among ${nodes} Nodes`, async () => {
    const cluster = new SimSpeakerCluster({ nodes, services: 12 })
    await cluster.start([{}])
    const starting = [await cluster.addSpeaker(1), await cluster.addSpeaker(2)]
    for (const node of starting) cluster.isolate(node)
    const started = Promise.all(starting.map(({ speaker }) => speaker.start()))
    let hasStarted = false
    runInBackground(
      'two starts',
      started.then(() => void (hasStarted = true)),
    )
    await cluster.advance(2500)
    assert.equal(cluster.countLogEvents('unreachablePeerReplies'), 2)
    cluster.network.heal()
    cluster.isolate(...starting)
    await cluster.advance(15_000)
    assert.ok(hasStarted, 'both speakers must become ready')
    cluster.crash(cluster.getNode(0))
    assert.deepEqual(cluster.findOwnershipViolations(), [])
  })
}
