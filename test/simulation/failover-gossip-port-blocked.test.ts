// SPDX-License-Identifier: Apache-2.0
/** Tests two nodes between which the gossip port is blocked while the BFD port is open, in simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { checkGossipPort } from '../../src/speaker/node-checks/gossip-port-check.ts'
import { MEMBERLIST_PORT, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import type { SimSpeakerNode } from '../framework/fake/speaker-node.ts'

/** Time in milliseconds allowed for a failover. BFD needs four intervals of 100 ms. */
const FAILOVER_MS = DETECTOR_GRACE_MS + 450

function formatFindings({ name, membership }: SimSpeakerNode): string {
  const found = checkGossipPort(name, MEMBERLIST_PORT, membership.speakerList.members())
  return found.map(({ code, message }) => `${code}: ${message}`).join('\n')
}

/** Blocks the gossip port between the first two nodes and waits until both report it. */
async function blockGossipPort(nodes: number, seed = 1) {
  const cluster = await SimSpeakerCluster.startAll({ nodes, seed, services: 12 })
  const ends = [cluster.getNode(0), cluster.getNode(1)] as const
  cluster.network.blockPort(ends[0].address, ends[1].address, MEMBERLIST_PORT)
  const closedMs = cluster.clock.monotonicMs()
  assert.ok(await cluster.runUntil(() => ends.every((end) => formatFindings(end) !== ''), 60_000))
  return { cluster, ends, reportedAfterMs: cluster.clock.monotonicMs() - closedMs }
}

/** Blocks the gossip port between two of three nodes, crashes the third node that relayed for them, and waits 15 s. */
async function blockGossipPortWithoutRelay() {
  const { cluster, ends } = await blockGossipPort(3)
  cluster.crash(cluster.getNode(2))
  await cluster.advance(15_000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  return { cluster, ends }
}

for (const seed of [1, 2]) {
  test(`a blocked gossip port is reported within 8 s, and no address has two owners after the relaying node dies (seed ${seed})`, async (context) => {
    const { cluster, ends, reportedAfterMs } = await blockGossipPort(3, seed)
    context.diagnostic(`reported after ${Math.round(reportedAfterMs)} ms`)
    assert.ok(reportedAfterMs <= 8000)
    for (const end of ends) {
      assert.match(
        formatFindings(end),
        /^speakerIndirectOnly: The speakers on node0 and node1 reach each other only through node2\. Open port 7946/,
      )
    }
    assert.equal(formatFindings(cluster.getNode(2)), '')

    cluster.crash(cluster.getNode(2))
    await cluster.advance(FAILOVER_MS)
    const record = cluster.startRecording(cluster.ips, 200)
    for (const afterMs of [0, 60_000]) {
      await cluster.advance(afterMs)
      assert.deepEqual(cluster.findOwnershipViolations(), [])
      for (const end of ends) {
        assert.match(formatFindings(end), /^gossipPortBlocked: The speakers on node0 and node1 .* Open port 7946/)
      }
    }

    cluster.network.heal()
    assert.ok(await cluster.runUntil(() => ends.every((end) => formatFindings(end) === ''), 20_000))
    assert.deepEqual([record.stop().maxDuplicateMs, record.maxUnansweredMs, record.changeCount], [0, 0, 0])
  })
}

test('among five nodes, a blocked gossip port is reported within two probe rounds and cleared when it opens', async () => {
  const { cluster, ends, reportedAfterMs } = await blockGossipPort(5)
  assert.ok(reportedAfterMs <= 12_000, `${reportedAfterMs} ms`)
  assert.match(formatFindings(ends[0]), /only through node2, node3 and node4\. Open port 7946/)
  cluster.network.heal()
  assert.ok(await cluster.runUntil(() => cluster.nodes.every((node) => formatFindings(node) === ''), 20_000))
})

test('10 % packet loss for a minute is not reported as a blocked gossip port', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  cluster.network.setLoss('*', '*', 0.1)
  await cluster.advance(60_000)
  assert.equal(cluster.countLogEvents('speakerIndirectOnly') + cluster.countLogEvents('gossipPortBlocked'), 0)
})

test('two nodes fall back to TCP pings without a relay when only the UDP gossip port is blocked', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  const [one, other] = [cluster.getNode(0), cluster.getNode(1)]
  cluster.network.onDatagram = ({ from, to }) =>
    to.port === MEMBERLIST_PORT && from.address === one.address && to.address === other.address
  await cluster.advance(20_000)
  const member = one.membership.speakerList.members().find(({ name }) => name === other.name)
  assert.deepEqual([member?.reachableVia, cluster.countLogEvents('speakerIndirectOnly')], [{ way: 'tcp' }, 0])
})

test('with the gossip port blocked, a crash still fails over within the grace period plus 450 ms', async () => {
  const { cluster, ends } = await blockGossipPortWithoutRelay()
  cluster.crash(ends[0])
  assert.ok(await cluster.waitForUniqueOwners(FAILOVER_MS))
})

test('with the gossip port blocked, an event-loop stall fails over within 6 s', async () => {
  const { cluster, ends } = await blockGossipPortWithoutRelay()
  cluster.hang(ends[0])
  await cluster.advance(6000)
  assert.deepEqual(cluster.listOwnedAddresses(ends[1]), cluster.ips)
})

test('with the gossip port blocked, a graceful shutdown leaves no address unannounced', async () => {
  const { cluster, ends } = await blockGossipPortWithoutRelay()
  const record = cluster.startRecording()
  await cluster.terminate(ends[0])
  await cluster.advance(5000)
  assert.equal(record.stop().maxUnansweredMs, 0)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('with the gossip port blocked, a drain leaves no address unannounced and completes when the port opens', async () => {
  const { cluster } = await blockGossipPortWithoutRelay()
  const record = cluster.startRecording(cluster.ips, 20)
  cluster.setDrained(0)
  await cluster.advance(20_000)
  assert.equal(record.stop().maxUnansweredMs, 0)
  cluster.network.heal()
  assert.ok(await cluster.runUntil(() => cluster.listOwnedAddresses(cluster.getNode(0)).length === 0, 70_000))
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('with the gossip port blocked, the peer announces all addresses of a node drained just after the relaying node died', async () => {
  const { cluster, ends } = await blockGossipPort(3)
  cluster.crash(cluster.getNode(2))
  await cluster.advance(DETECTOR_GRACE_MS + 1000)
  cluster.setDrained(0)
  await cluster.advance(15_000)
  assert.deepEqual(cluster.listOwnedAddresses(ends[1]), cluster.ips)
})
