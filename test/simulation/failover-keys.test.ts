// SPDX-License-Identifier: Apache-2.0
/**
 * Tests memberlist keys in simulated time. Speakers with different keys form two memberlists (split brain), both
 * announce, and all log the cause. A key that changes under running speakers splits nothing.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deriveMemberlistKeys } from '../../src/gossip/crypto.ts'
import { KEY_OVERLAP_MS, Keyring } from '../../src/gossip/keyring.ts'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { SimSpeakerCluster, type SpeakerNodeSettings } from '../framework/fake/speaker-cluster.ts'
import { SimUpstreamSpeaker } from '../framework/fake/upstream-speaker.ts'

const CLUSTER_KEY = { key: new Uint8Array(32).fill(7) }
const SECRET = Buffer.from('A1b2C3d4E5f6G7h8I9j0Kw')

const MISMATCHED_KEYS: Readonly<{ description: string; settings: SpeakerNodeSettings }>[] = [
  { description: 'a different memberlist key', settings: { key: new Uint8Array(32).fill(8) } },
  { description: 'no memberlist key', settings: { key: null } },
]
for (const { description, settings } of MISMATCHED_KEYS) {
  test(`a node with ${description} announces every address itself, and all nodes log the split brain within a minute`, async () => {
    const cluster = new SimSpeakerCluster({ nodes: 3 })
    await cluster.start([CLUSTER_KEY, CLUSTER_KEY, settings])
    await cluster.advance(65_000)
    assert.deepEqual(cluster.listOwnedAddresses(cluster.getNode(2)), cluster.ips)
    const majority = cluster.nodes.slice(0, 2)
    assert.ok(cluster.ips.every((ip) => majority.filter((node) => node.repliesToArp(ip)).length === 1))
    const warningCounts = cluster.nodes.map(
      ({ log }) => log.filter(({ event }) => event === 'memberlistKeyMismatch').length,
    )
    assert.deepEqual(warningCounts, [1, 1, 1])
  })
}

test('a speaker that restarts with a different memberlist key logs the split brain within seconds', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, CLUSTER_KEY)
  await cluster.terminate(cluster.getNode(2))
  await cluster.advance(1_000)
  const { log } = await cluster.restart(2, { key: new Uint8Array(32).fill(8) })
  await cluster.advance(5_000)
  assert.equal(log.filter(({ event }) => event === 'memberlistKeyMismatch').length, 1)
})

test('speakers with the same key form one memberlist and detect a crash within the grace period plus 410 ms', async () => {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3 }, CLUSTER_KEY)
  const record = cluster.startRecording()
  cluster.crash(cluster.getOwner(cluster.ips[0] ?? ''))
  await cluster.advance(DETECTOR_GRACE_MS + 1_000)
  assert.ok(record.stop().maxUnansweredMs <= DETECTOR_GRACE_MS + 410)
  assert.deepEqual([cluster.findOwnershipViolations(), cluster.countLogEvents('memberlistKeyMismatch')], [[], 0])
})

for (const form of ['padded', 'hashed'] as const) {
  test(`each address has one owner beside a speaker of MetalLB that knows only the ${form} key`, async () => {
    const cluster = new SimSpeakerCluster({ nodes: 3 })
    await cluster.start([0, 1].map(() => ({ key: new Keyring(SECRET, cluster.clock) })))

    const metallb = await SimUpstreamSpeaker.join(cluster, 2, undefined, deriveMemberlistKeys(SECRET)[form])
    await cluster.advance(65_000)

    assert.ok(cluster.ips.some((ip) => metallb.repliesToArp(ip)))
    assert.deepEqual([cluster.findOwnershipViolations(), cluster.countLogEvents('memberlistKeyMismatch')], [[], 0])
  })
}

test('BFD detects the crash of a speaker that knows only the padded key, as those of metallb-ts 0.1.0 do', async () => {
  const cluster = new SimSpeakerCluster({ nodes: 3 })
  const current = [0, 1].map(() => ({ key: new Keyring(SECRET, cluster.clock) }))
  await cluster.start([...current, { key: deriveMemberlistKeys(SECRET).padded }])
  await cluster.advance(10_000)
  assert.notDeepEqual(cluster.listOwnedAddresses(cluster.getNode(2)), [])

  const record = cluster.startRecording()
  cluster.crash(cluster.getNode(2))
  await cluster.advance(DETECTOR_GRACE_MS + 1_000)

  assert.ok(record.stop().maxUnansweredMs <= DETECTOR_GRACE_MS + 410)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

const NEW_KEY = new Uint8Array(32).fill(8)

/** Starts three speakers with the key of CLUSTER_KEY, each in a keyring of its own. */
async function startWithKeyrings() {
  const cluster = new SimSpeakerCluster({ nodes: 3 })
  const keyrings = Array.from({ length: 3 }, () => new Keyring(CLUSTER_KEY.key, cluster.clock))
  await cluster.start(keyrings.map((key) => ({ key })))
  await cluster.advance(10_000)
  return { cluster, keyrings }
}

test('no address moves or gets a second announcer while the speakers get a new key 45 s apart', async () => {
  const { cluster, keyrings } = await startWithKeyrings()
  const listOwned = () => cluster.nodes.map((node) => cluster.listOwnedAddresses(node))
  const ownedBefore = listOwned()

  for (let elapsedMs = 0; elapsedMs < 3 * KEY_OVERLAP_MS; elapsedMs += 1000) {
    keyrings[elapsedMs / 45_000]?.replace(NEW_KEY)
    await cluster.advance(1000)
    assert.deepEqual(listOwned(), ownedBefore, `after ${elapsedMs} ms`)
  }

  assert.equal(cluster.countLogEvents('memberlistKeyMismatch'), 0)
})

test('a speaker that restarts with the new key joins those that still send with the old one, and is monitored by BFD', async () => {
  const { cluster, keyrings } = await startWithKeyrings()
  for (const keyring of keyrings) keyring.replace(NEW_KEY)

  await cluster.terminate(cluster.getNode(2))
  const restarted = await cluster.restart(2, { key: NEW_KEY })
  await cluster.advance(10_000)
  assert.deepEqual([cluster.findOwnershipViolations(), cluster.countLogEvents('memberlistKeyMismatch')], [[], 0])
  assert.notDeepEqual(cluster.listOwnedAddresses(restarted), [])

  const record = cluster.startRecording()
  cluster.crash(restarted)
  await cluster.advance(DETECTOR_GRACE_MS + 1_000)
  assert.ok(record.stop().maxUnansweredMs <= DETECTOR_GRACE_MS + 410)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
})

test('each address keeps one owner if a speaker starts with the new key 90 s before the last one gets it', async () => {
  const { cluster, keyrings } = await startWithKeyrings()
  await cluster.terminate(cluster.getNode(2))
  keyrings[0]?.replace(NEW_KEY)
  await cluster.restart(2, { key: new Keyring(NEW_KEY, cluster.clock) })
  await cluster.advance(5000)

  for (let elapsedMs = 5000; elapsedMs < 3 * KEY_OVERLAP_MS; elapsedMs += 1000) {
    if (elapsedMs === 90_000) keyrings[1]?.replace(NEW_KEY)
    await cluster.advance(1000)
    assert.deepEqual(cluster.findOwnershipViolations(), [], `after ${elapsedMs} ms`)
  }
})

test('a speaker with the old key cannot join after a key change has ended', async () => {
  const { cluster, keyrings } = await startWithKeyrings()
  for (const keyring of keyrings) keyring.replace(NEW_KEY)
  await cluster.terminate(cluster.getNode(2))
  await cluster.advance(2 * KEY_OVERLAP_MS)

  await cluster.restart(2, CLUSTER_KEY)
  await cluster.advance(10_000)

  assert.deepEqual(cluster.getNode(0).membership.view()?.speakers.size, 2)
})
