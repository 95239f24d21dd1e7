// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Loop } from './loop.ts'

test('SyncLoop coalesces triggers into one run, and runs again if triggered during a run', async () => {
  let runs = 0
  const loop = new Loop(function* () {
    if (++runs === 1) loop.poke()
    yield
  })
  loop.poke()
  loop.poke()
  await loop.idle()
  assert.equal(runs, 2)
})

test('SyncLoop yields to the event loop during long work', async () => {
  let turns = 0
  let steps = 0
  const loop = new Loop(function* () {
    const end = performance.now() + 10_000
    for (;;) {
      if (turns >= 5 || performance.now() >= end) return
      steps++
      yield
    }
  })
  const count = () => {
    turns++
    if (!done) setImmediate(count)
  }
  let done = false
  setImmediate(count)
  loop.poke()
  await loop.idle()
  done = true
  assert.ok(steps > turns, `${steps} steps in ${turns} event loop iterations`)
  assert.ok(turns >= 5, `${turns} event loop iterations`)
})

test('SyncLoop runs nothing after close', async () => {
  let runs = 0
  const loop = new Loop(function* () {
    runs++
    yield
  })
  loop.poke()
  loop.close()
  await new Promise(setImmediate)
  await new Promise(setImmediate)
  assert.equal(runs, 0)
})
