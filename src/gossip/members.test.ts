// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LAST_INCARNATION, MEMBERLIST_VERSIONS, type Member } from './member.ts'
import { Members, MOST_MEMBERS, pushPullEveryMs } from './members.ts'

function member(name: string, state: Member['state'] = 'alive', sinceMs = 0): Member {
  const address = Uint8Array.of(10, 0, 0, 1)
  const bytes = { address, meta: new Uint8Array(0), versions: MEMBERLIST_VERSIONS }
  return { name, port: 7946, state, incarnation: 1, sinceMs, ...bytes }
}

function tableOf(...members: readonly Member[]): Members {
  const table = new Members(member('self'))
  for (const one of members) assert.ok(table.add(one, chances()))
  return table
}

/** Returns a deterministic pseudo-random number generator. */
function chances(seed = 7): () => number {
  let state = seed
  return () => {
    state = (state * 16_807) % 2_147_483_647
    return state / 2_147_483_647
  }
}

test('MemberTable probes each live remote member once per round and shuffles the order between rounds', () => {
  const names = Array.from({ length: 20 }, (_, index) => `m${index}`)
  const table = tableOf(...names.map((name) => member(name)), member('dead', 'dead'), member('left', 'left'))
  const random = chances()
  const round = (): string[] => names.map(() => table.nextToProbe(-1, random)?.name ?? '')
  const [first, second] = [round(), round()]
  assert.deepEqual(first.toSorted(), names.toSorted())
  assert.deepEqual(second.toSorted(), names.toSorted())
  assert.notDeepEqual(first, second)
})

test('MemberTable.nextToProbe returns null if there is no other live member', () => {
  assert.equal(tableOf().nextToProbe(0, chances()), null)
  assert.equal(tableOf(member('dead', 'dead')).nextToProbe(-1, chances()), null)
})

test('MemberTable reaps long-dead members at the end of a probe round and frees their names', () => {
  const table = tableOf(
    member('a'),
    member('dead', 'dead', 100),
    member('left', 'left', 300),
    member('suspect', 'suspect', 0),
  )
  const random = chances()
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
  assert.ok(table.add(member('dead'), random))
})

test('MemberTable records the last incarnation of a reaped member, capped below the maximum so that it can rejoin', () => {
  const gone = { ...member('gone', 'dead'), incarnation: 7 }
  const table = tableOf(gone, { ...member('poisoned', 'left'), incarnation: LAST_INCARNATION }, member('a'))
  assert.equal(table.endOf('gone'), 0)
  for (let i = 0; i < 4; i++) table.nextToProbe(200, chances())
  assert.equal(table.size, 2)
  assert.deepEqual(
    ['gone', 'poisoned', 'a'].map((name) => table.endOf(name)),
    [7, LAST_INCARNATION - 1, 0],
  )
})

test('MemberTable inserts a new member at a random position in the probe order', () => {
  const places = new Set<number>()
  const random = chances()
  for (let run = 0; run < 50; run++) {
    const table = tableOf(...['a', 'b', 'c', 'd'].map((name) => member(name)))
    table.add(member('new'), random)
    places.add(table.all().findIndex(({ name }) => name === 'new'))
  }
  assert.ok(places.size >= 4)
})

test('MemberTable rejects duplicate names and members beyond MAX_MEMBERS', () => {
  const table = tableOf(member('a'))
  assert.equal(table.add(member('a'), chances()), false)
  for (let i = table.size; i < MOST_MEMBERS; i++) table.add(member(`n${i}`), chances())
  assert.equal(table.add(member('one too many'), chances()), false)
  assert.equal(table.size, MOST_MEMBERS)
})

for (const [size, count] of [
  [2, 3],
  [5, 3],
  [40, 3],
  [40, 64],
] as const) {
  test(`MemberTable.pickRandom returns up to ${count} distinct members out of ${size} and eventually selects each one`, () => {
    const table = tableOf(...Array.from({ length: size }, (_, index) => member(`m${index}`)), member('dead', 'dead'))
    const random = chances()
    const seen = new Set<string>()
    for (let run = 0; run < 200; run++) {
      const picked = table.pick(count, random, ({ state }) => state === 'alive').map(({ name }) => name)
      assert.equal(new Set(picked).size, Math.min(size, count))
      for (const name of picked) seen.add(name)
    }
    assert.equal(seen.size, size)
    assert.ok(!seen.has('self') && !seen.has('dead'))
  })
}

test('scalePushPullIntervalMs lengthens the push/pull interval in clusters of more than 32 members', () => {
  const every = [2, 32, 33, 64, 65, 128, 1_000].map((size) => pushPullEveryMs(30_000, size) / 30_000)
  assert.deepEqual(every, [1, 1, 2, 2, 3, 3, 6])
})
