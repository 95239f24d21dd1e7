// SPDX-License-Identifier: Apache-2.0
/** A speaker that reaches none of the others, though they answer clients, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decode, encode } from '../../src/l2/arp.ts'
import { supervise } from '../../src/lib/supervise.ts'
import { SpeakerCluster, serviceObjects } from '../sim/speaker-node-cluster.ts'

/** The last of three nodes has lost its speaker, and starts it again where it reaches nobody. */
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

test('others answer: it claims nothing of theirs for 10 s, and all after that', async () => {
  const { cluster, lone } = await restartedAlone()
  assert.deepEqual([lone(), cluster.said('othersAnswer')], [[], 1])
  await cluster.advance(9000)
  assert.deepEqual(lone(), [])
  await cluster.advance(1000)
  assert.deepEqual([lone(), cluster.said('claimedAnyway')], [cluster.ips, 1])
})

test('others answer, and die: it answers within two seconds', async () => {
  const { cluster, lone } = await restartedAlone()
  for (const node of cluster.nodes.slice(0, 2)) cluster.crash(node)
  await cluster.advance(2000)
  assert.deepEqual(lone(), cluster.ips)
})

test('it finds the others: its addresses are handed over, and none has two owners for long', async () => {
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

test('an address that only this node may answer for is claimed at once, while others are left to those that answer', async () => {
  const { cluster, lone } = await restartedAlone()
  const ip = '10.20.9.9'
  for (const each of serviceObjects(ip, {}, { node: 2, isLocal: true })) cluster.api.put(each)
  await cluster.advance(200)
  assert.deepEqual([cluster.answering(ip), lone()], [['node2'], []])
})

test('two nodes that do not hear each other for a while: neither answers for what is the other one’s', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 2 })
  const record = cluster.record()
  cluster.cutOff(cluster.node(0))
  await cluster.advance(9000)
  cluster.network.heal()
  await cluster.advance(5000)
  assert.deepEqual([record.end().changes, cluster.said('othersAnswer')], [0, 2])
})

test('a router that answers for a dead node by proxy ARP does not delay the failover', async () => {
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
