// SPDX-License-Identifier: Apache-2.0
/**
 * Tests a memberlist that includes MetalLB's speaker, which publishes no metadata and runs no BFD, in simulated
 * time.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeHex } from '../../src/net/mac-and-hex.ts'
import { DETECTOR_GRACE_MS } from '../../src/speaker/membership/config.ts'
import { formatSimNodeAddress, MEMBERLIST_PORT, SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'
import { SimUpstreamSpeaker } from '../framework/fake/upstream-speaker.ts'

/** Starts metallb-ts speakers on nodes 0 and 1, and an upstream speaker on node 2. */
async function startMixedCluster(seed: number, meta?: Uint8Array): Promise<[SimSpeakerCluster, SimUpstreamSpeaker]> {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 12, seed })
  await cluster.start([{}, {}])
  const upstream = await SimUpstreamSpeaker.join(cluster, 2, meta)
  await cluster.advance(3_000)
  return [cluster, upstream]
}

test('metallb-ts speakers and an upstream MetalLB speaker elect the same owner for every address', async () => {
  const [cluster, upstream] = await startMixedCluster(1)
  assert.deepEqual(cluster.findOwnershipViolations(), [])
  for (const ip of cluster.ips) assert.deepEqual(cluster.listResponders(ip), [upstream.electOwner(ip)])
  assert.ok(cluster.ips.some((ip) => upstream.repliesToArp(ip)))
  assert.ok(cluster.ips.some((ip) => !upstream.repliesToArp(ip)))
})

test('the addresses of a crashed upstream speaker fail over within 9 s, the memberlist detection time', async (context) => {
  const [cluster, upstream] = await startMixedCluster(2)
  const record = cluster.startRecording(
    cluster.ips.filter((ip) => upstream.repliesToArp(ip)),
    20,
  )
  upstream.halt()
  cluster.network.kill(upstream.address)
  assert.ok(await cluster.waitForUniqueOwners(9_000))
  await cluster.advance(1_000)
  context.diagnostic(`addresses were unannounced for ${record.stop().maxUnansweredMs} ms`)
  assert.ok(record.maxUnansweredMs >= 4_000, 'the upstream speaker must get the full suspicion timeout to refute')
  assert.equal(record.maxDuplicateMs, 0)
})

test('an upstream speaker takes over within the grace period plus 520 ms when BFD detects the crash of a metallb-ts speaker', async () => {
  const [cluster, upstream] = await startMixedCluster(3)
  const victim = cluster.getNode(0)
  const record = cluster.startRecording(cluster.listOwnedAddresses(victim))
  cluster.crash(victim)
  await cluster.advance(DETECTOR_GRACE_MS + 3_000)
  assert.ok(cluster.hasUniqueOwners())
  assert.ok(cluster.ips.every((ip) => upstream.electOwner(ip) !== victim.name))
  assert.ok(record.stop().maxUnansweredMs <= DETECTOR_GRACE_MS + 520, `${record.maxUnansweredMs} ms`)
})

test('the addresses of an upstream speaker that leaves gracefully are taken over within 10 ms', async () => {
  const [cluster, upstream] = await startMixedCluster(4)
  const record = cluster.startRecording(cluster.ips, 1)
  await cluster.runUntilSettled(upstream.gossip.leave(1_000))
  upstream.halt()
  await cluster.advance(2_000)
  assert.ok(record.stop().maxUnansweredMs <= 10, `${record.maxUnansweredMs} ms`)
  assert.ok(cluster.hasUniqueOwners())
})

/**
 * Starts an upstream speaker on node 2, which announces all addresses, and adds a metallb-ts speaker on node 0 that has
 * bound its sockets but not started.
 */
async function prepareJoiningNode() {
  const cluster = new SimSpeakerCluster({ nodes: 3, services: 12 })
  const upstream = await SimUpstreamSpeaker.join(cluster, 2)
  const joining = await cluster.addSpeaker(0)
  const isKnownToUpstream = () => upstream.gossip.members().some(({ name }) => name === joining.name)
  return { cluster, upstream, joining, isKnownToUpstream }
}

test('a starting speaker announces exactly its elected addresses before an upstream speaker learns of it', async () => {
  const { cluster, upstream, joining } = await prepareJoiningNode()
  let answered: string[] | undefined
  upstream.gossip.listen({
    onChange: () => void (answered ??= cluster.listOwnedAddresses(joining)),
    hasProofOfLife: () => false,
  })
  const record = cluster.startRecording(cluster.ips, 1)
  await cluster.runUntilSettled(joining.speaker.start())
  await cluster.advance(1_000)
  const won = cluster.ips.filter((ip) => upstream.electOwner(ip) === joining.name)
  assert.notDeepEqual(won, [])
  assert.deepEqual(answered, won)
  assert.equal(record.stop().maxUnansweredMs, 0)
  assert.ok(record.maxDuplicateMs <= 10, `${record.maxDuplicateMs} ms`)
})

test('a speaker that is still syncing its informers stays hidden from an upstream MetalLB speaker that joins its memberlist', async () => {
  const { cluster, upstream, joining, isKnownToUpstream } = await prepareJoiningNode()
  const record = cluster.startRecording(cluster.ips, 20)
  await cluster.runUntilSettled(upstream.gossip.join([{ address: formatSimNodeAddress(0), port: MEMBERLIST_PORT }]))
  await cluster.advance(40_000)
  assert.equal(isKnownToUpstream(), false)
  await cluster.runUntilSettled(joining.speaker.start())
  await cluster.advance(1_000)
  assert.equal(isKnownToUpstream(), true)
  assert.equal(record.stop().maxUnansweredMs, 0)
  assert.ok(cluster.hasUniqueOwners())
})

test('an upstream speaker keeps all addresses until the new speaker has a valid configuration', async () => {
  const { cluster, joining, isKnownToUpstream } = await prepareJoiningNode()
  const metadata = { name: 'b', namespace: 'metallb-system', labels: {}, annotations: {} }
  const ad = { apiVersion: 'metallb.io/v1beta1', kind: 'L2Advertisement', metadata }
  const nodeSelectors = [{ matchExpressions: [{ key: 'zone', operator: 'Near' }] }]
  cluster.api.put({ ...ad, spec: { nodeSelectors } })
  const record = cluster.startRecording(cluster.ips, 20)
  await cluster.runUntilSettled(joining.speaker.start())
  await cluster.advance(10_000)
  assert.equal(isKnownToUpstream(), false)
  cluster.api.put({ ...ad, spec: {} })
  await cluster.advance(1_000)
  assert.notDeepEqual(cluster.listOwnedAddresses(joining), [])
  assert.equal(record.stop().maxUnansweredMs, 0)
  assert.ok(cluster.hasUniqueOwners())
})

test('a speaker that restarts after a crash is not elected by an upstream speaker before it can announce', async () => {
  const [cluster] = await startMixedCluster(5)
  cluster.crash(cluster.getNode(0))
  await cluster.advance(DETECTOR_GRACE_MS + 1_000)
  const record = cluster.startRecording(cluster.ips, 1)
  const joining = await cluster.addSpeaker(0)
  await cluster.advance(5_000)
  await cluster.runUntilSettled(joining.speaker.start())
  await cluster.advance(1_000)
  assert.notDeepEqual(cluster.listOwnedAddresses(joining), [])
  assert.equal(record.stop().maxUnansweredMs, 0)
  assert.ok(cluster.hasUniqueOwners())
})

for (const { predecessor, meta } of [
  { predecessor: 'the last MetalLB speaker', meta: '' },
  { predecessor: 'a metallb-ts speaker without BFD', meta: '4d6201 01 0001 01' },
] as const) {
  test(`no address moves when a speaker replaces ${predecessor} before its failure is detected`, async () => {
    const [cluster, upstream] = await startMixedCluster(6, decodeHex(meta))
    const upstreamIps = cluster.ips.filter((ip) => upstream.repliesToArp(ip))
    upstream.halt()
    cluster.network.kill(upstream.address)
    await cluster.advance(1_000)
    const joining = await cluster.addSpeaker(2)
    const hasMoved = () => upstreamIps.some((ip) => cluster.listResponders(ip).some((name) => name !== joining.name))
    const starting = joining.speaker.start()
    assert.equal(await cluster.runUntil(hasMoved, 3_000), false)
    await cluster.runUntilSettled(starting)
    assert.deepEqual(cluster.listOwnedAddresses(joining), upstreamIps)
  })
}
