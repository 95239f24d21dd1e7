// SPDX-License-Identifier: Apache-2.0
/**
 * Tests recovery from a short partition after which one member considers the other dead, while the other never received
 * the dead message.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Ring } from './gossip-ring.ts'

for (const seed of [1, 2, 3, 4]) {
  test(`a member considered dead learns of it from the ack to its ping and refutes (seed ${seed})`, async () => {
    const ring = await Ring.of(2, { seed })
    await ring.clock.advance(5_000)
    const [ours, theirs] = [ring.node(0), ring.node(1)]
    ring.network.partition([ours.address], [theirs.address])
    ours.gossip.declareDead(theirs.name)
    // This is less than the suspicion timeout of 4 s, so the victim has not declared the observer dead.
    await ring.clock.advance(3_000)
    ring.network.heal()
    assert.equal(ring.stateAt(ours, theirs), 'dead')
    assert.notEqual(ring.stateAt(theirs, ours), 'dead')
    // Probes are sent every second, or every two after missed acks, whereas push/pull runs only every 30 s.
    assert.ok(await ring.clock.runUntil(() => ring.isWhole(), 4_000), 'both members must see each other as alive again')
    await ring.clock.advance(10_000)
    assert.ok(ring.isWhole())
    ring.close()
  })
}
