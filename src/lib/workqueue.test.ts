// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { systemClock } from './clock.ts'
import { OperationalError } from './errors.ts'
import { WorkQueue } from './workqueue.ts'

function createQueue(work: (key: string) => Promise<void>, workers = 2) {
  const backoffs: number[] = []
  const queue = new WorkQueue({
    name: 'test',
    workers,
    work,
    onError: (_key, _error, retryMs) => backoffs.push(retryMs),
    clock: { ...systemClock, after: (_delayMs, fire) => systemClock.after(0, fire) },
    random: () => 0.5,
  })
  return { queue, backoffs }
}

test('WorkQueue never processes a key concurrently, and reprocesses a key added during its run', async () => {
  let running = 0
  let runs = 0
  const { queue } = createQueue(async () => {
    assert.equal(++running, 1)
    if (++runs === 1) queue.add('a')
    await new Promise(setImmediate)
    running--
  }, 8)
  queue.add('a')
  await queue.idle()
  assert.equal(runs, 2)
})

test('WorkQueue processes at most `workers` keys concurrently', async () => {
  let running = 0
  let maxRunning = 0
  const { queue } = createQueue(async () => {
    maxRunning = Math.max(maxRunning, ++running)
    await new Promise(setImmediate)
    running--
  }, 3)
  for (let i = 0; i < 10; i++) queue.add(String(i))
  await queue.idle()
  assert.equal(maxRunning, 3)
})

test('WorkQueue retries a failed key with exponential backoff and resets the backoff on success', async () => {
  let remaining = 4
  const { queue, backoffs } = createQueue(async () => {
    if (--remaining > 0) throw new OperationalError({ code: 'busy' }, 'busy')
  })
  queue.add('a')
  await queue.idle()
  assert.deepEqual(backoffs, [7.5, 15, 30])
  remaining = 2
  queue.add('a')
  await queue.idle()
  assert.equal(backoffs[3], 7.5)
})

test('WorkQueue caps the backoff at 30 s before jitter', async () => {
  let remaining = 20
  const { queue, backoffs } = createQueue(async () => {
    if (--remaining > 0) throw new OperationalError({ code: 'busy' }, 'busy')
  })
  queue.add('a')
  await queue.idle()
  assert.equal(Math.max(...backoffs), 22_500)
})

test('WorkQueue keeps a single retry timer for a key that is re-added during its backoff and fails again', async () => {
  const timers = new Set<object>()
  const queue = new WorkQueue({
    name: 'test',
    workers: 1,
    work: () => Promise.reject(new OperationalError({ code: 'busy' }, 'busy')),
    onError: () => {},
    clock: {
      ...systemClock,
      after() {
        const timer = { cancel: () => timers.delete(timer) }
        timers.add(timer)
        return timer
      },
    },
    random: () => 0.5,
  })

  for (let count = 0; count < 3; count++) {
    queue.add('a')
    await new Promise(setImmediate)
    assert.equal(timers.size, 1)
  }
})

test('WorkQueue serves namespaces round-robin and an expedited key first', async () => {
  const order: string[] = []
  const { queue } = createQueue(async (key) => void order.push(key), 1)
  for (const key of ['a/1', 'a/2', 'a/3', 'a/4', 'a/5', 'b/1', 'b/2']) queue.add(key)
  queue.expedite('a/5')
  queue.add('a/5')
  await queue.idle()
  assert.deepEqual(order, ['a/1', 'a/5', 'a/2', 'b/1', 'a/3', 'b/2', 'a/4'])
})

test('WorkQueue gives every second turn to the preferred keys, and serves their namespaces round-robin', async () => {
  const order: string[] = []
  const { queue } = createQueue(async (key) => void order.push(key), 1)
  for (const key of ['a/1', 'a/2', 'a/3', 'a/4', 'a/5', 'a/6', 'a/7', 'b/1', 'b/2']) queue.add(key)
  for (const key of ['a/1', 'a/5', 'a/6', 'a/7', 'b/2', 'c/1']) queue.setPreferred(key, true)
  queue.setPreferred('a/5', false)
  queue.add('a/6')

  await queue.idle()
  assert.deepEqual(order, ['a/1', 'a/6', 'a/2', 'b/2', 'b/1', 'a/7', 'a/3', 'a/4', 'a/5'])
})

test('WorkQueue resolves a pending idle() after close, once the work in progress has ended', async (context) => {
  const work = Promise.withResolvers<void>()
  const { queue } = createQueue(() => work.promise, 1)
  const onIdle = context.mock.fn()
  queue.add('running')
  queue.add('queued')
  void queue.idle().then(onIdle)
  queue.close()
  await new Promise(setImmediate)
  assert.equal(onIdle.mock.callCount(), 0)
  work.resolve()
  await new Promise(setImmediate)
  assert.equal(onIdle.mock.callCount(), 1)
})

test('WorkQueue resolves a pending idle() if it is closed while a key awaits its retry', async (context) => {
  const { queue } = createQueue(() => Promise.reject(new OperationalError({ code: 'failed' }, 'failed')))
  const onIdle = context.mock.fn()
  queue.add('a')
  void queue.idle().then(onIdle)
  await new Promise(setImmediate)
  queue.close()
  await new Promise(setImmediate)
  assert.equal(onIdle.mock.callCount(), 1)
})
