// SPDX-License-Identifier: Apache-2.0
/** A member like MetalLB's speaker in the ring, which says nothing of itself and has no watch. In simulated time. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { fromHex } from '../../src/lib/bytes.ts'
import { addressOf, RING_PORT, SpeakerCluster } from '../sim/speaker-node-cluster.ts'
import { PlainMember } from '../sim/speaker-node-plain.ts'

/** Nodes 0 and 1 have speakers of ours, node 2 the other one. */
async function mixed(seed: number, meta?: Uint8Array): Promise<[SpeakerCluster, PlainMember]> {
  const cluster = new SpeakerCluster({ nodes: 3, services: 12, seed })
  await cluster.start([{}, {}])
  const plain = await PlainMember.join(cluster, 2, meta)
  await cluster.advance(3_000)
  return [cluster, plain]
}

test('all agree on who answers for each address, the other one for some', async () => {
  const [cluster, plain] = await mixed(1)
  assert.deepEqual(cluster.notOwnedOnce(), [])
  for (const ip of cluster.ips) assert.deepEqual(cluster.answering(ip), [plain.winnerOf(ip)])
  assert.ok(cluster.ips.some((ip) => plain.answers(ip)))
  assert.ok(cluster.ips.some((ip) => !plain.answers(ip)))
})

test('it crashes: ours answer within 9 s, as fast as memberlist finds it', async (context) => {
  const [cluster, plain] = await mixed(2)
  const record = cluster.record(
    cluster.ips.filter((ip) => plain.answers(ip)),
    20,
  )
  plain.halt()
  cluster.network.kill(plain.address)
  assert.ok(await cluster.ownedOnceWithin(9_000))
  await cluster.advance(1_000)
  context.diagnostic(`nobody answered for ${record.end().nobodyMs} ms`)
  assert.ok(record.nobodyMs >= 4_000, 'it had its time to protest')
  assert.equal(record.severalMs, 0)
})

test('one of ours crashes: the other one hears of it from the watch, and takes over within half a second', async () => {
  const [cluster, plain] = await mixed(3)
  const victim = cluster.node(0)
  const record = cluster.record(cluster.ownedBy(victim))
  cluster.crash(victim)
  await cluster.advance(3_000)
  assert.ok(cluster.isOwnedOnce())
  assert.ok(cluster.ips.every((ip) => plain.winnerOf(ip) !== victim.name))
  assert.ok(record.end().nobodyMs <= 420, `${record.nobodyMs} ms`)
})

test('it leaves in peace: ours answer within 10 ms', async () => {
  const [cluster, plain] = await mixed(4)
  const record = cluster.record(cluster.ips, 1)
  await cluster.awaited(plain.gossip.leave(1_000))
  plain.halt()
  await cluster.advance(2_000)
  assert.ok(record.end().nobodyMs <= 10, `${record.nobodyMs} ms`)
  assert.ok(cluster.isOwnedOnce())
})

/** The other one runs on node 2, and answers for all addresses. Ours on node 0 has bound its sockets. */
async function beforeStart() {
  const cluster = new SpeakerCluster({ nodes: 3, services: 12 })
  const plain = await PlainMember.join(cluster, 2)
  const ours = await cluster.add(0)
  const knowsOurs = () => plain.gossip.members().some(({ name }) => name === ours.name)
  return { cluster, plain, ours, knowsOurs }
}

test('ours starts: it answers for its addresses, and no others, before the other one hears of it', async () => {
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

test('the other one asks ours, which still reads the objects: it does not count on ours yet', async () => {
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

test('ours has no valid configuration: the other one keeps all addresses until it has', async () => {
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

test('ours crashes and starts again: nobody counts on it before it answers', async () => {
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
  ["MetalLB's last speaker", ''],
  ['a speaker of ours without a watch', '4d6201 01 0001 01'],
] as const) {
  test(`ours replaces ${whose} before its end is noticed: no address moves away and back`, async () => {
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
