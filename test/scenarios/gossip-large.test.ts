// SPDX-License-Identifier: Apache-2.0
/**
 * Tests large memberlists in simulated time: merging and failure detection with 1,000 or more members, and idle traffic
 * with 50.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { addressBytes, MEMBERLIST_VERSIONS } from '../../src/gossip/member.ts'
import type { GossipOptions } from '../../src/gossip/session.ts'
import { addressOf, lanBut, Ring, randomFrom } from './gossip-ring.ts'

/** Builds alive members to preload into a node, each with `metaBytes` of incompressible metadata. */
function invented(from: number, count: number, metaBytes = 0): NonNullable<GossipOptions['known']> {
  const random = randomFrom(from)
  return Array.from({ length: count }, (_, index) => ({
    name: `node${from + index}`,
    address: addressBytes(addressOf(from + index)) ?? new Uint8Array(4),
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
const MERGING: readonly (readonly [string, readonly [number, number], boolean, number])[] = [
  ['two memberlists of 500 with maximum metadata', [500, 500], false, 512],
  ['a new node and a memberlist of 1,000 with typical metadata', [0, 1000], false, 80],
  ['a new node that knows 2,000 hosts and a memberlist of 2,000 with maximum metadata', [0, 2000], true, 512],
]
for (const [name, counts, knowsHosts, metaBytes] of MERGING) {
  test(`one encrypted push/pull merges ${name}`, async () => {
    const ring = new Ring()
    const total = counts[0] + counts[1]
    const hosts = new Set(Array.from({ length: total }, (_, number) => addressOf(number)))
    for (const [side, count] of counts.entries()) {
      const known = invented(10 + 5000 * side, count, metaBytes)
      await ring.add({ key: new Uint8Array(32).fill(7), known, ...(knowsHosts && { hosts: () => hosts }) })
    }
    const [one, other] = [ring.node(0), ring.node(1)]
    assert.equal(await ring.awaited(one.gossip.join([{ address: other.address, port: 7946 }])), 1)
    for (const { gossip } of [one, other]) assert.equal(gossip.members().length, total + 2)
    ring.close()
  })
}

test('a crash among 1,000 members is detected by all within 25 s, without false positives', async () => {
  const ring = new Ring()
  // The members are preloaded, because joining is tested elsewhere.
  const known = invented(0, 1000)
  const config = lanBut({ enableCompression: false })
  for (let number = 0; number < 1000; number++) await ring.add({ known, config })
  await ring.clock.advance(1_000)
  const victim = ring.node(500)
  ring.crash(victim)
  const rest = ring.nodes.filter((node) => node !== victim)
  assert.ok(
    await ring.clock.runUntil(() => rest.every((node) => node.changes.some(({ state }) => state === 'dead')), 25_000),
  )
  const blamed = new Set(ring.nodes.flatMap(({ changes }) => changes.map(({ seen, state }) => `${seen} ${state}`)))
  assert.deepEqual([...blamed].toSorted(), ['node500 dead', 'node500 suspect'])
  ring.close()
})

test('each of 50 idle members sends less than 20 kbit/s with encryption and 200 bytes of metadata', async (context) => {
  const ring = await Ring.of(50, { key: new Uint8Array(32).fill(7), meta: new Uint8Array(200).map((_, i) => i * 37) })
  await ring.clock.advance(5_000)
  const before = ring.nodes.map(({ address }) => ring.network.statistics(address))
  const seconds = 40
  await ring.clock.advance(seconds * 1000)
  const after = ring.nodes.map(({ address }) => ring.network.statistics(address))
  const sum = (what: 'datagrams' | 'bytes'): number =>
    after.reduce((total, now, index) => total + now[what] - (before[index]?.[what] ?? 0), 0) /
    ring.nodes.length /
    seconds
  const [packets, bits] = [sum('datagrams'), sum('bytes') * 8]
  context.diagnostic(`${packets.toFixed(1)} datagrams/s and ${(bits / 1000).toFixed(1)} kbit/s by UDP per member`)
  assert.ok(packets > 1 && packets < 10)
  // Every 60 s a member also sends and receives the full state by TCP push/pull, about 50 × 300 bytes each way.
  assert.ok(bits + (2 * 50 * 300 * 8) / 60 < 20_000)
  ring.close()
})
