// SPDX-License-Identifier: Apache-2.0
/** Tests two nodes between which the gossip port is blocked while the BFD port is open, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { tornFindings } from '../../src/programs/speaker/node/torn-ring.ts'
import type { SpeakerNode } from '../sim/speaker-node.ts'
import { RING_PORT, SpeakerCluster } from '../sim/speaker-node-cluster.ts'

/** Time in milliseconds allowed for a failover. BFD needs four intervals of 100 ms. */
const FAILOVER_MS = 450

function findingsOf({ name, membership }: SpeakerNode): string {
  const found = tornFindings(name, RING_PORT, membership.ring.members())
  return found.map(({ code, message }) => `${code}: ${message}`).join('\n')
}

/** Blocks the gossip port between the first two nodes and waits until both report it. */
async function relayed(nodes: number, seed = 1) {
  const cluster = await SpeakerCluster.of({ nodes, seed, services: 12 })
  const ends = [cluster.node(0), cluster.node(1)] as const
  cluster.network.closePort(ends[0].address, ends[1].address, RING_PORT)
  const closedMs = cluster.clock.monotonicMs()
  assert.ok(await cluster.until(() => ends.every((end) => findingsOf(end) !== ''), 60_000))
  return { cluster, ends, toldMs: cluster.clock.monotonicMs() - closedMs }
}

/** Blocks the gossip port between two of three nodes, crashes the third node that relayed for them, and waits 15 s. */
async function torn() {
  const { cluster, ends } = await relayed(3)
  cluster.crash(cluster.node(2))
  await cluster.advance(15_000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  return { cluster, ends }
}

for (const seed of [1, 2]) {
  test(`a blocked gossip port is reported within 8 s, and no address has two owners after the relaying node dies (seed ${seed})`, async (context) => {
    const { cluster, ends, toldMs } = await relayed(3, seed)
    context.diagnostic(`reported after ${Math.round(toldMs)} ms`)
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

test('among five nodes, a blocked gossip port is reported within two probe rounds and cleared when it opens', async () => {
  const { cluster, ends, toldMs } = await relayed(5)
  assert.ok(toldMs <= 12_000, `${toldMs} ms`)
  assert.match(findingsOf(ends[0]), /only through node2, node3 and node4: open port 7946/)
  cluster.network.heal()
  assert.ok(await cluster.until(() => cluster.nodes.every((node) => findingsOf(node) === ''), 20_000))
})

test('10 % packet loss for a minute is not reported as a blocked gossip port', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  cluster.network.setLoss('*', '*', 0.1)
  await cluster.advance(60_000)
  assert.equal(cluster.said('speakerRelayed') + cluster.said('ringTorn'), 0)
})

test('two nodes fall back to TCP pings without a relay when only the UDP gossip port is blocked', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const [one, other] = [cluster.node(0), cluster.node(1)]
  cluster.network.onDatagram = ({ from, to }) =>
    to.port === RING_PORT && from.address === one.address && to.address === other.address
  await cluster.advance(20_000)
  const seen = one.membership.ring.members().find(({ name }) => name === other.name)
  assert.deepEqual([seen?.detour, cluster.said('speakerRelayed')], [{ way: 'tcp' }, 0])
})

test('with the gossip port blocked, a crash still fails over within 450 ms', async () => {
  const { cluster, ends } = await torn()
  cluster.crash(ends[0])
  assert.ok(await cluster.ownedOnceWithin(FAILOVER_MS))
})

test('with the gossip port blocked, an event-loop stall fails over within 3 s', async () => {
  const { cluster, ends } = await torn()
  cluster.hang(ends[0])
  await cluster.advance(3000)
  assert.deepEqual(cluster.ownedBy(ends[1]), cluster.ips)
})

test('with the gossip port blocked, a graceful shutdown fails over within 2 s', async () => {
  const { cluster, ends } = await torn()
  const record = cluster.record()
  await cluster.terminate(ends[0])
  await cluster.advance(5000)
  // The peer did not receive the leave message, so its split-brain guard first probes until no host replies.
  assert.ok(record.end().nobodyMs <= 2000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('with the gossip port blocked, a drain leaves no address unannounced and completes when the port opens', async () => {
  const { cluster } = await torn()
  const record = cluster.record(cluster.ips, 20)
  cluster.drain(0)
  await cluster.advance(20_000)
  assert.equal(record.end().nobodyMs, 0)
  cluster.network.heal()
  assert.ok(await cluster.until(() => cluster.ownedBy(cluster.node(0)).length === 0, 70_000))
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

test('with the gossip port blocked, the peer announces all addresses of a node drained just after the relaying node died', async () => {
  const { cluster, ends } = await relayed(3)
  cluster.crash(cluster.node(2))
  await cluster.advance(1000)
  cluster.drain(0)
  await cluster.advance(15_000)
  assert.deepEqual(cluster.ownedBy(ends[1]), cluster.ips)
})
