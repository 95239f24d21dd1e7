// SPDX-License-Identifier: Apache-2.0
/**
 * Tests recovery from a short partition after which one member considers the other dead, while the other never received
 * the dead message.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimMemberlistCluster } from './memberlist-fixture.ts'

for (const seed of [1, 2, 3, 4]) {
  test(`a memberlist member that another considers dead learns this from the ack to its ping and refutes it (seed ${seed})`, async () => {
    const cluster = await SimMemberlistCluster.start(2, { seed })
    await cluster.clock.advance(5_000)
    const [observer, victim] = [cluster.node(0), cluster.node(1)]
    cluster.network.partition([observer.address], [victim.address])
    observer.gossip.declareDead(victim.name)
    // This is less than the suspicion timeout of 4 s, so the victim has not declared the observer dead.
    await cluster.clock.advance(3_000)
    cluster.network.heal()
    assert.equal(cluster.getMemberState(observer, victim), 'dead')
    assert.notEqual(cluster.getMemberState(victim, observer), 'dead')
    // Probes are sent every second, or every two after missed acks, whereas push/pull runs only every 30 s.
    assert.ok(
      await cluster.clock.runUntil(() => cluster.isConverged(), 4_000),
      'both members must see each other as alive again',
    )
    await cluster.clock.advance(10_000)
    assert.ok(cluster.isConverged())
    cluster.close()
  })
}
