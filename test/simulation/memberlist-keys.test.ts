// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that members with a keyring form one memberlist with members that know a single key, as MetalLB's do.
 * failover-keys.test.ts tests whole speakers.
 */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { test } from 'node:test'
import { KEY_OVERLAP_MS, Keyring } from '../../src/gossip/keyring.ts'
import { buildLanConfig, SimMemberlistCluster, type SimMemberlistNode } from './memberlist-fixture.ts'

const SECRET = Buffer.from('A1b2C3d4E5f6G7h8I9j0Kw')
const NEW_SECRET = Buffer.from('the new secret')
const OUR_METADATA = Buffer.from('metallb-ts')
/** Without probes over TCP or through a relay, a packet with the wrong key causes a suspicion. */
const DIRECT_PROBES_ONLY = buildLanConfig({ disableTcpPings: true, indirectChecks: 0 })

const hash = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest()
const pad = (secret: Uint8Array) => Buffer.concat([secret, hash(new Uint8Array(0))]).subarray(0, 32)
const METALLB_VERSIONS = [
  { version: '0.16.1', deriveKey: pad },
  { version: '0.16.2', deriveKey: hash },
]

async function addOurs(cluster: SimMemberlistCluster, secret: Uint8Array, number?: number) {
  const keyring = new Keyring(secret, cluster.clock)
  const node = await cluster.add({ key: keyring, meta: OUR_METADATA, config: DIRECT_PROBES_ONLY }, number)
  return { ...node, keyring }
}

async function join(cluster: SimMemberlistCluster, from: SimMemberlistNode, to: SimMemberlistNode): Promise<void> {
  assert.equal(await cluster.runUntilSettled(from.gossip.join([to.gossip.local])), 1)
}

/** Asserts that all members see each other after some time, and that none was suspected meanwhile. */
async function assertOneMemberlist(cluster: SimMemberlistCluster, forMs = 60_000): Promise<void> {
  const sinceMs = cluster.clock.monotonicMs()
  await cluster.clock.advance(forMs)

  assert.ok(cluster.isConverged())
  assert.deepEqual(cluster.listTransitions('suspect', sinceMs), [])
}

for (const { version, deriveKey } of METALLB_VERSIONS) {
  for (const length of [1, 22, 32, 44]) {
    for (const joiner of ['ours', 'MetalLB']) {
      test(`a member forms one memberlist with MetalLB ${version} if ${joiner} joins, with a secret of ${length} bytes`, async () => {
        const cluster = new SimMemberlistCluster()
        const secret = Buffer.alloc(length, 'secret')
        const ours = await addOurs(cluster, secret)
        const metallb = await cluster.add({ key: deriveKey(secret), config: DIRECT_PROBES_ONLY })

        if (joiner === 'ours') await join(cluster, ours, metallb)
        else await join(cluster, metallb, ours)

        await assertOneMemberlist(cluster)
        assert.ok(await cluster.runUntilSettled(ours.gossip.pingOverTcp(metallb.name, 1000)))
        assert.ok(await cluster.runUntilSettled(metallb.gossip.pingOverTcp(ours.name, 1000)))
        assert.equal(ours.gossip.counters().drops.notDecrypted, 0)
      })
    }
  }

  test(`a member reaches speakers of MetalLB ${version} that it knows only from gossip`, async () => {
    const cluster = new SimMemberlistCluster()
    const first = await addOurs(cluster, SECRET)
    for (let count = 0; count < 8; count++) await cluster.add({ key: deriveKey(SECRET), config: DIRECT_PROBES_ONLY })
    await cluster.joinAll()

    await join(cluster, await addOurs(cluster, SECRET), first)

    await assertOneMemberlist(cluster)
  })

  test(`members reach a speaker of MetalLB ${version} that has replaced one of ours, and joined only one of them`, async () => {
    const cluster = new SimMemberlistCluster()
    for (let count = 0; count < 6; count++) await addOurs(cluster, SECRET)
    await cluster.joinAll()
    await cluster.clock.advance(20_000)

    await cluster.runUntilSettled(cluster.node(5).gossip.leave(1000))
    cluster.crash(cluster.node(5))
    await cluster.clock.advance(5000)
    const metallb = await cluster.add({ key: deriveKey(SECRET), config: DIRECT_PROBES_ONLY }, 5)
    await join(cluster, metallb, cluster.node(0))

    await assertOneMemberlist(cluster)
  })
}

test('a member of metallb-ts 0.1.0 gets no message that it cannot read', async () => {
  const cluster = new SimMemberlistCluster()
  const first = await addOurs(cluster, SECRET)
  const released = await cluster.add({ key: pad(SECRET), meta: OUR_METADATA })
  await join(cluster, first, released)

  for (let count = 0; count < 4; count++) await join(cluster, await addOurs(cluster, SECRET), first)

  await assertOneMemberlist(cluster)
  assert.equal(released.gossip.counters().drops.notDecrypted, 0)
})

test('members keep reaching one that lacks the new secret after another has started with only that one', async () => {
  const cluster = new SimMemberlistCluster()
  const early = await addOurs(cluster, SECRET)
  const late = await addOurs(cluster, SECRET)
  await join(cluster, early, late)

  early.keyring.replace(NEW_SECRET)
  const booted = await addOurs(cluster, NEW_SECRET)
  await join(cluster, booted, early)
  await cluster.runUntilSettled(booted.gossip.leave(1000))
  cluster.crash(booted)
  cluster.nodes.pop()
  await assertOneMemberlist(cluster, 90_000)

  late.keyring.replace(NEW_SECRET)
  await assertOneMemberlist(cluster, 2 * KEY_OVERLAP_MS)
})

test('no member of a large memberlist is suspected while the old secret expires at different times', async () => {
  const cluster = new SimMemberlistCluster()
  const members = []
  for (let count = 0; count < 20; count++) members.push(await addOurs(cluster, SECRET))
  await cluster.joinAll()
  await cluster.clock.advance(10_000)

  for (const { keyring } of members) {
    keyring.replace(NEW_SECRET)
    await assertOneMemberlist(cluster, 4000)
  }

  await assertOneMemberlist(cluster, 2 * KEY_OVERLAP_MS + 30_000)
})
