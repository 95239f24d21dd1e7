// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the memberlist failure detector with failed and healthy nodes, using memberlist's LAN settings in simulated
 * time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimMemberlistCluster, type SimMemberlistNode } from './memberlist-fixture.ts'

const PORT = 7946

function listNodesExcept(cluster: SimMemberlistCluster, ...gone: readonly SimMemberlistNode[]): SimMemberlistNode[] {
  return cluster.nodes.filter((node) => !gone.includes(node))
}

function isDeadEverywhere(cluster: SimMemberlistCluster, node: SimMemberlistNode): boolean {
  return listNodesExcept(cluster, node).every((other) => cluster.getMemberState(other, node) === 'dead')
}

// A probe of the node starts within two rounds and fails after one interval. The node is then suspect for 4 × max(1,
// log10 n) intervals.
for (const { nodes, withinMs } of [
  { nodes: 2, withinMs: 7_000 },
  { nodes: 3, withinMs: 9_000 },
  { nodes: 5, withinMs: 15_000 },
  { nodes: 20, withinMs: 20_000 },
] as const) {
  test(`memberlist declares a crashed node of ${nodes} dead everywhere within ${withinMs / 1000} s, without false positives`, async () => {
    const cluster = await SimMemberlistCluster.start(nodes, { seed: nodes })
    await cluster.clock.advance(3_000)

    const victim = cluster.node(1)
    cluster.crash(victim)
    const crashedMs = cluster.clock.monotonicMs()
    assert.ok(await cluster.clock.runUntil(() => isDeadEverywhere(cluster, victim), withinMs))
    assert.ok(
      cluster.clock.monotonicMs() - crashedMs >= 4_000,
      'the node must get the full suspicion timeout to refute',
    )

    await cluster.clock.advance(90_000)
    const transitions = new Set(
      cluster.nodes.flatMap(({ changes }) => changes.map(({ memberName, state }) => `${memberName} ${state}`)),
    )
    const failures = [...transitions].filter((change) => !change.endsWith('alive')).toSorted()
    assert.deepEqual(failures, ['node1 dead', 'node1 suspect'])
    for (const node of listNodesExcept(cluster, victim)) {
      assert.equal(cluster.getMemberState(node, victim), undefined, 'the dead node must eventually be removed')
    }
    cluster.close()
  })
}

test('a node that restarts immediately under the same name rejoins memberlist within a second despite its stale entry', async () => {
  const cluster = await SimMemberlistCluster.start(5)
  cluster.node(3).gossip.setMeta(Buffer.from('of its first life'))
  await cluster.clock.advance(3_000)
  cluster.crash(cluster.node(3))
  await cluster.clock.advance(500)
  const restarted = await cluster.add({ meta: Buffer.from('of its second life') }, 3)
  await cluster.runUntilSettled(restarted.gossip.join([{ address: cluster.node(0).address, port: PORT }]))
  const isKnown = (): boolean =>
    listNodesExcept(cluster, restarted).every(({ changes }) =>
      changes.some(({ meta }) => meta === 'of its second life'),
    )
  assert.ok(await cluster.clock.runUntil(isKnown, 1_000))
  await cluster.clock.advance(30_000)
  assert.ok(cluster.isConverged())
  assert.deepEqual(cluster.listTransitions('dead'), [])
  cluster.close()
})

for (const stoppedMs of [300, 1_500, 3_000]) {
  test(`a memberlist member suspended for ${stoppedMs} ms is not declared dead and suspects no other member`, async () => {
    const cluster = await SimMemberlistCluster.start(5, { seed: stoppedMs })
    await cluster.clock.advance(5_000)
    const stopped = cluster.node(2)
    cluster.suspend(stopped)
    await cluster.clock.advance(stoppedMs)
    cluster.resume(stopped)
    await cluster.clock.advance(30_000)
    assert.ok(cluster.isConverged())
    assert.deepEqual(cluster.listTransitions('dead'), [])
    assert.deepEqual(
      stopped.changes.filter(({ state }) => state !== 'alive'),
      [],
    )
    cluster.close()
  })
}

test('a member suspended for 20 s is declared dead, then rejoins immediately and suspects no other member', async () => {
  const cluster = await SimMemberlistCluster.start(5)
  await cluster.clock.advance(5_000)
  const stopped = cluster.node(2)
  cluster.suspend(stopped)
  assert.ok(await cluster.clock.runUntil(() => isDeadEverywhere(cluster, stopped), 15_000))
  await cluster.clock.advance(10_000)
  cluster.resume(stopped)
  const wokenMs = cluster.clock.monotonicMs()
  // The resumed node finds the dead message in its socket buffer and refutes it to all members.
  assert.ok(await cluster.clock.runUntil(() => cluster.isConverged(), 100))
  await cluster.clock.advance(60_000)
  assert.deepEqual([cluster.listTransitions('suspect', wokenMs), cluster.listTransitions('dead', wokenMs)], [[], []])
  cluster.close()
})

test('a member that is suspended repeatedly while acks are in flight suspects no other member', async () => {
  const cluster = await SimMemberlistCluster.start(4)
  cluster.network.setDelayMs('*', '*', 100)
  const stopped = cluster.node(2)
  for (let time = 0; time < 30; time++) {
    await cluster.clock.advance(2_037)
    cluster.suspend(stopped)
    await cluster.clock.advance(2_500)
    cluster.resume(stopped)
  }
  assert.deepEqual(
    stopped.changes.filter(({ state }) => state !== 'alive'),
    [],
  )
  cluster.close()
})

test('a member that is suspended while it suspects another restarts the suspicion timeout on resuming', async () => {
  const cluster = await SimMemberlistCluster.start(3)
  await cluster.clock.advance(5_000)
  const [observer, suspect] = [cluster.node(0), cluster.node(1)]
  cluster.network.partition([observer.address], [suspect.address])
  cluster.network.partition([cluster.node(2).address], [suspect.address])
  assert.ok(await cluster.clock.runUntil(() => cluster.getMemberState(observer, suspect) === 'suspect', 10_000))
  cluster.suspend(observer)
  cluster.network.heal()
  await cluster.clock.advance(60_000)
  cluster.resume(observer)
  await cluster.clock.advance(30_000)
  assert.deepEqual(
    observer.changes.filter(({ state }) => state === 'dead'),
    [],
  )
  cluster.close()
})

for (const cutMs of [8_000, 20_000, 120_000]) {
  test(`memberlist halves merge immediately after a partition of ${cutMs / 1000} s when all nodes rejoin the missing members`, async () => {
    const cluster = await partitionAndHeal(cutMs)
    const [left, right] = [cluster.nodes.slice(0, 3), cluster.nodes.slice(3)]
    // The speaker performs this rejoin every minute.
    const joins = left.map(({ gossip }) => gossip.join(right.map(({ address }) => ({ address, port: PORT }))))
    assert.deepEqual(await cluster.runUntilSettled(Promise.all(joins)), [3, 3, 3])
    assert.ok(await cluster.clock.runUntil(() => cluster.isConverged(), 100))
    await assertStaysConverged(cluster)
  })
}

test('a single join across a healed partition merges both memberlist halves through gossip and push/pull', async () => {
  const cluster = await partitionAndHeal(120_000)
  await cluster.runUntilSettled(cluster.node(0).gossip.join([{ address: cluster.node(5).address, port: PORT }]))
  assert.ok(await cluster.clock.runUntil(() => cluster.isConverged(), 90_000))
  await assertStaysConverged(cluster)
})

/** Starts six nodes, partitions them into halves for `cutMs`, and heals the partition. */
async function partitionAndHeal(cutMs: number): Promise<SimMemberlistCluster> {
  const cluster = await SimMemberlistCluster.start(6)
  await cluster.clock.advance(5_000)
  const halves = [cluster.nodes.slice(0, 3), cluster.nodes.slice(3)]
  const [left = [], right = []] = halves.map((half) => half.map(({ address }) => address))
  cluster.network.partition(left, right)
  await cluster.clock.advance(cutMs)
  for (const half of halves) assert.ok(cluster.isConverged(half), 'each half must stay converged')
  cluster.network.heal()
  return cluster
}

async function assertStaysConverged(cluster: SimMemberlistCluster): Promise<void> {
  const convergedMs = cluster.clock.monotonicMs()
  await cluster.clock.advance(60_000)
  assert.ok(cluster.isConverged())
  assert.deepEqual(cluster.listTransitions('dead', convergedMs), [])
  cluster.close()
}

test('indirect pings prevent any suspicion between two members that cannot reach each other', async () => {
  const cluster = await SimMemberlistCluster.start(5)
  cluster.network.partition([cluster.node(1).address], [cluster.node(2).address])
  await cluster.clock.advance(300_000)
  assert.deepEqual([cluster.listTransitions('suspect'), cluster.listTransitions('dead')], [[], []])
  assert.deepEqual(
    cluster.nodes.map(({ gossip }) => gossip.counters().healthScore),
    [0, 0, 0, 0, 0],
  )
  cluster.close()
})

test('the TCP fallback ping keeps a member alive when a firewall drops all its UDP packets', async () => {
  const cluster = new SimMemberlistCluster()
  for (const dropsUdp of [false, true]) await cluster.add({ dropsUdp })
  await cluster.joinAll()
  await cluster.clock.advance(120_000)
  assert.deepEqual(
    cluster.node(0).changes.filter(({ state }) => state !== 'alive'),
    [],
  )
  cluster.close()
})

test('one-way packet loss between two members causes no dead declaration', async () => {
  const cluster = await SimMemberlistCluster.start(5)
  cluster.network.setLoss(cluster.node(1).address, cluster.node(2).address, 1)
  await cluster.clock.advance(300_000)
  assert.deepEqual(cluster.listTransitions('dead'), [])
  cluster.close()
})

test('a member that can send but not receive is declared dead, and the other members stay alive', async () => {
  const cluster = await SimMemberlistCluster.start(5)
  await cluster.clock.advance(5_000)
  const cutOffNode = cluster.node(2)
  for (const other of listNodesExcept(cluster, cutOffNode)) {
    cluster.network.setLoss(other.address, cutOffNode.address, 1)
  }
  assert.ok(await cluster.clock.runUntil(() => isDeadEverywhere(cluster, cutOffNode), 30_000))
  await cluster.clock.advance(20_000)
  const others = listNodesExcept(cluster, cutOffNode)
  assert.ok(
    cluster.isConverged(others),
    'the other members must refute the suspect messages of the node that cannot receive',
  )
  cluster.close()
})

test('under 30 % packet loss for 10 minutes, a member falsely declared dead is alive again within 2 s', async (context) => {
  let deaths = 0
  for (const { nodes, seed } of [
    { nodes: 5, seed: 1 },
    { nodes: 5, seed: 2 },
    { nodes: 5, seed: 3 },
    { nodes: 3, seed: 4 },
  ] as const) {
    const cluster = await SimMemberlistCluster.start(nodes, { seed })
    cluster.network.setLoss('*', '*', 0.3)
    await cluster.clock.advance(600_000)

    for (const { changes } of cluster.nodes) {
      for (const [index, { memberName, state, atMs }] of changes.entries()) {
        if (state !== 'dead') continue
        deaths++
        const back = changes.slice(index).find((change) => change.memberName === memberName && change.state === 'alive')
        assert.ok(back && back.atMs - atMs < 2_000, `${memberName} did not become alive again within 2 s`)
      }
    }
    cluster.close()
  }

  context.diagnostic(`${deaths} false dead declarations, counted per observer, in 40 minutes over four clusters`)
  assert.ok(deaths <= 8)
})

test('under 30 % packet loss for 10 minutes, a member that outside evidence such as BFD shows to be alive is never declared dead', async () => {
  const cluster = await SimMemberlistCluster.start(5, { seed: 4 })
  for (const { provenAlive } of cluster.nodes) for (const { name } of cluster.nodes) provenAlive.add(name)
  cluster.network.setLoss('*', '*', 0.3)
  await cluster.clock.advance(600_000)
  assert.deepEqual(cluster.listTransitions('dead'), [])
  assert.ok(cluster.listTransitions('suspect').length > 0, 'the packet loss must have caused suspicions')
  cluster.close()
})

test('under 10 % packet loss for 10 minutes, no member is declared dead', async () => {
  const cluster = await SimMemberlistCluster.start(5, { seed: 5 })
  cluster.network.setLoss('*', '*', 0.1)
  await cluster.clock.advance(600_000)
  assert.deepEqual(cluster.listTransitions('dead'), [])
  cluster.close()
})

test('wall clock steps of a year in either direction do not affect the memberlist', async () => {
  const cluster = await SimMemberlistCluster.start(3)
  for (const byMs of [31_536_000_000, -63_072_000_000, 31_536_000_000]) {
    cluster.clock.stepWallClock(byMs)
    await cluster.clock.advance(10_000)
  }
  assert.ok(cluster.isConverged())
  assert.deepEqual([cluster.listTransitions('suspect'), cluster.listTransitions('dead')], [[], []])
  cluster.close()
})
