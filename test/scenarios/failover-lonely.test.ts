// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the split-brain guard in simulated time: a speaker reaches no other member, while those members still reply to
 * clients.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode } from '../../src/l2/arp.ts'
import { supervise } from '../../src/lib/supervise.ts'
import { SpeakerCluster, serviceObjects } from '../sim/speaker-node-cluster.ts'

/** Starts three nodes, crashes the last speaker, and restarts it cut off from the other members. */
async function restartedAlone(): Promise<Readonly<{ cluster: SpeakerCluster; lone: () => string[] }>> {
  const cluster = await SpeakerCluster.of({ nodes: 3, services: 12 })
  cluster.crash(cluster.node(2))
  await cluster.advance(1000)
  const node = await cluster.add(2)
  cluster.cutOff(node)
  supervise('a start', node.speaker.start())
  await cluster.advance(2500)
  return { cluster, lone: () => cluster.ownedBy(node) }
}

test('an isolated speaker defers for 10 s to peers that reply to ARP probes, then claims all addresses', async () => {
  const { cluster, lone } = await restartedAlone()
  assert.deepEqual([lone(), cluster.said('othersAnswer')], [[], 1])
  await cluster.advance(9000)
  assert.deepEqual(lone(), [])
  await cluster.advance(1000)
  assert.deepEqual([lone(), cluster.said('claimedAnyway')], [cluster.ips, 1])
})

test('an isolated speaker claims all addresses within 2 s after the peers that replied to its probes crash', async () => {
  const { cluster, lone } = await restartedAlone()
  for (const node of cluster.nodes.slice(0, 2)) cluster.crash(node)
  await cluster.advance(2000)
  assert.deepEqual(lone(), cluster.ips)
})

test('an isolated speaker that rejoins takes over its addresses with no outage and at most 50 ms of overlap', async () => {
  const { cluster, lone } = await restartedAlone()
  const record = cluster.record()
  await cluster.advance(2000)
  cluster.network.heal()
  assert.ok(await cluster.until(() => lone().length > 0, 8000))
  await cluster.advance(1000)
  record.end()
  assert.deepEqual([record.nobodyMs, cluster.notOwnedOnce()], [0, []])
  assert.ok(record.severalMs <= 50, `${record.severalMs} ms`)
})

test('an isolated speaker immediately claims an address for which only it is eligible, and defers for the rest', async () => {
  const { cluster, lone } = await restartedAlone()
  const ip = '10.20.9.9'
  for (const each of serviceObjects(ip, {}, { node: 2, isLocal: true })) cluster.api.put(each)
  await cluster.advance(200)
  assert.deepEqual([cluster.answering(ip), lone()], [['node2'], []])
})

test('no address moves while two nodes cannot reach each other for 9 s but still reply to ARP', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 2 })
  const record = cluster.record()
  cluster.cutOff(cluster.node(0))
  await cluster.advance(9000)
  cluster.network.heal()
  await cluster.advance(5000)
  assert.deepEqual([record.end().changes, cluster.said('othersAnswer')], [0, 2])
})

test('a router that replies for a dead node by proxy ARP does not delay the failover', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 2 })
  const mac = '02:00:00:00:00:ff'
  cluster.proxyArp = (frame) => {
    const request = decode(frame)
    assert.ok(!('malformed' in request))
    const to = { destination: request.senderMac, targetMac: request.senderMac, targetIp: request.senderIp }
    return [encode({ operation: 'reply', source: mac, senderMac: mac, senderIp: request.targetIp, ...to })]
  }
  cluster.crash(cluster.node(0))
  assert.ok(await cluster.ownedOnceWithin(1000))
})
