// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time how quickly metadata updates, leave messages and dead declarations reach all members. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildLanConfig, SimMemberlistCluster, type SimMemberlistNode } from './memberlist-fixture.ts'

/** Time in milliseconds for one round trip, too short for a gossip round. */
const ROUND_TRIP_MS = 5

function listOtherNodes(cluster: SimMemberlistCluster, node: SimMemberlistNode): SimMemberlistNode[] {
  return cluster.nodes.filter((other) => other !== node)
}

test('a memberlist metadata update reaches all members within one round trip, and the latest update wins', async () => {
  const cluster = await SimMemberlistCluster.start(30)
  const speaker = cluster.node(7)
  const isKnown = (meta: string) => () =>
    listOtherNodes(cluster, speaker).every(
      ({ changes }) => changes.findLast(({ memberName }) => memberName === speaker.name)?.meta === meta,
    )
  for (const meta of ['one', 'two', 'three']) speaker.gossip.setMeta(Buffer.from(meta))
  assert.ok(await cluster.clock.runUntil(isKnown('three'), ROUND_TRIP_MS))
  await cluster.clock.advance(10_000)
  assert.ok(isKnown('three')())
  cluster.close()
})

test('under 30 % packet loss, a metadata update reaches nearly all members within half a second without gossip', async () => {
  const cluster = await SimMemberlistCluster.start(20, { config: buildLanConfig({ pushPullIntervalMs: 0 }) })
  const [speaker, config] = [
    cluster.node(7),
    buildLanConfig({ gossipNodes: 0, pushPullIntervalMs: 0, probeIntervalMs: 60_000 }),
  ]
  const quiet = await cluster.createNode({ name: 'quiet', address: '10.5.5.5' }, { config })
  await cluster.runUntilSettled(quiet.gossip.join([{ address: speaker.address, port: 7946 }]))
  await cluster.clock.advance(2_000)

  cluster.network.setLoss(quiet.address, '*', 0.3)
  // Block traffic between the other members, so that each can get the update only directly from the sender.
  for (const node of cluster.nodes) {
    for (const other of cluster.nodes) if (node !== other) cluster.network.setLoss(node.address, other.address, 1)
  }

  let known = 0
  for (let time = 0; time < 10; time++) {
    quiet.gossip.setMeta(Buffer.from(`m${time}`))
    await cluster.clock.advance(500)
    known += cluster.nodes.filter(({ changes }) => changes.some(({ meta }) => meta === `m${time}`)).length
  }

  assert.ok(known > 187, `${known} of 200`)
  cluster.close()
  quiet.gossip.close()
})

test('a graceful leave reaches all memberlist members within one round trip, is final, and causes no dead declaration', async () => {
  const cluster = await SimMemberlistCluster.start(30)
  const leaver = cluster.node(3)
  const startMs = cluster.clock.monotonicMs()
  await cluster.runUntilSettled(leaver.gossip.leave(1_000))
  assert.ok(cluster.clock.monotonicMs() - startMs <= ROUND_TRIP_MS)
  assert.ok(listOtherNodes(cluster, leaver).every((node) => cluster.getMemberState(node, leaver) === 'left'))
  leaver.gossip.setMeta(Buffer.from('too late'))
  await cluster.clock.advance(20_000)
  assert.ok(listOtherNodes(cluster, leaver).every((node) => cluster.getMemberState(node, leaver) === 'left'))
  assert.deepEqual(cluster.listTransitions('dead'), [])
  cluster.close()
})

test('a graceful leave reaches all of 100 memberlist members within 3 s', async () => {
  const cluster = await SimMemberlistCluster.start(100)
  const leaver = cluster.node(3)
  await cluster.runUntilSettled(leaver.gossip.leave(5_000))
  assert.ok(
    await cluster.clock.runUntil(
      () => listOtherNodes(cluster, leaver).every((n) => cluster.getMemberState(n, leaver) === 'left'),
      3_000,
    ),
  )
  cluster.close()
})

test('leaving the memberlist completes immediately when there is no other member', async () => {
  const cluster = new SimMemberlistCluster()
  const alone = await cluster.add()
  await cluster.runUntilSettled(alone.gossip.leave(60_000), 1)
  assert.equal(alone.gossip.members()[0]?.state, 'left')
  cluster.close()
})

test('an explicit declareDead for a member reaches all memberlist members within one round trip, and the member stays dead', async () => {
  const cluster = await SimMemberlistCluster.start(20)
  const victim = cluster.node(5)
  cluster.crash(victim)
  cluster.node(9).gossip.declareDead(victim.name)
  const isDead = (): boolean =>
    listOtherNodes(cluster, victim).every((node) => cluster.getMemberState(node, victim) === 'dead')
  assert.ok(await cluster.clock.runUntil(isDead, ROUND_TRIP_MS))
  await cluster.clock.advance(20_000)
  assert.ok(isDead())
  cluster.close()
})

test('a live member that is declared dead refutes it to all members within one round trip', async () => {
  const cluster = await SimMemberlistCluster.start(20)
  const [reporter, victim] = [cluster.node(9), cluster.node(5)]
  reporter.gossip.declareDead(victim.name)
  assert.equal(cluster.getMemberState(reporter, victim), 'dead')
  await cluster.clock.advance(ROUND_TRIP_MS)
  assert.ok(cluster.isConverged())
  await cluster.clock.advance(20_000)
  assert.ok(cluster.isConverged())
  reporter.gossip.declareDead('nobody')
  reporter.gossip.declareDead(reporter.name)
  assert.ok(cluster.isConverged())
  cluster.close()
})

test('a memberlist member that has outside evidence, such as BFD, that a node is alive treats a dead message about it as a suspicion', async () => {
  const cluster = await SimMemberlistCluster.start(5)
  const [reporter, victim] = [cluster.node(0), cluster.node(1)]
  const observers = cluster.nodes.slice(2)
  for (const { provenAlive } of observers) provenAlive.add(victim.name)
  const declaredMs = cluster.clock.monotonicMs()
  reporter.gossip.declareDead(victim.name)
  await cluster.clock.advance(20)
  assert.ok(cluster.isConverged())
  await cluster.clock.advance(10_000)
  assert.deepEqual(
    observers.flatMap(({ changes }) => changes.filter(({ state }) => state === 'dead')),
    [],
  )
  assert.deepEqual(cluster.listTransitions('dead', declaredMs).length, 1)
  cluster.close()
})

test('outside evidence, such as BFD, that an unreachable member is alive extends its suspicion timeout by 3 s and no more', async () => {
  const cluster = await SimMemberlistCluster.start(3)
  const [observer, victim] = [cluster.node(0), cluster.node(1)]
  for (const node of listOtherNodes(cluster, victim)) {
    node.provenAlive.add(victim.name)
    cluster.network.partition([node.address], [victim.address])
  }
  assert.ok(await cluster.clock.runUntil(() => cluster.getMemberState(observer, victim) === 'suspect', 10_000))
  const suspectedMs = cluster.clock.monotonicMs()
  assert.ok(await cluster.clock.runUntil(() => cluster.getMemberState(observer, victim) === 'dead', 20_000))
  const tookMs = cluster.clock.monotonicMs() - suspectedMs
  assert.ok(tookMs >= 7_000 && tookMs <= 7_100, `${tookMs} ms`) // The suspicion timeout with three members is 4 s.
  cluster.close()
})

test('a memberlist resync contacts several members and succeeds if at least one is alive', async () => {
  const cluster = await SimMemberlistCluster.start(4)
  for (const number of [1, 2]) cluster.crash(cluster.node(number))
  assert.equal(await cluster.runUntilSettled(cluster.node(0).gossip.resync()), true)
  cluster.crash(cluster.node(3))
  assert.equal(await cluster.runUntilSettled(cluster.node(0).gossip.resync()), false)
  cluster.close()
})
