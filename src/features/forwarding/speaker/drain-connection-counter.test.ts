// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import { DrainConnectionCounter } from './drain-connection-counter.ts'

test('the speaker counts its remaining connections only while the node is drained, and clears the count afterwards', async () => {
  const clock = new SimClock()
  const counts = [7, null, 0]
  const results: (number | null)[] = []
  const counter = new DrainConnectionCounter({
    clock,
    count: () => Promise.resolve(counts.shift() ?? null),
    onCount: (count) => results.push(count),
  })
  counter.setDrained(false)
  await clock.advance(10_000)
  counter.setDrained(true)
  counter.setDrained(true)
  await clock.advance(11_000)
  counter.setDrained(false)
  await clock.advance(10_000)
  assert.deepEqual(results, [7, null, 0, null])
})
