// SPDX-License-Identifier: Apache-2.0
/**
 * Tests Layer 2 failover in simulated time when a speaker's event loop stalls while its ARP and BFD fast-path threads
 * keep running.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SpeakerCluster } from '../sim/speaker-node-cluster.ts'

/** Time in milliseconds until the watchdog heartbeat is overdue and BFD has detected the failure. */
const TAKEN_OVER_MS = 2500 + 410

test('an event-loop stall of 2 s moves no address', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const owner = cluster.ownerOf(cluster.ips[0] ?? '')
  const record = cluster.record()
  cluster.hang(owner)
  await cluster.advance(2_000)
  cluster.goOn(owner)
  await cluster.advance(5_000)
  assert.equal(record.end().changes, 0)
  assert.deepEqual([cluster.said('speakerLost'), cluster.notOwnedOnce()], [0, []])
})

for (const hungMs of [2_550, 2_900, 3_200, 60_000]) {
  test(`peers take over during an event-loop stall of ${hungMs / 1000} s and hand the addresses back when it ends`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3, seed: hungMs })
    const owner = cluster.ownerOf(cluster.ips[0] ?? '')
    const owned = cluster.ownedBy(owner)
    const before = cluster.record(cluster.ips, 2)
    cluster.hang(owner)
    await cluster.advance(Math.min(hungMs, 4_000))
    assert.ok(before.end().nobodyMs <= 410, `addresses were unannounced for ${before.nobodyMs} ms`)
    assert.ok(before.severalMs <= 5, `addresses had several owners for ${before.severalMs} ms`)
    await cluster.advance(Math.max(0, hungMs - 4_000))
    const after = cluster.record(cluster.ips, 1)
    cluster.goOn(owner)
    await cluster.advance(10)
    assert.deepEqual(cluster.ownedBy(owner), owned)
    await cluster.advance(2_000)
    assert.ok(cluster.isOwnedOnce())
    assert.ok(after.end().severalMs <= 5, `addresses had several owners for ${after.severalMs} ms`)
    assert.ok(after.nobodyMs <= 5, `addresses were unannounced for ${after.nobodyMs} ms`)
  })
}

test('the only speaker keeps replying to ARP during an event-loop stall, because no peer could take over', async () => {
  const cluster = await SpeakerCluster.of({ nodes: 1 })
  const record = cluster.record()
  cluster.hang(cluster.node(0))
  await cluster.advance(60_000)
  cluster.goOn(cluster.node(0))
  await cluster.advance(5_000)
  assert.equal(record.end().changes, 0)
})

for (const togetherMs of [50, 200, 400]) {
  test(`a speaker that joined ${togetherMs} ms earlier takes over when its only peer's event loop stalls`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 2 })
    const first = cluster.node(0)
    await cluster.terminate(cluster.node(1))
    await cluster.advance(5_000)
    const second = await cluster.restart(1)
    await cluster.advance(togetherMs)
    cluster.hang(first)
    await cluster.advance(TAKEN_OVER_MS)
    assert.deepEqual([cluster.ownedBy(first), cluster.ownedBy(second)], [[], cluster.ips])
  })
}

test("Services created during a speaker's event-loop stall are announced once its watchdog expires", async () => {
  const cluster = await SpeakerCluster.of({ nodes: 3 })
  const owner = cluster.ownerOf(cluster.ips[0] ?? '')
  cluster.hang(owner)
  const added = cluster.addServices(8)
  await cluster.advance(1_900)
  assert.ok(
    added.some((ip) => cluster.answering(ip).length === 0),
    'the stalled node must win the election for some of the new addresses',
  )
  await cluster.advance(TAKEN_OVER_MS - 1_900)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  cluster.goOn(owner)
  await cluster.advance(2_000)
  assert.deepEqual(cluster.notOwnedOnce(), [])
})

for (const how of ['terminate', 'crash'] as const) {
  const what = how === 'crash' ? 'crashes' : 'terminates'
  test(`a speaker that resumes after a stall moves no address of a peer that ${what} and restarts during the stall`, async () => {
    const cluster = await SpeakerCluster.of({ nodes: 3 })
    const [hung, other] = [cluster.node(0), cluster.node(1)]
    const own = cluster.ownedBy(hung)
    cluster.hang(hung)
    await cluster.advance(200)
    await cluster[how](other)
    await cluster.advance(1_000)
    await cluster.restart(1)
    await cluster.advance(10_000)
    const ofOthers = cluster.record(
      cluster.ips.filter((ip) => !own.includes(ip)),
      1,
    )
    const ofOwn = cluster.record(own, 1)
    cluster.goOn(hung)
    await cluster.advance(5_000)
    assert.deepEqual([ofOthers.end().changes, cluster.ownedBy(hung)], [0, own])
    assert.ok(ofOwn.end().severalMs <= 5, `addresses had several owners for ${ofOwn.severalMs} ms`)
    assert.ok(ofOwn.nobodyMs <= 5, `addresses were unannounced for ${ofOwn.nobodyMs} ms`)
  })
}
