// SPDX-License-Identifier: Apache-2.0
/**
 * Tests memberlist name conflicts in simulated time: only one of two machines with the same node name announces, and a
 * node may change its IP address.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runInBackground } from '../../src/lib/background-task.ts'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

const CLONE_INDEX = 3

test('a cloned node logs the name conflict and announces nothing until the original dies', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  const original = cluster.getOwner(cluster.ips[0] ?? '')
  const ips = cluster.listOwnedAddresses(original)
  const record = cluster.startRecording()

  const clone = await cluster.addSpeaker(CLONE_INDEX, { name: original.name })
  let hasStarted = false
  const started = clone.speaker.start().then(() => (hasStarted = true))
  await cluster.advance(60_000)

  assert.deepEqual([cluster.listOwnedAddresses(clone), hasStarted], [[], false])
  assert.deepEqual(
    [record.stop().changeCount, cluster.countLogEvents('deathRefuted'), cluster.countLogEvents('speakerLost')],
    [0, 0, 0],
  )
  const logEntry = clone.log.find(({ event }) => event === 'nameInUse')
  assert.ok(logEntry?.level === 'error')
  for (const address of [original.address, clone.address]) assert.ok(logEntry.msg.includes(address), logEntry.msg)

  cluster.crash(original)
  await cluster.advance(DETECTOR_GRACE_MS + 500)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  await cluster.runUntilSettled(started, 10_000)
  await cluster.advance(1000)
  assert.deepEqual([cluster.listOwnedAddresses(clone), cluster.findOwnershipViolations()], [ips, []])
})

test('a cloned machine that starts isolated gives up its duplicate node name when it reaches the other memberlist members', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  const original = cluster.getNode(1)
  const clone = await cluster.addSpeaker(CLONE_INDEX, { name: original.name })
  cluster.isolate(clone)
  await cluster.runUntilSettled(clone.speaker.start())
  await cluster.advance(20_000)
  assert.deepEqual(cluster.listOwnedAddresses(clone), cluster.ips)
  cluster.network.heal()
  assert.ok(await cluster.waitForUniqueOwners(20_000))
  await cluster.advance(30_000)
  assert.deepEqual([cluster.listOwnedAddresses(clone), cluster.findOwnershipViolations()], [[], []])
})

test('a partitioned node reclaims its node name and addresses from a cloned machine when the partition heals', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  const original = cluster.getNode(1)
  const ips = cluster.listOwnedAddresses(original)
  const clone = await cluster.addSpeaker(CLONE_INDEX, { name: original.name })
  const started = clone.speaker.start()
  await cluster.advance(2000)
  cluster.isolate(original)
  await cluster.runUntilSettled(started)
  await cluster.advance(5000)
  assert.deepEqual(cluster.listOwnedAddresses(clone), ips)
  cluster.network.heal()
  assert.ok(await cluster.waitForUniqueOwners(15_000))
  await cluster.advance(30_000)
  assert.deepEqual([cluster.listOwnedAddresses(original), cluster.findOwnershipViolations()], [ips, []])
})

function putL2Advertisement({ api }: SimSpeakerCluster, spec: object): void {
  const metadata = { name: 'a', namespace: 'metallb-system', labels: {}, annotations: {} }
  api.put({ apiVersion: 'metallb.io/v1beta1', kind: 'L2Advertisement', metadata, spec })
}

test('a clone that finishes starting during a name conflict stays out, and takes over when the original dies', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
  const original = cluster.getOwner(cluster.ips[0] ?? '')
  const ips = cluster.listOwnedAddresses(original)
  // The running speakers keep their last valid configuration, whereas the clone joins but cannot finish starting.
  putL2Advertisement(cluster, { nodeSelectors: [{ matchExpressions: [{ key: 'a', operator: 'Invalid' }] }] })
  const clone = await cluster.addSpeaker(CLONE_INDEX, { name: original.name })
  cluster.isolate(clone)
  runInBackground('a start', clone.speaker.start())
  await cluster.advance(5000)
  cluster.network.heal()
  assert.ok(await cluster.runUntil(() => clone.log.some(({ event }) => event === 'nameInUse'), 30_000))
  putL2Advertisement(cluster, {})
  await cluster.advance(20_000)
  assert.deepEqual([cluster.listOwnedAddresses(clone), cluster.findOwnershipViolations()], [[], []])
  cluster.crash(original)
  await cluster.advance(20_000)
  assert.deepEqual([cluster.listOwnedAddresses(clone), cluster.findOwnershipViolations()], [ips, []])
})

for (let seed = 1; seed <= 10; seed++) {
  test(`every address has one stable owner when a node and its clone start together with the cluster (seed ${seed})`, async () => {
    const cluster = new SimSpeakerCluster({ nodes: 3, seed })
    for (const number of [0, 1, 2]) await cluster.addSpeaker(number)
    await cluster.addSpeaker(CLONE_INDEX, { name: cluster.getNode(0).name })
    for (const { speaker } of cluster.nodes.toSorted(() => cluster.random() - 0.5)) {
      runInBackground('a start', speaker.start())
      await cluster.advance(Math.floor(cluster.random() * 300))
    }
    await cluster.advance(3000)
    const record = cluster.startRecording(cluster.ips, 50)
    await cluster.advance(60_000)
    assert.deepEqual([record.stop().changeCount, cluster.findOwnershipViolations()], [0, []])
  })
}

for (const downtimeMs of [200, 1000, 20_000]) {
  test(`a node that returns with a new IP address ${downtimeMs} ms after a crash reclaims its addresses within 3 s`, async () => {
    const cluster = await SimSpeakerCluster.startAll({ nodes: 3 })
    const before = cluster.getOwner(cluster.ips[0] ?? '')
    const ips = cluster.listOwnedAddresses(before)
    cluster.crash(before)
    await cluster.advance(downtimeMs)
    const restarted = await cluster.restart(CLONE_INDEX, { name: before.name })
    await cluster.advance(3000)
    assert.deepEqual([cluster.listOwnedAddresses(restarted), cluster.findOwnershipViolations()], [ips, []])
    assert.equal(cluster.countLogEvents('nameInUse'), 0)
  })
}
