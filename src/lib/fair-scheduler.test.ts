// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { Socket } from 'node:net'
import { type TestContext, test } from 'node:test'
import { OperationalError } from './errors.ts'
import { FairScheduler, scheduleSteps } from './fair-scheduler.ts'

class FakeClientSocket extends Socket {
  constructor(address: string) {
    super()
    Object.defineProperty(this, 'remoteAddress', { value: address })
  }
}

test('FairScheduler runs one task per event loop iteration', async () => {
  const scheduler = new FairScheduler()
  const seen: string[] = []
  const tasks = ['a', 'b', 'c'].map((name) =>
    scheduler.forConnection(new FakeClientSocket('10.0.0.1'))(() => seen.push(name)),
  )
  setImmediate(() => {
    seen.push('others')
    setImmediate(() => seen.push('others'))
  })
  await Promise.all(tasks)
  assert.deepEqual(seen, ['a', 'others', 'b', 'others', 'c'])
})

/**
 * Creates a scheduler whose tasks take exactly the given time on a fake clock, because preemption would distort real
 * durations. `seen` records the task names in execution order.
 */
function createFixture(t: TestContext) {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const scheduler = new FairScheduler()
  const seen: string[] = []
  const submit = (name: string, address: string, ms: number) => {
    return scheduler.forConnection(new FakeClientSocket(address))(() => {
      seen.push(name)
      nowMs += ms
    })
  }
  return { seen, submit }
}

test('FairScheduler alternates between sources however many tasks one of them queues', async (t) => {
  const { seen, submit } = createFixture(t)
  const many = ['a1', 'a2', 'a3', 'a4'].map((name) => submit(name, '10.0.0.1', 5))
  await Promise.all([...many, submit('b1', '10.0.0.2', 5), submit('b2', '10.0.0.2', 5)])
  assert.deepEqual(seen.slice(0, 2), ['a1', 'b1'])
  assert.ok(seen.indexOf('b2') < seen.indexOf('a3'), seen.join())
})

test("FairScheduler runs a client's cheap tasks before those of an expensive client, even if that client uses a new source address", async (t) => {
  const { seen, submit } = createFixture(t)
  const cheap = async () => {
    for (const name of ['cheap 1', 'cheap 2', 'cheap 3']) await submit(name, '10.0.0.1', 0)
  }
  const expensive = ['expensive 1', 'expensive 2', 'expensive 3'].map((name) => submit(name, '10.0.0.2', 20))
  await Promise.all([...expensive, cheap().then(() => submit('elsewhere', '10.0.0.3', 20))])
  assert.deepEqual(seen.slice(0, 4), ['expensive 1', 'cheap 1', 'cheap 2', 'cheap 3'])
})

test('FairScheduler does not run tasks of a closed connection', async () => {
  const scheduler = new FairScheduler()
  const socket = new FakeClientSocket('10.0.0.1')
  const pending = scheduler.forConnection(socket)(() => assert.fail('the task must not run'))
  socket.destroy()
  await assert.rejects(pending, OperationalError)
  await assert.rejects(
    scheduler.forConnection(socket)(() => assert.fail('the task must not run')),
    OperationalError,
  )
})

test("FairScheduler propagates a task's error and runs the next task", async () => {
  const scheduler = new FairScheduler()
  const failing = scheduler.forConnection(new FakeClientSocket('10.0.0.1'))(() => assert.fail('on purpose'))
  const next = scheduler.forConnection(new FakeClientSocket('10.0.0.1'))(() => 'done')
  await assert.rejects(failing, /on purpose/)
  assert.equal(await next, 'done')
})

test("scheduleSteps lets other sources run between slices, and finishes a source's oldest request first", async (t) => {
  let nowMs = 0
  t.mock.method(performance, 'now', () => nowMs)
  const scheduler = new FairScheduler()
  const seen: string[] = []
  function* takeSlices(name: string, count: number) {
    for (let slice = 0; slice < count; slice++) {
      seen.push(name)
      nowMs += 100
      yield
    }
    return name
  }
  const submit = (name: string, address: string, count: number) =>
    scheduleSteps(scheduler.forConnection(new FakeClientSocket(address)), takeSlices(name, count))

  const results = await Promise.all([
    submit('a1', '10.0.0.1', 3),
    submit('a2', '10.0.0.1', 2),
    submit('b', '10.0.0.2', 1),
  ])

  assert.deepEqual(results, ['a1', 'a2', 'b'])
  assert.deepEqual(seen, ['a1', 'b', 'a1', 'a1', 'a2', 'a2'])
})
