// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time how quickly metadata updates, leave messages and dead declarations reach all members. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { lanBut, type Node, Ring } from './gossip-ring.ts'

/** Time in milliseconds for one round trip, too short for a gossip round. */
const AT_ONCE_MS = 5

function others(ring: Ring, node: Node): Node[] {
  return ring.nodes.filter((other) => other !== node)
}

test('a metadata update reaches all members within one round trip, and the latest update wins', async () => {
  const ring = await Ring.of(30)
  const speaker = ring.node(7)
  const isKnown = (meta: string) => () =>
    others(ring, speaker).every(({ changes }) => changes.findLast(({ seen }) => seen === speaker.name)?.meta === meta)
  for (const meta of ['one', 'two', 'three']) speaker.gossip.setMeta(Buffer.from(meta))
  assert.ok(await ring.clock.runUntil(isKnown('three'), AT_ONCE_MS))
  await ring.clock.advance(10_000)
  assert.ok(isKnown('three')())
  ring.close()
})

test('under 30 % packet loss, a metadata update reaches nearly all members within half a second without gossip', async () => {
  const ring = await Ring.of(20, { config: lanBut({ pushPullIntervalMs: 0 }) })
  const [speaker, config] = [ring.node(7), lanBut({ gossipNodes: 0, pushPullIntervalMs: 0, probeIntervalMs: 60_000 })]
  const quiet = await ring.addAt({ name: 'quiet', address: '10.5.5.5' }, { config })
  await ring.awaited(quiet.gossip.join([{ address: speaker.address, port: 7946 }]))
  await ring.clock.advance(2_000)
  ring.network.setLoss(quiet.address, '*', 0.3)
  // Block traffic between the other members, so that each can get the update only directly from the sender.
  for (const node of ring.nodes)
    for (const other of ring.nodes) if (node !== other) ring.network.setLoss(node.address, other.address, 1)
  let known = 0
  for (let time = 0; time < 10; time++) {
    quiet.gossip.setMeta(Buffer.from(`m${time}`))
    await ring.clock.advance(500)
    known += ring.nodes.filter(({ changes }) => changes.some(({ meta }) => meta === `m${time}`)).length
  }
  assert.ok(known > 187, `${known} of 200`)
  ring.close()
  quiet.gossip.close()
})

test('a leave reaches all members within one round trip, is final, and causes no dead declaration', async () => {
  const ring = await Ring.of(30)
  const leaver = ring.node(3)
  const startMs = ring.clock.monotonicMs()
  await ring.awaited(leaver.gossip.leave(1_000))
  assert.ok(ring.clock.monotonicMs() - startMs <= AT_ONCE_MS)
  assert.ok(others(ring, leaver).every((node) => ring.stateAt(node, leaver) === 'left'))
  leaver.gossip.setMeta(Buffer.from('too late'))
  await ring.clock.advance(20_000)
  assert.ok(others(ring, leaver).every((node) => ring.stateAt(node, leaver) === 'left'))
  assert.deepEqual(ring.told('dead'), [])
  ring.close()
})

test('a leave reaches all of 100 members within 3 s', async () => {
  const ring = await Ring.of(100)
  const leaver = ring.node(3)
  await ring.awaited(leaver.gossip.leave(5_000))
  assert.ok(
    await ring.clock.runUntil(() => others(ring, leaver).every((n) => ring.stateAt(n, leaver) === 'left'), 3_000),
  )
  ring.close()
})

test('leave completes immediately when there is no other member', async () => {
  const ring = new Ring()
  const alone = await ring.add()
  await ring.awaited(alone.gossip.leave(60_000), 1)
  assert.equal(alone.gossip.members()[0]?.state, 'left')
  ring.close()
})

test('declareDead reaches all members within one round trip, and the member stays dead', async () => {
  const ring = await Ring.of(20)
  const victim = ring.node(5)
  ring.crash(victim)
  ring.node(9).gossip.declareDead(victim.name)
  const isDead = (): boolean => others(ring, victim).every((node) => ring.stateAt(node, victim) === 'dead')
  assert.ok(await ring.clock.runUntil(isDead, AT_ONCE_MS))
  await ring.clock.advance(20_000)
  assert.ok(isDead())
  ring.close()
})

test('a live member that is declared dead refutes it to all members within one round trip', async () => {
  const ring = await Ring.of(20)
  const [liar, victim] = [ring.node(9), ring.node(5)]
  liar.gossip.declareDead(victim.name)
  assert.equal(ring.stateAt(liar, victim), 'dead')
  await ring.clock.advance(AT_ONCE_MS)
  assert.ok(ring.isWhole())
  await ring.clock.advance(20_000)
  assert.ok(ring.isWhole())
  liar.gossip.declareDead('nobody')
  liar.gossip.declareDead(liar.name)
  assert.ok(ring.isWhole())
  ring.close()
})

test('a member with external proof of life for a node downgrades a dead message about it to a suspicion', async () => {
  const ring = await Ring.of(5)
  const [liar, victim] = [ring.node(0), ring.node(1)]
  const watchers = ring.nodes.slice(2)
  for (const { provenAlive } of watchers) provenAlive.add(victim.name)
  const liesMs = ring.clock.monotonicMs()
  liar.gossip.declareDead(victim.name)
  await ring.clock.advance(20)
  assert.ok(ring.isWhole())
  await ring.clock.advance(10_000)
  assert.deepEqual(
    watchers.flatMap(({ changes }) => changes.filter(({ state }) => state === 'dead')),
    [],
  )
  assert.deepEqual(ring.told('dead', liesMs).length, 1)
  ring.close()
})

test('external proof of life extends the suspicion timeout of an unreachable member by 3 s and no more', async () => {
  const ring = await Ring.of(3)
  const [watcher, victim] = [ring.node(0), ring.node(1)]
  for (const node of others(ring, victim)) {
    node.provenAlive.add(victim.name)
    ring.network.partition([node.address], [victim.address])
  }
  assert.ok(await ring.clock.runUntil(() => ring.stateAt(watcher, victim) === 'suspect', 10_000))
  const suspectedMs = ring.clock.monotonicMs()
  assert.ok(await ring.clock.runUntil(() => ring.stateAt(watcher, victim) === 'dead', 20_000))
  const tookMs = ring.clock.monotonicMs() - suspectedMs
  assert.ok(tookMs >= 7_000 && tookMs <= 7_100, `${tookMs} ms`) // The suspicion timeout with three members is 4 s.
  ring.close()
})

test('resync contacts several members and succeeds if at least one is alive', async () => {
  const ring = await Ring.of(4)
  for (const number of [1, 2]) ring.crash(ring.node(number))
  assert.equal(await ring.awaited(ring.node(0).gossip.resync()), true)
  ring.crash(ring.node(3))
  assert.equal(await ring.awaited(ring.node(0).gossip.resync()), false)
  ring.close()
})
