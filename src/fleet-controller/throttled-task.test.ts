// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../test/framework/fake/clock.ts'
import type { Clock } from '../lib/clock.ts'
import { ThrottledTask } from './throttled-task.ts'

test('ThrottledTask pauses after each run for as long as the run took', async () => {
  const idle = new SimClock()
  let busyMs = 0
  const clock: Clock = {
    monotonicMs: () => idle.monotonicMs() + busyMs,
    wallMs: () => idle.wallMs(),
    after: (delayMs, fire) => idle.after(delayMs, fire),
  }
  const task: ThrottledTask = new ThrottledTask(clock, () => {
    busyMs += 200
    if (busyMs < 10_000) task.schedule()
  })
  task.schedule()
  task.schedule()
  await idle.advance(900)
  assert.equal(busyMs, 5 * 200)
})
