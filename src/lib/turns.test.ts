// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { Fault } from './fault.ts'
import { Turns } from './turns.ts'

class From extends Socket {
  constructor(address: string) {
    super()
    Object.defineProperty(this, 'remoteAddress', { value: address })
  }
}

test('FairScheduler runs one task per event loop iteration', async () => {
  const turns = new Turns()
  const seen: string[] = []
  const pieces = ['a', 'b', 'c'].map((piece) => turns.of(new From('10.0.0.1'))(() => seen.push(piece)))
  setImmediate(() => {
    seen.push('others')
    setImmediate(() => seen.push('others'))
  })
  await Promise.all(pieces)
  assert.deepEqual(seen, ['a', 'others', 'b', 'others', 'c'])
})

/**
 * Creates a scheduler whose tasks take exactly the given time on a fake clock, because preemption would distort real
 * durations. `seen` records the task names in execution order.
 */
function worker(t: TestContext) {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const turns = new Turns()
  const seen: string[] = []
  const ask = (name: string, address: string, ms: number) => {
    return turns.of(new From(address))(() => {
      seen.push(name)
      nowMs += ms
    })
  }
  return { seen, ask }
}

test('FairScheduler alternates between sources however many tasks one of them queues', async (t) => {
  const { seen, ask } = worker(t)
  const many = ['a1', 'a2', 'a3', 'a4'].map((name) => ask(name, '10.0.0.1', 5))
  await Promise.all([...many, ask('b1', '10.0.0.2', 5), ask('b2', '10.0.0.2', 5)])
  assert.deepEqual(seen.slice(0, 2), ['a1', 'b1'])
  assert.ok(seen.indexOf('b2') < seen.indexOf('a3'), seen.join())
})

test('FairScheduler runs cheap tasks before an expensive source, even one with a new address', async (t) => {
  const { seen, ask } = worker(t)
  const cheap = async () => {
    for (const name of ['cheap 1', 'cheap 2', 'cheap 3']) await ask(name, '10.0.0.1', 0)
  }
  const expensive = ['expensive 1', 'expensive 2', 'expensive 3'].map((name) => ask(name, '10.0.0.2', 20))
  await Promise.all([...expensive, cheap().then(() => ask('elsewhere', '10.0.0.3', 20))])
  assert.deepEqual(seen.slice(0, 4), ['expensive 1', 'cheap 1', 'cheap 2', 'cheap 3'])
})

test('FairScheduler does not run tasks of a closed connection', async () => {
  const turns = new Turns()
  const from = new From('10.0.0.1')
  const asked = turns.of(from)(() => assert.fail('the task must not run'))
  from.destroy()
  await assert.rejects(asked, Fault)
  await assert.rejects(
    turns.of(from)(() => assert.fail('the task must not run')),
    Fault,
  )
})

test("FairScheduler propagates a task's error and runs the next task", async () => {
  const turns = new Turns()
  const failing = turns.of(new From('10.0.0.1'))(() => assert.fail('on purpose'))
  const next = turns.of(new From('10.0.0.1'))(() => 'done')
  await assert.rejects(failing, /on purpose/)
  assert.equal(await next, 'done')
})
