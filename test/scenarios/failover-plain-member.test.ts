// SPDX-License-Identifier: Apache-2.0
/**
 * Tests a memberlist that includes a legacy MetalLB speaker, which publishes no metadata and runs no BFD, in simulated
 * time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex } from '../../src/lib/bytes.ts'
import { addressOf, RING_PORT, SpeakerCluster } from '../sim/speaker-node-cluster.ts'
import { PlainMember } from '../sim/speaker-node-plain.ts'

/** Starts metallb-ts speakers on nodes 0 and 1, and a legacy speaker on node 2. */
async function mixed(seed: number, meta?: Uint8Array): Promise<[SpeakerCluster, PlainMember]> {
  const cluster = new SpeakerCluster({ nodes: 3, services: 12, seed })
  await cluster.start([{}, {}])
  const plain = await PlainMember.join(cluster, 2, meta)
  await cluster.advance(3_000)
  return [cluster, plain]
}

test('metallb-ts speakers and a legacy MetalLB speaker elect the same owner for every address', async () => {
  const [cluster, plain] = await mixed(1)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  for (const ip of cluster.ips) assert.deepEqual(cluster.answering(ip), [plain.winnerOf(ip)])
  assert.ok(cluster.ips.some((ip) => plain.answers(ip)))
  assert.ok(cluster.ips.some((ip) => !plain.answers(ip)))
})

test('the addresses of a crashed legacy speaker fail over within 9 s, the memberlist detection time', async (context) => {
  const [cluster, plain] = await mixed(2)
  const record = cluster.record(
    cluster.ips.filter((ip) => plain.answers(ip)),
    20,
  )
  plain.halt()
  cluster.network.kill(plain.address)
  assert.ok(await cluster.ownedOnceWithin(9_000))
  await cluster.advance(1_000)
  context.diagnostic(`addresses were unannounced for ${record.end().nobodyMs} ms`)
  assert.ok(record.nobodyMs >= 4_000, 'the legacy speaker must get the full suspicion timeout to refute')
  assert.equal(record.severalMs, 0)
})

test('a legacy speaker takes over within half a second when BFD detects the crash of a metallb-ts speaker', async () => {
  const [cluster, plain] = await mixed(3)
  const victim = cluster.node(0)
  const record = cluster.record(cluster.ownedBy(victim))
  cluster.crash(victim)
  await cluster.advance(3_000)
  assert.ok(cluster.isOwnedOnce())
  assert.ok(cluster.ips.every((ip) => plain.winnerOf(ip) !== victim.name))
  assert.ok(record.end().nobodyMs <= 420, `${record.nobodyMs} ms`)
})

test('the addresses of a legacy speaker that leaves gracefully are taken over within 10 ms', async () => {
  const [cluster, plain] = await mixed(4)
  const record = cluster.record(cluster.ips, 1)
  await cluster.awaited(plain.gossip.leave(1_000))
  plain.halt()
  await cluster.advance(2_000)
  assert.ok(record.end().nobodyMs <= 10, `${record.nobodyMs} ms`)
  assert.ok(cluster.isOwnedOnce())
})

/**
 * Starts a legacy speaker on node 2, which announces all addresses, and adds a metallb-ts speaker on node 0 that has
 * bound its sockets but not started.
 */
async function beforeStart() {
  const cluster = new SpeakerCluster({ nodes: 3, services: 12 })
  const plain = await PlainMember.join(cluster, 2)
  const ours = await cluster.add(0)
  const knowsOurs = () => plain.gossip.members().some(({ name }) => name === ours.name)
  return { cluster, plain, ours, knowsOurs }
}

test('a starting speaker announces exactly its elected addresses before a legacy speaker learns of it', async () => {
  const { cluster, plain, ours } = await beforeStart()
  let answered: string[] | undefined
  plain.gossip.listen({ onChange: () => void (answered ??= cluster.ownedBy(ours)), hasProofOfLife: () => false })
  const record = cluster.record(cluster.ips, 1)
  await cluster.awaited(ours.speaker.start())
  await cluster.advance(1_000)
  const won = cluster.ips.filter((ip) => plain.winnerOf(ip) === ours.name)
  assert.notDeepEqual(won, [])
  assert.deepEqual(answered, won)
  assert.equal(record.end().nobodyMs, 0)
  assert.ok(record.severalMs <= 10, `${record.severalMs} ms`)
})

test('a speaker that is still syncing its informers stays hidden from a legacy speaker that joins it', async () => {
  const { cluster, plain, ours, knowsOurs } = await beforeStart()
  const record = cluster.record(cluster.ips, 20)
  await cluster.awaited(plain.gossip.join([{ address: addressOf(0), port: RING_PORT }]))
  await cluster.advance(40_000)
  assert.equal(knowsOurs(), false)
  await cluster.awaited(ours.speaker.start())
  await cluster.advance(1_000)
  assert.equal(knowsOurs(), true)
  assert.equal(record.end().nobodyMs, 0)
  assert.ok(cluster.isOwnedOnce())
})

test('a legacy speaker keeps all addresses until the new speaker has a valid configuration', async () => {
  const { cluster, ours, knowsOurs } = await beforeStart()
  const metadata = { name: 'b', namespace: 'metallb-system', labels: {}, annotations: {} }
  const ad = { apiVersion: 'metallb.io/v1beta1', kind: 'L2Advertisement', metadata }
  const nodeSelectors = [{ matchExpressions: [{ key: 'zone', operator: 'Near' }] }]
  cluster.api.put({ ...ad, spec: { nodeSelectors } })
  const record = cluster.record(cluster.ips, 20)
  await cluster.awaited(ours.speaker.start())
  await cluster.advance(10_000)
  assert.equal(knowsOurs(), false)
  cluster.api.put({ ...ad, spec: {} })
  await cluster.advance(1_000)
  assert.notDeepEqual(cluster.ownedBy(ours), [])
  assert.equal(record.end().nobodyMs, 0)
  assert.ok(cluster.isOwnedOnce())
})

test('a speaker that restarts after a crash is not elected by a legacy speaker before it can announce', async () => {
  const [cluster] = await mixed(5)
  cluster.crash(cluster.node(0))
  await cluster.advance(1_000)
  const record = cluster.record(cluster.ips, 1)
  const ours = await cluster.add(0)
  await cluster.advance(5_000)
  await cluster.awaited(ours.speaker.start())
  await cluster.advance(1_000)
  assert.notDeepEqual(cluster.ownedBy(ours), [])
  assert.equal(record.end().nobodyMs, 0)
  assert.ok(cluster.isOwnedOnce())
})

for (const [whose, meta] of [
  ['the last MetalLB speaker', ''],
  ['a metallb-ts speaker without BFD', '4d6201 01 0001 01'],
] as const) {
  test(`no address moves when a speaker replaces ${whose} before its failure is detected`, async () => {
    const [cluster, plain] = await mixed(6, fromHex(meta))
    const theirs = cluster.ips.filter((ip) => plain.answers(ip))
    plain.halt()
    cluster.network.kill(plain.address)
    await cluster.advance(1_000)
    const ours = await cluster.add(2)
    const isTaken = () => theirs.some((ip) => cluster.answering(ip).some((name) => name !== ours.name))
    const starting = ours.speaker.start()
    assert.equal(await cluster.until(isTaken, 3_000), false)
    await cluster.awaited(starting)
    assert.deepEqual(cluster.ownedBy(ours), theirs)
  })
}
