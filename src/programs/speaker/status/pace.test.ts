// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import { WRITES_PER_SECOND } from '../../daemon/status-budget.ts'
import { Pace, type PaceOptions } from './pace.ts'

const RING = new Set(['a', 'b', 'c'])
const SLOT_MS = 1000 / WRITES_PER_SECOND

/** Starts `count` concurrent callers and records the slot that each gets, counted from now. */
function crowd(
  count: number,
  { clock = new SimClock(), ...options }: Partial<PaceOptions> & { clock?: SimClock } = {},
) {
  const pace = new Pace(clock, { node: 'a', ring: () => RING, ...options })
  const [startMs, turns] = [clock.monotonicMs(), new Array<number>()]
  for (let index = 0; index < count; index++)
    void pace.turn().then(() => turns.push((clock.monotonicMs() - startMs) / SLOT_MS))
  return { clock, turns }
}

const ROWS: [string, Partial<PaceOptions>, readonly number[]][] = [
  ['every slot to a single speaker', { ring: () => new Set(['a']) }, [0, 1, 2, 3]],
  ['every third slot to the first of three speakers', {}, [0, 3, 6, 9]],
  ['every third slot, offset by one, to the second of three speakers', { node: 'b' }, [1, 4, 7, 10]],
  ['every third slot, offset by two, to the third of three speakers', { node: 'c' }, [2, 5, 8, 11]],
  ["another member's slots to a speaker that has not joined yet", { node: 'bb' }, [2, 5, 8, 11]],
  ['every slot to a speaker without a memberlist', { ring: () => new Set() }, [0, 1, 2, 3]],
]
for (const [name, options, expected] of ROWS) {
  test(`ClusterRateLimiter grants ${name}`, async () => {
    const { clock, turns } = crowd(4, options)
    await clock.advance(1000)
    assert.deepEqual(turns, expected)
  })
}

test('ClusterRateLimiter keeps the same cluster-wide rate for any number of speakers', async () => {
  for (const size of [1, 3, 100, 1000]) {
    const clock = new SimClock()
    await clock.advance(7)
    const names = new Set(Array.from({ length: size }, (_, index) => `node-${index}`))
    const turns = [...names].map((node) => crowd(Math.ceil(3000 / size), { clock, node, ring: () => names }).turns)
    await clock.advance(20_000)
    const perSecond = Map.groupBy(turns.flat(), (slot) => Math.floor(slot / WRITES_PER_SECOND))
    const most = Math.max(...perSecond.values().map(({ length }) => length))
    assert.equal(most, WRITES_PER_SECOND, `${size} speakers`)
  }
})

test('ClusterRateLimiter serves queued callers faster as soon as the memberlist shrinks', async () => {
  let ring = RING
  const { clock, turns } = crowd(6, { ring: () => ring })
  await clock.advance(3 * SLOT_MS)
  ring = new Set(['a'])
  await clock.advance(1000)
  assert.deepEqual(turns, [0, 3, 6, 7, 8, 9])
})

test('ClusterRateLimiter grants a slot at least once per round when the wall clock is stepped', async () => {
  const { clock, turns } = crowd(20)
  for (const byMs of [-3_600_007, 7_200_000, 3]) {
    await clock.advance(100)
    clock.stepWall(byMs)
  }
  await clock.advance(1000)
  assert.equal(turns.length, 20)
  assert.ok(turns.every((slot, at) => slot - (turns[at - 1] ?? slot) <= RING.size))
})

test('ClusterRateLimiter waits for more urgent work to finish', async () => {
  const { promise, resolve } = Promise.withResolvers<undefined>()
  const { clock, turns } = crowd(3, { free: async () => await promise })
  await clock.advance(1000)
  assert.deepEqual(turns, [])
  resolve(undefined)
  await clock.advance(1000)
  assert.deepEqual(turns, [81, 84, 87])
})

test('ClusterRateLimiter waits at most 5 s for more urgent work', async () => {
  const { clock, turns } = crowd(1, { ring: () => new Set(), free: () => new Promise(() => {}) })
  await clock.advance(4999)
  assert.deepEqual(turns, [])
  await clock.advance(1)
  assert.deepEqual(turns, [5000 / SLOT_MS])
})

test('ClusterRateLimiter grants no slot while the receiver is unreachable, and then resumes at the normal rate', async () => {
  const { promise, resolve } = Promise.withResolvers<undefined>()
  const { clock, turns } = crowd(4, { reachable: async () => await promise })
  await clock.advance(60_000)
  assert.deepEqual(turns, [])
  resolve(undefined)
  await clock.advance(1000)
  assert.deepEqual(
    turns,
    [0, 3, 6, 9].map((slot) => slot + 60_000 / SLOT_MS),
  )
})
