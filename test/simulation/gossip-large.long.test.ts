// SPDX-License-Identifier: Apache-2.0
/**
 * Tests large memberlists in simulated time: merging and failure detection with 1,000 or more members, and idle traffic
 * with 50.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MEMBERLIST_VERSIONS, parseMemberAddress } from '../../src/gossip/member.ts'
import type { MemberlistOptions } from '../../src/gossip/memberlist.ts'
import { createSeededRandom } from '../framework/seeded-random.ts'
import { buildLanConfig, getNodeAddress, SimMemberlistCluster } from './memberlist-fixture.ts'

/** Builds alive members to preload into a node, each with `metaBytes` of incompressible metadata. */
function buildFakeMembers(from: number, count: number, metaBytes = 0): NonNullable<MemberlistOptions['known']> {
  const random = createSeededRandom(from)
  return Array.from({ length: count }, (_, index) => ({
    name: `node${from + index}`,
    address: parseMemberAddress(getNodeAddress(from + index)) ?? new Uint8Array(4),
    port: 7946,
    meta: new Uint8Array(metaBytes).map(() => random() * 256),
    versions: MEMBERLIST_VERSIONS,
    incarnation: 1,
  }))
}

/**
 * Case name, members that each side knows beforehand, whether the sides also know the cluster's host addresses, and
 * metadata bytes per member.
 */
const MERGE_CASES: readonly Readonly<{
  name: string
  counts: readonly [number, number]
  knowsHosts: boolean
  metaBytes: number
}>[] = [
  { name: 'two memberlists of 500 with maximum metadata', counts: [500, 500], knowsHosts: false, metaBytes: 512 },
  {
    name: 'a new node and a memberlist of 1,000 with typical metadata',
    counts: [0, 1000],
    knowsHosts: false,
    metaBytes: 80,
  },
  {
    name: 'a new node that knows 2,000 hosts and a memberlist of 2,000 with maximum metadata',
    counts: [0, 2000],
    knowsHosts: true,
    metaBytes: 512,
  },
]
for (const { name, counts, knowsHosts, metaBytes } of MERGE_CASES) {
  test(`one encrypted memberlist push/pull exchange merges ${name}`, async () => {
    const cluster = new SimMemberlistCluster()
    const total = counts[0] + counts[1]
    const hosts = new Set(Array.from({ length: total }, (_, number) => getNodeAddress(number)))
    for (const [side, count] of counts.entries()) {
      const known = buildFakeMembers(10 + 5000 * side, count, metaBytes)
      await cluster.add({ key: new Uint8Array(32).fill(7), known, ...(knowsHosts && { hosts: () => hosts }) })
    }
    const [one, other] = [cluster.node(0), cluster.node(1)]
    assert.equal(await cluster.runUntilSettled(one.gossip.join([{ address: other.address, port: 7946 }])), 1)
    for (const { gossip } of [one, other]) assert.equal(gossip.members().length, total + 2)
    cluster.close()
  })
}

test('a crash among 1,000 members is detected by all within 25 s, without false positives', async () => {
  const cluster = new SimMemberlistCluster()
  // The members are preloaded, because joining is tested elsewhere.
  const known = buildFakeMembers(0, 1000)
  const config = buildLanConfig({ enableCompression: false })
  for (let number = 0; number < 1000; number++) await cluster.add({ known, config })
  await cluster.clock.advance(1_000)

  const victim = cluster.node(500)
  cluster.crash(victim)
  const rest = cluster.nodes.filter((node) => node !== victim)
  assert.ok(
    await cluster.clock.runUntil(
      () => rest.every((node) => node.changes.some(({ state }) => state === 'dead')),
      25_000,
    ),
  )

  const transitions = new Set(
    cluster.nodes.flatMap(({ changes }) => changes.map(({ memberName, state }) => `${memberName} ${state}`)),
  )
  assert.deepEqual([...transitions].toSorted(), ['node500 dead', 'node500 suspect'])
  cluster.close()
})

test('each of 50 idle members sends less than 20 kbit/s with encryption and 200 bytes of metadata', async (context) => {
  const cluster = await SimMemberlistCluster.start(50, {
    key: new Uint8Array(32).fill(7),
    meta: new Uint8Array(200).map((_, i) => i * 37),
  })
  await cluster.clock.advance(5_000)
  const before = cluster.nodes.map(({ address }) => cluster.network.getStatistics(address))
  const seconds = 40
  await cluster.clock.advance(seconds * 1000)
  const after = cluster.nodes.map(({ address }) => cluster.network.getStatistics(address))
  const averagePerSecond = (counter: 'datagrams' | 'bytes'): number =>
    after.reduce((total, now, index) => total + now[counter] - (before[index]?.[counter] ?? 0), 0) /
    cluster.nodes.length /
    seconds
  const [packets, bits] = [averagePerSecond('datagrams'), averagePerSecond('bytes') * 8]
  context.diagnostic(`${packets.toFixed(1)} datagrams/s and ${(bits / 1000).toFixed(1)} kbit/s by UDP per member`)
  assert.ok(packets > 1 && packets < 10)
  // Every 60 s a member also sends and receives the full state by TCP push/pull, about 50 × 300 bytes each way.
  assert.ok(bits + (2 * 50 * 300 * 8) / 60 < 20_000)
  cluster.close()
})
