// SPDX-License-Identifier: Apache-2.0
/**
 * Keeps histories that leave the router's neighbor cache wrong without one hold, or without one reason to announce
 * again. The switches drop the roll call, which would cover some of them. Each title begins with that hold or reason.
 *
 * The histories for `contactRestored` and `peerChanged` are in random-faults/layer2-regressions.test.ts, and those for
 * the roll call's own hold and `strangerHeard` are in failover-roll-call.test.ts.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BOOT_DELAY_MS } from '../../src/speaker/standing/boot-delay.ts'
import { DRAIN_OVERLAP_MS } from '../../src/speaker/standing/drain.ts'
import type { Host, Layer2Setup } from './random-faults/layer2-cluster.ts'
import { RollCallFixture } from './roll-call-fixture.ts'

/** A delayed announcement begins after 1 s, and its first round takes 1.1 s. The rate limit would last much longer. */
const REPAIR_MS = 3000

/** Starts a cluster, and waits until its first announcements and their rate limit have ended. */
async function startQuietCluster(nodeCount: number, setup: Partial<Layer2Setup> = {}): Promise<RollCallFixture> {
  const fixture = await RollCallFixture.start(nodeCount, { linkCount: 1, rollCall: 'blocked', ...setup })

  await fixture.advance(60_000)
  return fixture
}

/** Starts a cluster in which a link has just flapped, so that a rate-limited burst must wait for another 20 s. */
async function startRateLimitedCluster(nodeCount: number): Promise<RollCallFixture> {
  const fixture = await startQuietCluster(nodeCount)
  const { cluster } = fixture

  fixture.begin(cluster.network.blackhole(cluster.pickNode(1), 600))
  await fixture.advance(9000)
  fixture.assertSettled()

  return fixture
}

/** Restarts a speaker, and resolves when it has its addresses back but is still repeating their announcements. */
async function restartSpeaker(fixture: RollCallFixture, host: Host): Promise<void> {
  fixture.begin(fixture.cluster.stopSpeaker(host))
  await fixture.advance(2000)

  await fixture.cluster.startSpeaker(host)
  await fixture.advance(1000)
  fixture.assertSettled()
}

/** Returns a function that lists the addresses which the router has begun to send to a node since now. */
function watchMovesTo({ moves }: RollCallFixture, { name }: Host): () => string[] {
  const countBefore = moves.length

  return () => moves.slice(countBefore).flatMap(({ ip, to }) => (to === name ? ip : []))
}

for (const { cause, apartMs } of [
  { cause: 'deathRefuted', apartMs: 1000 },
  { cause: 'partitionHealed', apartMs: 8000 },
]) {
  test(`${cause}: the router finds each owner soon after a partition of ${apartMs} ms, despite the rate limit`, async () => {
    const fixture = await startRateLimitedCluster(3)
    const { cluster } = fixture

    fixture.begin(cluster.network.separate([cluster.pickNode(0)], apartMs))
    await fixture.advance(apartMs + REPAIR_MS)

    fixture.assertSettled()
  })
}

test('drained: the router returns to a drained node whose successor is drained during the overlap', async () => {
  const fixture = await startQuietCluster(2)
  const { cluster } = fixture

  for (const host of cluster.nodes) {
    cluster.update(host, { isDrained: true })
    await fixture.advance(1000)
  }
  await fixture.advance(DRAIN_OVERLAP_MS + REPAIR_MS)

  fixture.assertSettled()
})

test('undrained: the router returns to a node whose drain is revoked during the overlap', async () => {
  const fixture = await startQuietCluster(2)
  const { cluster } = fixture

  cluster.update(cluster.pickNode(0), { isDrained: true })
  await fixture.advance(700)
  cluster.update(cluster.pickNode(0), { isDrained: false })
  await fixture.advance(DRAIN_OVERLAP_MS + REPAIR_MS)

  fixture.assertSettled()
})

test('overlapAborted: the router returns to a drained node whose successor dies during the overlap, despite the rate limit', async () => {
  const fixture = await startRateLimitedCluster(2)
  const { cluster } = fixture

  cluster.update(cluster.pickNode(0), { isDrained: true })
  await fixture.advance(500)
  cluster.killSpeaker(cluster.pickNode(1), 'off')
  await fixture.advance(REPAIR_MS)

  fixture.assertSettled()
})

test('bootDelayEnded: the router finds each owner after two boot delays have ended at the same time', async () => {
  const fixture = await startQuietCluster(3)
  const { cluster } = fixture
  const rebooted = cluster.nodes.slice(0, 2)

  for (const host of rebooted) cluster.killSpeaker(host, 'off')
  await fixture.advance(10_000)
  for (const host of rebooted) await cluster.startSpeaker(host)
  await fixture.advance(BOOT_DELAY_MS + REPAIR_MS)

  fixture.assertSettled()
})

test('shutdown: a speaker that stops soon after its start does not draw the router back from its successor', async () => {
  const fixture = await startQuietCluster(2)
  const host = fixture.cluster.pickNode(0)
  await restartSpeaker(fixture, host)

  const listMoves = watchMovesTo(fixture, host)
  fixture.begin(fixture.cluster.stopSpeaker(host))
  await fixture.advance(600)

  fixture.assertSettled()
  assert.deepEqual(listMoves(), [])
})

test('drain: a node that is drained soon after its start does not draw the router back from its successor', async () => {
  const fixture = await startQuietCluster(2)
  const host = fixture.cluster.pickNode(0)
  await restartSpeaker(fixture, host)

  const listMoves = watchMovesTo(fixture, host)
  fixture.cluster.update(host, { isDrained: true })
  await fixture.advance(DRAIN_OVERLAP_MS + REPAIR_MS)

  fixture.assertSettled()
  assert.deepEqual(listMoves(), [])
})

test('noCarrier: a speaker that restarts without a carrier to the cluster does not draw the router to itself', async () => {
  const fixture = await startQuietCluster(3, { linkCount: 2 })
  const { cluster } = fixture
  const host = cluster.pickNode(0)
  const listMoves = watchMovesTo(fixture, host)

  cluster.killSpeaker(host, 'exited')
  cluster.update(host, { hasCarrier: false, hasLocalApiServer: true })
  await fixture.advance(10_000)
  await cluster.startSpeaker(host)
  await fixture.advance(15_000)

  assert.deepEqual(listMoves(), [])
})

test('rejoin: a node whose hung card is reset takes no address from a peer that is busy for 500 ms', async () => {
  const fixture = await startQuietCluster(2)
  const { cluster } = fixture
  const [host, peer] = [cluster.pickNode(0), cluster.pickNode(1)]
  const listMovesToPeer = watchMovesTo(fixture, peer)

  // The node hears nobody, and claims all addresses. Meanwhile, the peer takes over those of the node.
  fixture.begin(cluster.network.blackhole(host, 31_000))
  await fixture.advance(30_000)
  cluster.update(host, { hasCarrier: false })
  await fixture.advance(2000)
  const ownAddresses = listMovesToPeer()

  // The hold of the roll call ends before the peer has answered.
  const listMoves = watchMovesTo(fixture, host)
  fixture.begin(cluster.pauseSpeaker(peer, 'hang', 500))
  cluster.update(host, { hasCarrier: true })
  await fixture.advance(REPAIR_MS)

  assert.deepEqual(new Set(listMoves()), new Set(ownAddresses))
  fixture.assertSettled()
})
