// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CoalescingTaskRunner } from '../../../src/lib/coalescing-task-runner.ts'
import { SimClock } from './clock.ts'

test('SimClock fires timers in deadline order, and in creation order for equal deadlines', async () => {
  const clock = new SimClock()
  const fired: string[] = []
  const recordFiring = (name: string) => () => fired.push(`${name} ${clock.monotonicMs()}`)
  for (const [name, delayMs] of [
    ['c', 30],
    ['a', 10],
    ['b1', 20],
    ['b2', 20],
    ['late', 51],
  ] as const) {
    clock.after(delayMs, recordFiring(name))
  }
  await clock.advance(50)
  assert.deepEqual(fired, ['a 10', 'b1 20', 'b2 20', 'c 30'])
  assert.equal(clock.monotonicMs(), 50)
  assert.equal(clock.pendingTimerCount, 1)
})

test('SimClock orders 1,000 shuffled timers and skips those cancelled beforehand or by another timer', async () => {
  const clock = new SimClock()
  const fired: number[] = []
  const delays = Array.from({ length: 1000 }, (_, i) => (i * 7919) % 1000)
  const timers = delays.map((delayMs) => clock.after(delayMs, () => fired.push(delayMs)))
  timers.forEach((timer, i) => (delays[i] ?? 0) % 2 === 1 && timer.cancel())
  clock.after(499, () => timers.forEach((timer, i) => (delays[i] ?? 0) > 800 && timer.cancel()))
  assert.equal(clock.pendingTimerCount, 501)
  await clock.advance(2000)
  assert.deepEqual(
    fired,
    Array.from({ length: 401 }, (_, i) => 2 * i),
  )
  assert.equal(clock.pendingTimerCount, 0)
})

test('SimClock settles a long promise chain before firing the next timer', async () => {
  const clock = new SimClock()
  const seen: string[] = []
  const chain = async () => {
    for (let i = 0; i < 50; i++) await Promise.resolve()
    seen.push(`chain ${clock.monotonicMs()}`)
    clock.after(1, () => seen.push(`its timer ${clock.monotonicMs()}`))
  }
  clock.after(10, () => void chain())
  clock.after(20, () => seen.push('second'))
  await clock.advance(20)
  assert.deepEqual(seen, ['chain 10', 'its timer 11', 'second'])
})

test('SimClock.runUntil stops when the condition becomes true or the limit is reached', async () => {
  const clock = new SimClock()
  let count = 0
  const tick = () => {
    count++
    clock.after(10, tick)
  }
  clock.after(10, tick)
  assert.equal(await clock.runUntil(() => count === 3, 1000), true)
  assert.equal(clock.monotonicMs(), 30)
  assert.equal(await clock.runUntil(() => count === 1000, 100), false)
  assert.equal(clock.monotonicMs(), 130)
  assert.equal(await clock.runUntil(() => true, 100), true)
  assert.equal(clock.monotonicMs(), 130)
})

test('SimClock tolerates cancelling a timer twice or after it has fired', async () => {
  const clock = new SimClock()
  let fired = 0
  const cancelled = clock.after(5, () => fired++)
  const done = clock.after(1, () => fired++)
  await clock.advance(2)
  cancelled.cancel()
  cancelled.cancel()
  done.cancel()
  assert.equal(clock.pendingTimerCount, 0)
  await clock.advance(10)
  assert.equal(fired, 1)
})

test('SimClock steps the wall clock without affecting timers', async () => {
  const clock = new SimClock()
  const startMs = clock.wallMs()
  let atMs = 0
  clock.after(100, () => {
    atMs = clock.wallMs()
  })
  clock.stepWallClock(-3_600_000)
  await clock.advance(100)
  assert.equal(atMs, startMs - 3_600_000 + 100)
  assert.equal(clock.monotonicMs(), 100)
})

test('SimClock finishes work that spans several event loop iterations before advancing time', async () => {
  const clock = new SimClock()
  const seenMs: number[] = []
  const loop = new CoalescingTaskRunner(function* () {
    for (let step = 0; step < 4; step++) {
      // Each step exhausts its time slice, as on a busy machine.
      for (const end = performance.now() + 10; performance.now() < end;);
      seenMs.push(clock.monotonicMs())
      yield
    }
  })
  clock.after(1000, () => loop.trigger())
  await clock.advance(5000)
  assert.deepEqual(seenMs, [1000, 1000, 1000, 1000])
})
