// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { flushEventLoop } from '../../test/framework/fake/clock.ts'
import { CoalescingTaskRunner } from './coalescing-task-runner.ts'

test('CoalescingTaskRunner coalesces triggers into one run, and runs again if triggered during a run', async () => {
  let runs = 0
  const loop = new CoalescingTaskRunner(function* () {
    if (++runs === 1) loop.trigger()
    yield
  })
  loop.trigger()
  loop.trigger()
  await loop.idle()
  assert.equal(runs, 2)
})

test('CoalescingTaskRunner yields to the event loop during long work', async (context) => {
  let iterations = 0
  let steps = 0
  context.mock.method(performance, 'now', () => steps) // Each step takes 1 ms.
  const loop = new CoalescingTaskRunner(function* () {
    for (;;) {
      if (iterations >= 5 || steps >= 10_000) return
      steps++
      yield
    }
  })

  const countIteration = () => {
    iterations++
    if (!done) setImmediate(countIteration)
  }
  let done = false
  setImmediate(countIteration)

  loop.trigger()
  await loop.idle()
  done = true

  assert.ok(steps > iterations, `${steps} steps in ${iterations} event loop iterations`)
  assert.ok(iterations >= 5, `${iterations} event loop iterations`)
})

for (const { name, isUrgent, otherMs, sliceMs } of [
  { name: 'ordinary work keeps its short slices on a busy event loop', isUrgent: false, otherMs: 9, sliceMs: 4 },
  { name: 'urgent work keeps its short slices on an idle event loop', isUrgent: true, otherMs: 1, sliceMs: 4 },
  { name: 'urgent work gets as much time as all other work', isUrgent: true, otherMs: 9, sliceMs: 9 },
  { name: 'urgent work never gets more than 12 ms at once', isUrgent: true, otherMs: 100, sliceMs: 12 },
]) {
  test(`CoalescingTaskRunner: ${name}`, async (context) => {
    let nowMs = 1000
    let steps = 0
    context.mock.method(performance, 'now', () => nowMs)
    function* work() {
      for (;;) {
        nowMs++
        steps++
        yield
      }
    }

    const loop = new CoalescingTaskRunner(work, { isUrgent: () => isUrgent })
    loop.trigger()
    const slicesMs: number[] = []
    while (slicesMs.length < 3) {
      await new Promise(setImmediate)
      slicesMs.push(steps)
      steps = 0
      nowMs += otherMs
    }
    loop.close()

    assert.deepEqual(slicesMs, [4, sliceMs, sliceMs])
  })
}

test('CoalescingTaskRunner runs nothing after close', async () => {
  let runs = 0
  const loop = new CoalescingTaskRunner(function* () {
    runs++
    yield
  })
  loop.trigger()
  loop.close()
  await flushEventLoop()
  assert.equal(runs, 0)
})

for (const when of ['before', 'during']) {
  test(`CoalescingTaskRunner resolves a pending idle() if it is closed ${when} a run`, async (context) => {
    const loop = new CoalescingTaskRunner(function* () {
      loop.trigger()
      loop.close()
      yield
    })
    const onIdle = context.mock.fn()
    loop.trigger()
    void loop.idle().then(onIdle)
    if (when === 'before') loop.close()
    await new Promise(setImmediate)
    assert.equal(onIdle.mock.callCount(), 1)
  })
}
