// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTick, setTimeout as sleep } from 'node:timers/promises'
import { monitorEventLoop } from './event-loop-lag.ts'

function block(forMs: number): void {
  const endMs = performance.now() + forMs
  while (performance.now() < endMs);
}

test('monitorEventLoop records the duration of a blocking iteration and excludes idle time', async () => {
  const read = monitorEventLoop([20, 10_000])
  await nextTick()
  await nextTick()
  const [, before = 0] = read().counts
  block(60)
  await nextTick()
  await nextTick()
  const blocked = read()
  assert.ok((blocked.counts[1] ?? 0) > before, 'a 60 ms iteration must fall into the bucket above 20 ms')
  assert.ok(blocked.maxMs >= 60 && blocked.totalMs >= blocked.maxMs)
  const startMs = performance.now()
  const idleBeforeMs = performance.eventLoopUtilization().idle
  await sleep(300)
  const asleep = read()
  const idleMs = performance.eventLoopUtilization().idle - idleBeforeMs
  const maxWorkMs = performance.now() - startMs - idleMs / 2
  assert.ok(asleep.totalMs - blocked.totalMs < maxWorkMs, `${idleMs} ms of idle time must not be counted as work`)
  assert.equal(asleep.counts[2], 0)
})

test('monitorEventLoop supports two independent monitors, neither of which keeps the process alive', async () => {
  const first = monitorEventLoop([])
  const second = monitorEventLoop([1, 2, 3])
  await nextTick()
  await nextTick()
  assert.equal(first().counts.length, 1)
  assert.ok((first().counts[0] ?? 0) > 0)
  assert.equal(second().counts.length, 4)
})
