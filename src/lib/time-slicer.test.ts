// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TimeSlicer } from './time-slicer.ts'

/** Busy-waits in steps of one millisecond, and returns the event loop iteration in which each step ran. */
async function runWorker(slicer: TimeSlicer, steps: number, iteration: () => number): Promise<number[]> {
  const iterations: number[] = []
  for (let step = 0; step < steps; step++) {
    for (const end = performance.now() + 1; performance.now() < end;);
    iterations.push(iteration())
    if (slicer.isExhausted) await slicer.waitForNextSlice()
  }
  return iterations
}

test('TimeSlicer makes concurrent tasks share one time slice per event loop iteration and lets all of them finish', async () => {
  const slicer = new TimeSlicer()
  let iteration = 0
  let next = setImmediate(function count() {
    iteration++
    next = setImmediate(count)
  })
  const all = await Promise.all([30, 30, 5].map((steps) => runWorker(slicer, steps, () => iteration)))
  clearImmediate(next)
  assert.deepEqual(
    all.map(({ length }) => length),
    [30, 30, 5],
  )
  const stepsPerIteration = Object.values(Object.groupBy(all.flat(), (at) => at)).map((steps) => steps?.length ?? 0)
  // In the first iteration, each task runs one step before it notices that the slice is used up.
  assert(
    Math.max(...stepsPerIteration) <= 8 + all.length,
    `${Math.max(...stepsPerIteration)} ms in one event loop iteration`,
  )
})

test('TimeSlicer does not yield to the event loop during work that is shorter than a time slice', async (context) => {
  let nowMs = 0
  context.mock.method(performance, 'now', () => nowMs)
  const slicer = new TimeSlicer()
  assert.equal(slicer.isExhausted, false)
  await new Promise(setImmediate)
  nowMs += 1000
  assert.equal(slicer.isExhausted, false)
})
