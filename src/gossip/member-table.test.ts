// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createSeededRandom } from '../../test/framework/seeded-random.ts'
import { MAX_INCARNATION, MEMBERLIST_VERSIONS, type Member } from './member.ts'
import { MAX_MEMBERS, MemberTable, scalePushPullIntervalMs } from './member-table.ts'

function buildMember(name: string, state: Member['state'] = 'alive', sinceMs = 0): Member {
  const address = Uint8Array.of(10, 0, 0, 1)
  const bytes = { address, meta: new Uint8Array(0), versions: MEMBERLIST_VERSIONS }
  return { name, port: 7946, state, incarnation: 1, sinceMs, ...bytes }
}

function buildTable(...members: readonly Member[]): MemberTable {
  const table = new MemberTable(buildMember('self'))
  for (const one of members) assert.ok(table.add(one, createSeededRandom(7)))
  return table
}

test('MemberTable probes each live remote member once per round and shuffles the order between rounds', () => {
  const names = Array.from({ length: 20 }, (_, index) => `m${index}`)
  const table = buildTable(
    ...names.map((name) => buildMember(name)),
    buildMember('dead', 'dead'),
    buildMember('left', 'left'),
  )
  const random = createSeededRandom(7)
  const round = (): string[] => names.map(() => table.nextToProbe(-1, random)?.name ?? '')
  const [first, second] = [round(), round()]
  assert.deepEqual(first.toSorted(), names.toSorted())
  assert.deepEqual(second.toSorted(), names.toSorted())
  assert.notDeepEqual(first, second)
})

test('MemberTable.nextToProbe returns null if there is no other live member', () => {
  assert.equal(buildTable().nextToProbe(0, createSeededRandom(7)), null)
  assert.equal(buildTable(buildMember('dead', 'dead')).nextToProbe(-1, createSeededRandom(7)), null)
})

test('MemberTable reaps long-dead members at the end of a probe round and frees their names', () => {
  const table = buildTable(
    buildMember('a'),
    buildMember('dead', 'dead', 100),
    buildMember('left', 'left', 300),
    buildMember('suspect', 'suspect', 0),
  )
  const random = createSeededRandom(7)
  for (let i = 0; i < 6; i++) table.nextToProbe(200, random)
  assert.deepEqual(
    table
      .all()
      .map(({ name }) => name)
      .toSorted(),
    ['a', 'left', 'self', 'suspect'],
  )
  assert.equal(table.get('dead'), undefined)
  assert.equal(table.get('a')?.name, 'a')
  assert.ok(table.add(buildMember('dead'), random))
})

test('MemberTable records the last incarnation of a reaped member, capped below the maximum so that it can rejoin', () => {
  const gone = { ...buildMember('gone', 'dead'), incarnation: 7 }
  const table = buildTable(gone, { ...buildMember('poisoned', 'left'), incarnation: MAX_INCARNATION }, buildMember('a'))
  assert.equal(table.getReapedIncarnation('gone'), 0)
  for (let i = 0; i < 4; i++) table.nextToProbe(200, createSeededRandom(7))
  assert.equal(table.size, 2)
  assert.deepEqual(
    ['gone', 'poisoned', 'a'].map((name) => table.getReapedIncarnation(name)),
    [7, MAX_INCARNATION - 1, 0],
  )
})

test('MemberTable inserts a new member at a random position in the probe order', () => {
  const positions = new Set<number>()
  const random = createSeededRandom(7)
  for (let run = 0; run < 50; run++) {
    const table = buildTable(...['a', 'b', 'c', 'd'].map((name) => buildMember(name)))
    table.add(buildMember('new'), random)
    positions.add(table.all().findIndex(({ name }) => name === 'new'))
  }
  assert.ok(positions.size >= 4)
})

test('MemberTable rejects duplicate names and members beyond MAX_MEMBERS', () => {
  const table = buildTable(buildMember('a'))
  assert.equal(table.add(buildMember('a'), createSeededRandom(7)), false)
  for (let i = table.size; i < MAX_MEMBERS; i++) table.add(buildMember(`n${i}`), createSeededRandom(7))
  assert.equal(table.add(buildMember('one too many'), createSeededRandom(7)), false)
  assert.equal(table.size, MAX_MEMBERS)
})

for (const { size, count } of [
  { size: 2, count: 3 },
  { size: 5, count: 3 },
  { size: 40, count: 3 },
  { size: 40, count: 64 },
] as const) {
  test(`MemberTable.pickRandom returns up to ${count} distinct members out of ${size} and eventually selects each one`, () => {
    const table = buildTable(
      ...Array.from({ length: size }, (_, index) => buildMember(`m${index}`)),
      buildMember('dead', 'dead'),
    )
    const random = createSeededRandom(7)
    const seen = new Set<string>()
    for (let run = 0; run < 200; run++) {
      const picked = table.pickRandom(count, random, ({ state }) => state === 'alive').map(({ name }) => name)
      assert.equal(new Set(picked).size, Math.min(size, count))
      for (const name of picked) seen.add(name)
    }
    assert.equal(seen.size, size)
    assert.ok(!seen.has('self') && !seen.has('dead'))
  })
}

test('scalePushPullIntervalMs lengthens the push/pull interval in clusters of more than 32 members', () => {
  const every = [2, 32, 33, 64, 65, 128, 1_000].map((size) => scalePushPullIntervalMs(30_000, size) / 30_000)
  assert.deepEqual(every, [1, 1, 2, 2, 3, 3, 6])
})
