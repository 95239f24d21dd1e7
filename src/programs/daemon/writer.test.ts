// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { ObjectSink } from '../../lib/object.ts'
import { MAX_EVENT_BACKLOG_PER_NAMESPACE, MAX_EVENTS_PER_OBJECT, Writer } from './writer.ts'

const object = { kind: 'Service', namespace: 'default', name: 'web' }
const write = (text: string) => ({ object, status: { text }, annotations: {} })
const hurried = { ...systemClock, after: (_delayMs: number, fire: () => void) => systemClock.after(0, fire) }

function rig() {
  const sink = new MemoryObjects()
  return { sink, writer: new Writer(sink.open(), createLog('none'), hurried) }
}

test('StatusWriteQueue replaces a pending status with the latest one and reports the outcome of sent writes only', async () => {
  const { sink, writer } = rig()
  const gate = Promise.withResolvers<void>()
  sink.gate = gate.promise
  const written: string[] = []
  for (const text of ['first', 'second', 'third']) writer.status(write(text), () => written.push(text))
  gate.resolve()
  await writer.flushed()
  assert.equal(sink.statusWrites.at(-1)?.status['text'], 'third')
  assert.ok(sink.statusWrites.length <= 2)
  assert.deepEqual(
    written,
    sink.statusWrites.map(({ status }) => status['text']),
  )
})

test('StatusWriteQueue retries a failed status write and then writes the Event once', async () => {
  const { sink, writer } = rig()
  sink.faults = 3
  writer.event({ object, type: 'Normal', reason: 'IPAllocated', message: 'Assigned IP' })
  writer.status(write('only'))
  await writer.flushed()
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
  const { sink, writer } = rig()
  const said = { object, type: 'Warning', reason: 'addressConflict' } as const
  const gate = Promise.withResolvers<void>()
  sink.gate = gate.promise
  writer.status(write('only'))
  for (let minute = 0; minute < 50; minute++) {
    writer.event({ ...said, message: 'by one host' })
    writer.event({ ...said, message: 'by another' })
  }
  gate.resolve()
  await writer.flushed()
  assert.deepEqual(
    sink.eventWrites.map(({ message }) => message),
    ['by one host', 'by another'],
  )
})

test('StatusWriteQueue.forget discards the pending status of an object', async () => {
  const { sink, writer } = rig()
  sink.faults = 1
  writer.status(write('gone'))
  writer.forget(object)
  await writer.flushed()
  assert.ok(sink.statusWrites.length === 0)
})

test('StatusWriteQueue.dropPending discards queued writes but accepts later ones', async () => {
  const { sink, writer } = rig()
  sink.faults = 2
  writer.status(write('old'))
  writer.event({ object, type: 'Normal', reason: 'IPAllocated', message: 'Assigned IP' })
  writer.status({ ...write('old'), object: { ...object, name: 'other' } })
  writer.drop()
  writer.status(write('new'))
  await writer.flushed()
  assert.deepEqual(
    sink.statusWrites.map(({ status }) => status['text']),
    ['new'],
  )
  assert.deepEqual(sink.eventWrites, [])
})

test('StatusWriteQueue writes statuses while Event writes hang', async () => {
  const { promise, resolve } = Promise.withResolvers<void>()
  const written: string[] = []
  const sink: ObjectSink = {
    writeEvent: () => new Promise(() => {}),
    writeStatus: (status) => {
      written.push(status.object.name)
      if (status.object.name === 'last') resolve()
      return Promise.resolve({ type: 'written' })
    },
  }
  const writer = new Writer(sink, createLog('none'), hurried)
  const names = Array.from({ length: 100 }, (_, index) => `web-${index}`)
  for (const name of [...names, 'last']) {
    writer.status({ ...write(''), object: { ...object, name } })
    writer.event({ object: { ...object, name }, type: 'Normal', reason: 'IPAllocated', message: 'Assigned IP' })
  }
  await promise
  assert.deepEqual(written, [...names, 'last'])
})

const serviceIn = (namespace: string, name: string | number) => ({ kind: 'Service', namespace, name: `s${name}` })

for (const type of ['status', 'event'] as const) {
  test(`StatusWriteQueue does not let a busy namespace delay the ${type} write of another namespace`, async () => {
    const order: string[] = []
    const add = (to: typeof object) => {
      if (type === 'status') writer.status({ ...write(''), object: to })
      else writer.event({ object: to, type: 'Normal', reason: 'Changed', message: `${order.length}` })
    }
    const send = async (to: typeof object) => {
      await Promise.resolve()
      order.push(to.namespace)
      if (order.length === 50) add(serviceIn('bank', 0))
      if (to.namespace === 'tenant' && order.length < 500) add(to)
    }
    const sink: ObjectSink = {
      writeEvent: (event) => send(event.object),
      writeStatus: (status) => send(status.object).then(() => ({ type: 'written' })),
    }
    const writer: Writer = new Writer(sink, createLog('none'), hurried)
    for (let at = 0; at < 200; at++) add(serviceIn('tenant', at))
    await writer.flushed()
    const waited = order.indexOf('bank') - 50
    assert.ok(waited >= 0 && waited <= 20, `${waited} other writes were sent first`)
  })
}

test('StatusWriteQueue limits the pending Events per object and per namespace without dropping those of other namespaces', async () => {
  const gate = Promise.withResolvers<void>()
  const sent: string[] = []
  const sink: ObjectSink = {
    writeEvent: (event) => gate.promise.then(() => void sent.push(`${event.object.namespace} ${event.message}`)),
    writeStatus: () => assert.fail(),
  }
  const writer = new Writer(sink, createLog('none'), hurried)
  const add = (to: typeof object, message = '') => writer.event({ object: to, type: 'Normal', reason: 'R', message })
  for (let at = 0; at < MAX_EVENT_BACKLOG_PER_NAMESPACE + 100; at++) add(serviceIn('tenant', at))
  for (let at = 0; at < 100; at++) add(serviceIn('bank', 0), `${at}`)
  await new Promise(setImmediate)
  gate.resolve()
  await writer.flushed()
  const ofBank = sent.filter((line) => line.startsWith('bank'))
  assert.deepEqual([ofBank.length, ofBank.at(-1)], [MAX_EVENTS_PER_OBJECT, 'bank 99'])
  assert.ok(sent.length - ofBank.length < MAX_EVENT_BACKLOG_PER_NAMESPACE + 10)
})
