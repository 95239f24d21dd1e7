// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { systemClock } from '../lib/clock.ts'
import type { StatusAndEventSink } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import {
  MAX_EVENT_BACKLOG_PER_NAMESPACE,
  MAX_PENDING_EVENTS_PER_OBJECT,
  StatusWriteQueue,
} from './status-write-queue.ts'

const object = { kind: 'Service', namespace: 'default', name: 'web' }
const buildStatusWrite = (text: string) => ({ object, status: { text }, annotations: {} })
const immediateClock = { ...systemClock, after: (_delayMs: number, fire: () => void) => systemClock.after(0, fire) }

function createFixture() {
  const sink = new MemoryApiServer()
  return { sink, writer: new StatusWriteQueue(sink.createClient(), createLog('none'), immediateClock) }
}

test('StatusWriteQueue replaces a pending status with the latest one and reports the outcome of sent writes only', async () => {
  const { sink, writer } = createFixture()
  const gate = Promise.withResolvers<void>()
  sink.writeBarrier = gate.promise
  const written: string[] = []
  for (const text of ['first', 'second', 'third']) {
    writer.enqueueStatus(buildStatusWrite(text), () => written.push(text))
  }
  gate.resolve()
  await writer.waitForFlush()
  assert.equal(sink.statusWrites.at(-1)?.status['text'], 'third')
  assert.ok(sink.statusWrites.length <= 2)
  assert.deepEqual(
    written,
    sink.statusWrites.map(({ status }) => status['text']),
  )
})

test('StatusWriteQueue retries a failed status write and then writes the Event once', async () => {
  const { sink, writer } = createFixture()
  sink.writesToFail = 3
  writer.enqueueEvent({ object, type: 'Normal', reason: 'IPAllocated', message: 'Assigned IP' })
  writer.enqueueStatus(buildStatusWrite('only'))
  await writer.waitForFlush()
  assert.deepEqual(
    sink.statusWrites.map(({ status }) => status['text']),
    ['only'],
  )
  assert.deepEqual(
    sink.eventWrites.map(({ reason }) => reason),
    ['IPAllocated'],
  )
})

test('StatusWriteQueue deduplicates pending Events while the API server is unavailable', async () => {
  const { sink, writer } = createFixture()
  const warning = { object, type: 'Warning', reason: 'addressConflict' } as const
  const gate = Promise.withResolvers<void>()
  sink.writeBarrier = gate.promise
  writer.enqueueStatus(buildStatusWrite('only'))
  for (let minute = 0; minute < 50; minute++) {
    writer.enqueueEvent({ ...warning, message: 'by one host' })
    writer.enqueueEvent({ ...warning, message: 'by another' })
  }
  gate.resolve()
  await writer.waitForFlush()
  assert.deepEqual(
    sink.eventWrites.map(({ message }) => message),
    ['by one host', 'by another'],
  )
})

test('StatusWriteQueue.forget discards the pending status of an object', async () => {
  const { sink, writer } = createFixture()
  sink.writesToFail = 1
  writer.enqueueStatus(buildStatusWrite('gone'))
  writer.forget(object)
  await writer.waitForFlush()
  assert.ok(sink.statusWrites.length === 0)
})

test('StatusWriteQueue.dropPending discards queued writes but accepts later ones', async () => {
  const { sink, writer } = createFixture()
  sink.writesToFail = 2
  writer.enqueueStatus(buildStatusWrite('old'))
  writer.enqueueEvent({ object, type: 'Normal', reason: 'IPAllocated', message: 'Assigned IP' })
  writer.enqueueStatus({ ...buildStatusWrite('old'), object: { ...object, name: 'other' } })
  writer.dropPending()
  writer.enqueueStatus(buildStatusWrite('new'))
  await writer.waitForFlush()
  assert.deepEqual(
    sink.statusWrites.map(({ status }) => status['text']),
    ['new'],
  )
  assert.deepEqual(sink.eventWrites, [])
})

test('StatusWriteQueue writes statuses while Event writes hang', async () => {
  const { promise, resolve } = Promise.withResolvers<void>()
  const written: string[] = []
  const sink: StatusAndEventSink = {
    writeEvent: () => new Promise(() => {}),
    writeStatus: (status) => {
      written.push(status.object.name)
      if (status.object.name === 'last') resolve()
      return Promise.resolve({ type: 'written' })
    },
  }
  const writer = new StatusWriteQueue(sink, createLog('none'), immediateClock)
  const names = Array.from({ length: 100 }, (_, index) => `web-${index}`)
  for (const name of [...names, 'last']) {
    writer.enqueueStatus({ ...buildStatusWrite(''), object: { ...object, name } })
    writer.enqueueEvent({ object: { ...object, name }, type: 'Normal', reason: 'IPAllocated', message: 'Assigned IP' })
  }
  await promise
  assert.deepEqual(written, [...names, 'last'])
})

const buildServiceRef = (namespace: string, name: string | number) => ({ kind: 'Service', namespace, name: `s${name}` })

for (const type of ['status', 'event'] as const) {
  test(`StatusWriteQueue does not let a busy namespace delay the ${type} write of another namespace`, async () => {
    const order: string[] = []
    const add = (target: typeof object) => {
      if (type === 'status') writer.enqueueStatus({ ...buildStatusWrite(''), object: target })
      else writer.enqueueEvent({ object: target, type: 'Normal', reason: 'Changed', message: `${order.length}` })
    }
    const send = async (target: typeof object) => {
      await Promise.resolve()
      order.push(target.namespace)
      if (order.length === 50) add(buildServiceRef('bank', 0))
      if (target.namespace === 'tenant' && order.length < 500) add(target)
    }
    const sink: StatusAndEventSink = {
      writeEvent: (event) => send(event.object),
      writeStatus: (status) => send(status.object).then(() => ({ type: 'written' })),
    }
    const writer: StatusWriteQueue = new StatusWriteQueue(sink, createLog('none'), immediateClock)

    for (let index = 0; index < 200; index++) add(buildServiceRef('tenant', index))
    await writer.waitForFlush()

    const waited = order.indexOf('bank') - 50
    assert.ok(waited >= 0 && waited <= 20, `${waited} other writes were sent first`)
  })
}

test('StatusWriteQueue limits the pending Events per object and per namespace without dropping those of other namespaces', async () => {
  const gate = Promise.withResolvers<void>()
  const sent: string[] = []
  const sink: StatusAndEventSink = {
    writeEvent: (event) => gate.promise.then(() => void sent.push(`${event.object.namespace} ${event.message}`)),
    writeStatus: () => assert.fail(),
  }
  const writer = new StatusWriteQueue(sink, createLog('none'), immediateClock)
  const add = (target: typeof object, message = '') =>
    writer.enqueueEvent({ object: target, type: 'Normal', reason: 'R', message })
  for (let index = 0; index < MAX_EVENT_BACKLOG_PER_NAMESPACE + 100; index++) add(buildServiceRef('tenant', index))
  for (let index = 0; index < 100; index++) add(buildServiceRef('bank', 0), `${index}`)
  await new Promise(setImmediate)
  gate.resolve()
  await writer.waitForFlush()
  const bankEvents = sent.filter((line) => line.startsWith('bank'))
  assert.deepEqual([bankEvents.length, bankEvents.at(-1)], [MAX_PENDING_EVENTS_PER_OBJECT, 'bank 99'])
  assert.ok(sent.length - bankEvents.length < MAX_EVENT_BACKLOG_PER_NAMESPACE + 10)
})
