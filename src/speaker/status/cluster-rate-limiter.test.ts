// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { MAX_SPEAKER_WRITES_PER_SECOND } from '../../daemon/write-rate-limits.ts'
import { ClusterRateLimiter, type ClusterRateLimiterOptions } from './cluster-rate-limiter.ts'

const SPEAKERS = new Set(['a', 'b', 'c'])
const SLOT_MS = 1000 / MAX_SPEAKER_WRITES_PER_SECOND

/** Starts `count` concurrent callers and records the slot that each gets, counted from now. */
function startCallers(
  count: number,
  { clock = new SimClock(), ...options }: Partial<ClusterRateLimiterOptions> & { clock?: SimClock } = {},
) {
  const rateLimiter = new ClusterRateLimiter(clock, { node: 'a', liveSpeakers: () => SPEAKERS, ...options })
  const [startMs, slots] = [clock.monotonicMs(), new Array<number>()]
  for (let index = 0; index < count; index++) {
    void rateLimiter.waitForSlot().then(() => slots.push((clock.monotonicMs() - startMs) / SLOT_MS))
  }
  return { clock, slots }
}

const ROWS: Readonly<{ name: string; options: Partial<ClusterRateLimiterOptions>; expected: readonly number[] }>[] = [
  { name: 'every slot to a single speaker', options: { liveSpeakers: () => new Set(['a']) }, expected: [0, 1, 2, 3] },
  { name: 'every third slot to the first of three speakers', options: {}, expected: [0, 3, 6, 9] },
  {
    name: 'every third slot, offset by one, to the second of three speakers',
    options: { node: 'b' },
    expected: [1, 4, 7, 10],
  },
  {
    name: 'every third slot, offset by two, to the third of three speakers',
    options: { node: 'c' },
    expected: [2, 5, 8, 11],
  },
  {
    name: "another member's slots to a speaker that has not joined yet",
    options: { node: 'bb' },
    expected: [2, 5, 8, 11],
  },
  {
    name: 'every slot to a speaker without a memberlist',
    options: { liveSpeakers: () => new Set() },
    expected: [0, 1, 2, 3],
  },
]
for (const { name, options, expected } of ROWS) {
  test(`the cluster-wide rate limiter for status writes grants ${name}`, async () => {
    const { clock, slots } = startCallers(4, options)
    await clock.advance(1000)
    assert.deepEqual(slots, expected)
  })
}

test('ClusterRateLimiter keeps the same cluster-wide rate for any number of speakers', async () => {
  for (const size of [1, 3, 100, 1000]) {
    const clock = new SimClock()
    await clock.advance(7)
    const names = new Set(Array.from({ length: size }, (_, index) => `node-${index}`))
    const slots = [...names].map(
      (node) => startCallers(Math.ceil(3000 / size), { clock, node, liveSpeakers: () => names }).slots,
    )
    await clock.advance(20_000)
    const perSecond = Map.groupBy(slots.flat(), (slot) => Math.floor(slot / MAX_SPEAKER_WRITES_PER_SECOND))
    const peak = Math.max(...perSecond.values().map(({ length }) => length))
    assert.equal(peak, MAX_SPEAKER_WRITES_PER_SECOND, `${size} speakers`)
  }
})

test('the cluster-wide rate limiter serves queued status writes faster as soon as the memberlist shrinks', async () => {
  let speakers = SPEAKERS
  const { clock, slots } = startCallers(6, { liveSpeakers: () => speakers })
  await clock.advance(3 * SLOT_MS)
  speakers = new Set(['a'])
  await clock.advance(1000)
  assert.deepEqual(slots, [0, 3, 6, 7, 8, 9])
})

test('the cluster-wide rate limiter grants a speaker a status write at least once per round when the wall clock is stepped', async () => {
  const { clock, slots } = startCallers(20)
  for (const byMs of [-3_600_007, 7_200_000, 3]) {
    await clock.advance(100)
    clock.stepWallClock(byMs)
  }
  await clock.advance(1000)
  assert.equal(slots.length, 20)
  assert.ok(slots.every((slot, at) => slot - (slots[at - 1] ?? slot) <= SPEAKERS.size))
})

test("the cluster-wide rate limiter delays status writes until the speaker's more urgent work has finished", async () => {
  const { promise, resolve } = Promise.withResolvers<undefined>()
  const { clock, slots } = startCallers(3, { waitUntilIdle: async () => await promise })
  await clock.advance(1000)
  assert.deepEqual(slots, [])
  resolve(undefined)
  await clock.advance(1000)
  assert.deepEqual(slots, [81, 84, 87])
})

test('the cluster-wide rate limiter delays status writes by at most 5 s for more urgent work', async () => {
  const { clock, slots } = startCallers(1, {
    liveSpeakers: () => new Set(),
    waitUntilIdle: () => new Promise(() => {}),
  })
  await clock.advance(4999)
  assert.deepEqual(slots, [])
  await clock.advance(1)
  assert.deepEqual(slots, [5000 / SLOT_MS])
})

test('the cluster-wide rate limiter grants no status write while the API server is unreachable, and then resumes at the normal rate', async () => {
  const { promise, resolve } = Promise.withResolvers<undefined>()
  const { clock, slots } = startCallers(4, { waitUntilReachable: async () => await promise })
  await clock.advance(60_000)
  assert.deepEqual(slots, [])
  resolve(undefined)
  await clock.advance(1000)
  assert.deepEqual(
    slots,
    [0, 3, 6, 9].map((slot) => slot + 60_000 / SLOT_MS),
  )
})
