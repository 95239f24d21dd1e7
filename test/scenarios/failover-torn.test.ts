// SPDX-License-Identifier: Apache-2.0
/** The port of the member list is closed between two nodes, and that of the watch is open. In simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tornFindings } from '../../src/programs/speaker/node/torn-ring.ts'
import type { SpeakerNode } from '../sim/speaker-node.ts'
import { RING_PORT, SpeakerCluster } from '../sim/speaker-node-cluster.ts'

/** The watch needs four intervals of 100 ms. */
const FAILOVER_MS = 450

function findingsOf({ name, membership }: SpeakerNode): string {
  const found = tornFindings(name, RING_PORT, membership.ring.members())
  return found.map(({ code, message }) => `${code}: ${message}`).join('\n')
}

/** The port is closed between the first two nodes, and both have said so. */
async function relayed(nodes: number, seed = 1) {
  const cluster = await SpeakerCluster.of({ nodes, seed, services: 12 })
  const ends = [cluster.node(0), cluster.node(1)] as const
  cluster.network.closePort(ends[0].address, ends[1].address, RING_PORT)
  const closedMs = cluster.clock.monotonicMs()
  assert.ok(await cluster.until(() => ends.every((end) => findingsOf(end) !== ''), 60_000))
  return { cluster, ends, toldMs: cluster.clock.monotonicMs() - closedMs }
}

/** Then the third node has died, a while ago. */
async function torn() {
  const { cluster, ends } = await relayed(3)
  cluster.crash(cluster.node(2))
  await cluster.advance(15_000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  return { cluster, ends }
}

for (const seed of [1, 2]) {
  test(`a third node relays: both ends say so within 8 s; it dies: one owner stays (${seed})`, async (context) => {
    const { cluster, ends, toldMs } = await relayed(3, seed)
    context.diagnostic(`told after ${Math.round(toldMs)} ms`)
    assert.ok(toldMs <= 8000)
    for (const end of ends) {
      assert.match(
        findingsOf(end),
        /^speakerRelayed: node0 and node1 reach each other only through node2: open port 7946/,
      )
    }
    assert.equal(findingsOf(cluster.node(2)), '')
    cluster.crash(cluster.node(2))
    await cluster.advance(FAILOVER_MS)
    const record = cluster.record(cluster.ips, 200)
    for (const afterMs of [0, 60_000]) {
      await cluster.advance(afterMs)
      assert.deepEqual(cluster.notOwnedOnce(), [])
      for (const end of ends) assert.match(findingsOf(end), /^ringTorn: node0 and node1 .* open port 7946/)
    }
    cluster.network.heal()
    assert.ok(await cluster.until(() => ends.every((end) => findingsOf(end) === ''), 20_000))
    assert.deepEqual([record.end().severalMs, record.nobodyMs, record.changes], [0, 0, 0])
  })
}

test('in a ring of five both ends say so within two rounds of probes, and no longer when the port is open', async () => {
  const { cluster, ends, toldMs } = await relayed(5)
  assert.ok(toldMs <= 12_000, `${toldMs} ms`)
  assert.match(findingsOf(ends[0]), /only through node2, node3 and node4: open port 7946/)
  cluster.network.heal()
  assert.ok(await cluster.until(() => cluster.nodes.every((node) => findingsOf(node) === ''), 20_000))
})

test('a tenth of all packets is lost for a minute: no port counts as closed', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  cluster.network.setLoss('*', '*', 0.1)
  await cluster.advance(60_000)
  assert.equal(cluster.said('speakerRelayed') + cluster.said('ringTorn'), 0)
})

test('only UDP is closed: the two need no relay', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const [one, other] = [cluster.node(0), cluster.node(1)]
  cluster.network.onDatagram = ({ from, to }) =>
    to.port === RING_PORT && from.address === one.address && to.address === other.address
  await cluster.advance(20_000)
  const seen = one.membership.ring.members().find(({ name }) => name === other.name)
  assert.deepEqual([seen?.detour, cluster.said('speakerRelayed')], [{ way: 'tcp' }, 0])
})

test('a node of a torn ring dies: the other node takes over as fast as ever', async () => {
  const { cluster, ends } = await torn()
  cluster.crash(ends[0])
  assert.ok(await cluster.ownedOnceWithin(FAILOVER_MS))
})

test('the main thread of a speaker in a torn ring hangs: the other node takes over within 3 s', async () => {
  const { cluster, ends } = await torn()
  cluster.hang(ends[0])
  await cluster.advance(3000)
  assert.deepEqual(cluster.ownedBy(ends[1]), cluster.ips)
})

test('a speaker of a torn ring stops: the other speaker takes over within 2 s', async () => {
  const { cluster, ends } = await torn()
  const record = cluster.record()
  await cluster.terminate(ends[0])
  await cluster.advance(5000)
  // The other speaker has not heard of the leave, so its lookout first asks the link until nobody answers.
  assert.ok(record.end().nobodyMs <= 2000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('a node of a torn ring is drained, which the other cannot hear: no address is without an owner', async () => {
  const { cluster } = await torn()
  const record = cluster.record(cluster.ips, 20)
  cluster.drain(0)
  await cluster.advance(20_000)
  assert.equal(record.end().nobodyMs, 0)
  cluster.network.heal()
  assert.ok(await cluster.until(() => cluster.ownedBy(cluster.node(0)).length === 0, 70_000))
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('a node is drained just after the relay has died: the other node answers for all addresses in the end', async () => {
  const { cluster, ends } = await relayed(3)
  cluster.crash(cluster.node(2))
  await cluster.advance(1000)
  cluster.drain(0)
  await cluster.advance(15_000)
  assert.deepEqual(cluster.ownedBy(ends[1]), cluster.ips)
})
