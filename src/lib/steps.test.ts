// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { mapInSteps, runToCompletion } from './steps.ts'
import { TimeSlicer } from './time-slicer.ts'

test('mapInSteps yields after each item, and runToCompletion returns its results', () => {
  assert.equal([...mapInSteps([1, 2, 3], String)].length, 3)
  assert.deepEqual(runToCompletion(mapInSteps([1, 2, 3], String)), ['1', '2', '3'])
})

test('TimeSlicer.run lets the event loop run when a slice is used up', async (t) => {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  let hasLoopRun = false
  setImmediate(() => {
    hasLoopRun = true
  })

  const takeLong = () => {
    nowMs += 100
    return hasLoopRun
  }
  const results = await new TimeSlicer().run(mapInSteps([1, 2, 3], takeLong))

  assert.deepEqual([results.at(0), results.at(-1)], [false, true])
})
