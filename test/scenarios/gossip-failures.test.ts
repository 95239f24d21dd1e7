// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the memberlist failure detector with failed and healthy nodes, using memberlist's LAN settings in simulated
 * time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Node, Ring } from './gossip-ring.ts'

const PORT = 7946

function without(ring: Ring, ...gone: readonly Node[]): Node[] {
  return ring.nodes.filter((node) => !gone.includes(node))
}

function isDeadAtAll(ring: Ring, node: Node): boolean {
  return without(ring, node).every((other) => ring.stateAt(other, node) === 'dead')
}

// A probe of the node starts within two rounds and fails after one interval. The node is then suspect for 4 × max(1,
// log10 n) intervals.
for (const [nodes, withinMs] of [
  [2, 7_000],
  [3, 9_000],
  [5, 15_000],
  [20, 20_000],
] as const) {
  test(`memberlist declares a crashed node of ${nodes} dead everywhere within ${withinMs / 1000} s, without false positives`, async () => {
    const ring = await Ring.of(nodes, { seed: nodes })
    await ring.clock.advance(3_000)
    const victim = ring.node(1)
    ring.crash(victim)
    const crashedMs = ring.clock.monotonicMs()
    assert.ok(await ring.clock.runUntil(() => isDeadAtAll(ring, victim), withinMs))
    assert.ok(ring.clock.monotonicMs() - crashedMs >= 4_000, 'the node must get the full suspicion timeout to refute')
    await ring.clock.advance(90_000)
    const blamed = new Set(ring.nodes.flatMap(({ changes }) => changes.map(({ seen, state }) => `${seen} ${state}`)))
    const bad = [...blamed].filter((change) => !change.endsWith('alive')).toSorted()
    assert.deepEqual(bad, ['node1 dead', 'node1 suspect'])
    for (const node of without(ring, victim))
      assert.equal(ring.stateAt(node, victim), undefined, 'the dead node must eventually be removed')
    ring.close()
  })
}

test('a node that restarts immediately under the same name rejoins memberlist within a second despite its stale entry', async () => {
  const ring = await Ring.of(5)
  ring.node(3).gossip.setMeta(Buffer.from('of its first life'))
  await ring.clock.advance(3_000)
  ring.crash(ring.node(3))
  await ring.clock.advance(500)
  const again = await ring.add({ meta: Buffer.from('of its second life') }, 3)
  await ring.awaited(again.gossip.join([{ address: ring.node(0).address, port: PORT }]))
  const isKnown = (): boolean =>
    without(ring, again).every(({ changes }) => changes.some(({ meta }) => meta === 'of its second life'))
  assert.ok(await ring.clock.runUntil(isKnown, 1_000))
  await ring.clock.advance(30_000)
  assert.ok(ring.isWhole())
  assert.deepEqual(ring.told('dead'), [])
  ring.close()
})

for (const stoppedMs of [300, 1_500, 3_000]) {
  test(`a member suspended for ${stoppedMs} ms is not declared dead and suspects no other member`, async () => {
    const ring = await Ring.of(5, { seed: stoppedMs })
    await ring.clock.advance(5_000)
    const stopped = ring.node(2)
    ring.stop(stopped)
    await ring.clock.advance(stoppedMs)
    ring.goOn(stopped)
    await ring.clock.advance(30_000)
    assert.ok(ring.isWhole())
    assert.deepEqual(ring.told('dead'), [])
    assert.deepEqual(
      stopped.changes.filter(({ state }) => state !== 'alive'),
      [],
    )
    ring.close()
  })
}

test('a member suspended for 20 s is declared dead, then rejoins immediately and suspects no other member', async () => {
  const ring = await Ring.of(5)
  await ring.clock.advance(5_000)
  const stopped = ring.node(2)
  ring.stop(stopped)
  assert.ok(await ring.clock.runUntil(() => isDeadAtAll(ring, stopped), 15_000))
  await ring.clock.advance(10_000)
  ring.goOn(stopped)
  const wokenMs = ring.clock.monotonicMs()
  // The resumed node finds the dead message in its socket buffer and refutes it to all members.
  assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 100))
  await ring.clock.advance(60_000)
  assert.deepEqual([ring.told('suspect', wokenMs), ring.told('dead', wokenMs)], [[], []])
  ring.close()
})

test('a member that is suspended repeatedly while acks are in flight suspects no other member', async () => {
  const ring = await Ring.of(4)
  ring.network.setDelayMs('*', '*', 100)
  const stopped = ring.node(2)
  for (let time = 0; time < 30; time++) {
    await ring.clock.advance(2_037)
    ring.stop(stopped)
    await ring.clock.advance(2_500)
    ring.goOn(stopped)
  }
  assert.deepEqual(
    stopped.changes.filter(({ state }) => state !== 'alive'),
    [],
  )
  ring.close()
})

test('a member that is suspended while it suspects another restarts the suspicion timeout on resuming', async () => {
  const ring = await Ring.of(3)
  await ring.clock.advance(5_000)
  const [judge, suspect] = [ring.node(0), ring.node(1)]
  ring.network.partition([judge.address], [suspect.address])
  ring.network.partition([ring.node(2).address], [suspect.address])
  assert.ok(await ring.clock.runUntil(() => ring.stateAt(judge, suspect) === 'suspect', 10_000))
  ring.stop(judge)
  ring.network.heal()
  await ring.clock.advance(60_000)
  ring.goOn(judge)
  await ring.clock.advance(30_000)
  assert.deepEqual(
    judge.changes.filter(({ state }) => state === 'dead'),
    [],
  )
  ring.close()
})

for (const cutMs of [8_000, 20_000, 120_000]) {
  test(`memberlist halves merge immediately after a partition of ${cutMs / 1000} s when all nodes rejoin the missing members`, async () => {
    const ring = await halvesApart(cutMs)
    const [left, right] = [ring.nodes.slice(0, 3), ring.nodes.slice(3)]
    // The speaker performs this rejoin every minute.
    const joins = left.map(({ gossip }) => gossip.join(right.map(({ address }) => ({ address, port: PORT }))))
    assert.deepEqual(await ring.awaited(Promise.all(joins)), [3, 3, 3])
    assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 100))
    await staysWhole(ring)
  })
}

test('a single join across a healed partition merges both memberlist halves through gossip and push/pull', async () => {
  const ring = await halvesApart(120_000)
  await ring.awaited(ring.node(0).gossip.join([{ address: ring.node(5).address, port: PORT }]))
  assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 90_000))
  await staysWhole(ring)
})

/** Starts six nodes, partitions them into halves for `cutMs`, and heals the partition. */
async function halvesApart(cutMs: number): Promise<Ring> {
  const ring = await Ring.of(6)
  await ring.clock.advance(5_000)
  const halves = [ring.nodes.slice(0, 3), ring.nodes.slice(3)]
  const [left = [], right = []] = halves.map((half) => half.map(({ address }) => address))
  ring.network.partition(left, right)
  await ring.clock.advance(cutMs)
  for (const half of halves) assert.ok(ring.isWhole(half), 'each half must stay converged')
  ring.network.heal()
  return ring
}

async function staysWhole(ring: Ring): Promise<void> {
  const wholeMs = ring.clock.monotonicMs()
  await ring.clock.advance(60_000)
  assert.ok(ring.isWhole())
  assert.deepEqual(ring.told('dead', wholeMs), [])
  ring.close()
}

test('indirect pings prevent any suspicion between two members that cannot reach each other', async () => {
  const ring = await Ring.of(5)
  ring.network.partition([ring.node(1).address], [ring.node(2).address])
  await ring.clock.advance(300_000)
  assert.deepEqual([ring.told('suspect'), ring.told('dead')], [[], []])
  assert.deepEqual(
    ring.nodes.map(({ gossip }) => gossip.counters().healthScore),
    [0, 0, 0, 0, 0],
  )
  ring.close()
})

test('the TCP fallback ping keeps a member alive when a firewall drops all its UDP packets', async () => {
  const ring = new Ring()
  for (const isMute of [false, true]) await ring.add({ isMute })
  await ring.joinAll()
  await ring.clock.advance(120_000)
  assert.deepEqual(
    ring.node(0).changes.filter(({ state }) => state !== 'alive'),
    [],
  )
  ring.close()
})

test('one-way packet loss between two members causes no dead declaration', async () => {
  const ring = await Ring.of(5)
  ring.network.setLoss(ring.node(1).address, ring.node(2).address, 1)
  await ring.clock.advance(300_000)
  assert.deepEqual(ring.told('dead'), [])
  ring.close()
})

test('a member that can send but not receive is declared dead, and the other members stay alive', async () => {
  const ring = await Ring.of(5)
  await ring.clock.advance(5_000)
  const deaf = ring.node(2)
  for (const other of without(ring, deaf)) ring.network.setLoss(other.address, deaf.address, 1)
  assert.ok(await ring.clock.runUntil(() => isDeadAtAll(ring, deaf), 30_000))
  await ring.clock.advance(20_000)
  const others = without(ring, deaf)
  assert.ok(ring.isWhole(others), 'the other members must refute the suspect messages of the node that cannot receive')
  ring.close()
})

test('under 30 % packet loss for 10 minutes, a member falsely declared dead is alive again within 2 s', async (context) => {
  let deaths = 0
  for (const [nodes, seed] of [
    [5, 1],
    [5, 2],
    [5, 3],
    [3, 4],
  ] as const) {
    const ring = await Ring.of(nodes, { seed })
    ring.network.setLoss('*', '*', 0.3)
    await ring.clock.advance(600_000)
    for (const { changes } of ring.nodes) {
      for (const [index, { seen, state, atMs }] of changes.entries()) {
        if (state !== 'dead') continue
        deaths++
        const back = changes.slice(index).find((change) => change.seen === seen && change.state === 'alive')
        assert.ok(back && back.atMs - atMs < 2_000, `${seen} did not become alive again within 2 s`)
      }
    }
    ring.close()
  }
  context.diagnostic(`${deaths} false dead declarations, counted per observer, in 40 minutes over four clusters`)
  assert.ok(deaths <= 8)
})

test('under 30 % packet loss for 10 minutes, a member with external proof of life is never declared dead', async () => {
  const ring = await Ring.of(5, { seed: 4 })
  for (const { provenAlive } of ring.nodes) for (const { name } of ring.nodes) provenAlive.add(name)
  ring.network.setLoss('*', '*', 0.3)
  await ring.clock.advance(600_000)
  assert.deepEqual(ring.told('dead'), [])
  assert.ok(ring.told('suspect').length > 0, 'the packet loss must have caused suspicions')
  ring.close()
})

test('under 10 % packet loss for 10 minutes, no member is declared dead', async () => {
  const ring = await Ring.of(5, { seed: 5 })
  ring.network.setLoss('*', '*', 0.1)
  await ring.clock.advance(600_000)
  assert.deepEqual(ring.told('dead'), [])
  ring.close()
})

test('wall clock steps of a year in either direction do not affect the memberlist', async () => {
  const ring = await Ring.of(3)
  for (const byMs of [31_536_000_000, -63_072_000_000, 31_536_000_000]) {
    ring.clock.stepWall(byMs)
    await ring.clock.advance(10_000)
  }
  assert.ok(ring.isWhole())
  assert.deepEqual([ring.told('suspect'), ring.told('dead')], [[], []])
  ring.close()
})
