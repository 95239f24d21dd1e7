// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Slices } from './slices.ts'

/** Busy-waits in steps of one millisecond, and returns the event loop iteration in which each step ran. */
async function work(slices: Slices, steps: number, turn: () => number): Promise<number[]> {
  const turns: number[] = []
  for (let step = 0; step < steps; step++) {
    for (const end = performance.now() + 1; performance.now() < end; );
    turns.push(turn())
    if (slices.isOver) await slices.nextTurn()
  }
  return turns
}

test('TimeSlicer limits concurrent tasks to one shared slice per event loop iteration and lets all of them finish', async () => {
  const slices = new Slices()
  let turn = 0
  let next = setImmediate(function count() {
    turn++
    next = setImmediate(count)
  })
  const all = await Promise.all([30, 30, 5].map((steps) => work(slices, steps, () => turn)))
  clearImmediate(next)
  assert.deepEqual(
    all.map(({ length }) => length),
    [30, 30, 5],
  )
  const perTurn = Object.values(Object.groupBy(all.flat(), (at) => at)).map((steps) => steps?.length ?? 0)
  // In the first iteration, each task runs one step before it notices that the slice is used up.
  assert(Math.max(...perTurn) <= 8 + all.length, `${Math.max(...perTurn)} ms in one event loop iteration`)
})

test('TimeSlicer does not interrupt short work', async () => {
  const slices = new Slices()
  assert.equal(slices.isOver, false)
  await new Promise(setImmediate)
  assert.equal(slices.isOver, false)
})
