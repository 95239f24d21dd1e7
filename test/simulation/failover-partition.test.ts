// SPDX-License-Identifier: Apache-2.0
/**
 * Tests network partitions in simulated time: each address has an owner on both sides during the partition, and a
 * single owner soon after it heals.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { FAST_DETECTOR, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

for (const cutMs of [DETECTOR_GRACE_MS + 2_000, 10_000, 40_000, 100_000]) {
  test(`every address has one owner within 2 s after a partition of ${cutMs / 1000} s into halves heals`, async (context) => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 6, services: 6, seed: cutMs })
    const record = cluster.startRecording(cluster.ips, 50)
    // Both halves still reach the gateway.
    const addresses = cluster.nodes.map(({ address }) => address)
    cluster.network.partition(addresses.slice(0, 3), addresses.slice(3))
    await cluster.advance(cutMs)
    assert.ok(
      cluster.ips.every((ip) => cluster.listResponders(ip).length === 2),
      'each side of the partition must announce every address',
    )
    cluster.network.heal()
    const healedMs = cluster.clock.monotonicMs()
    assert.ok(await cluster.waitForUniqueOwners(2_000), 'an address still has two owners')
    context.diagnostic(`ownership converged ${cluster.clock.monotonicMs() - healedMs} ms after the partition healed`)
    await cluster.advance(5_000)
    assert.ok(cluster.hasUniqueOwners())
    assert.ok(record.stop().maxUnansweredMs < 50, 'no address may be unannounced')
  })
}

for (const cutMs of [300, 1_000, 20_000]) {
  test(`with the fast detector, a ${cutMs} ms link outage on one of four nodes fails over only after 460 ms, and converges within 2 s of recovery`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 4, seed: cutMs }, FAST_DETECTOR)
    const node = cluster.getOwner(cluster.ips[0] ?? '')
    const others = cluster.nodes.filter((each) => each !== node)
    const owned = cluster.listOwnedAddresses(node)
    cluster.isolate(node)
    await cluster.advance(Math.min(cutMs, 460))
    const isServed = (ip: string): boolean => others.some((each) => each.repliesToArp(ip))
    assert.equal(
      owned.every(isServed),
      cutMs >= 460,
      'the peers must take over only if the outage exceeds the detection time',
    )
    await cluster.advance(cutMs - Math.min(cutMs, 460))
    cluster.network.heal()
    assert.ok(await cluster.waitForUniqueOwners(2_000))
    await cluster.advance(3_000)
    assert.deepEqual([cluster.findOwnershipViolations(), cluster.listOwnedAddresses(node)], [[], owned])
  })
}

test('with the fast detector, 33 speakers with a partial BFD mesh converge within 2 s after a partition and then detect a crash in 460 ms', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 33 }, FAST_DETECTOR)
  cluster.isolate(...cluster.nodes.slice(0, 16))
  await cluster.advance(1_000)
  cluster.network.heal()
  await cluster.advance(2_000)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  const victim = cluster.getOwner(cluster.ips[0] ?? '')
  cluster.crash(victim)
  await cluster.advance(460)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

for (const isolatedCount of [1, 2]) {
  test(`every owner sends gratuitous ARP after a partition that isolated ${isolatedCount} of four nodes heals`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 4 })
    // With the roll call, an address can have a single owner before the memberlist has healed.
    cluster.rollCall.passes = () => false
    await cluster.advance(10_000)
    cluster.isolate(...cluster.nodes.slice(0, isolatedCount))
    await cluster.advance(20_000)
    cluster.network.heal()
    assert.ok(await cluster.waitForUniqueOwners(2_000))
    const owners = cluster.ips.map((ip) => cluster.getOwner(ip))
    const countAnnouncements = () => cluster.ips.map((ip, at) => owners[at]?.countGratuitous(ip) ?? 0)
    const healed = countAnnouncements()
    await cluster.advance(5_000)
    const rounds = countAnnouncements().map((count, at) => (count - (healed[at] ?? 0)) / 2)
    assert.ok(
      rounds.every((count) => count >= 3),
      rounds.join(),
    )
  })
}
