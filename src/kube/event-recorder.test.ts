// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createApiError, ScriptedKubeApi } from '../../test/framework/fake/scripted-api.ts'
import { systemClock } from '../lib/clock.ts'
import type { EventWrite } from '../lib/kube-object.ts'
import { EventRecorder } from './event-recorder.ts'

const object = { kind: 'Service', namespace: 'default', name: 'web' }
const event: EventWrite = { object, type: 'Warning', reason: 'AllocationFailed', message: 'no free address', uid: 'u' }

function createFixture() {
  const api = new ScriptedKubeApi()
  const time = { nowMs: 0 }
  const recorder = new EventRecorder({
    clock: { ...systemClock, monotonicMs: () => time.nowMs, wallMs: () => Date.UTC(2026, 0, 1) },
    component: 'metallb-controller',
    host: 'n1',
    send: (request) => api.request(request),
  })
  const getSentMethods = () => api.requests.map(({ method }) => method).join(' ')
  return { api, recorder, time, sent: getSentMethods }
}

const getField = (value: unknown, key: string): unknown => Reflect.get(Object(value), key)

test('EventRecorder creates a core/v1 Event with the fields that kubectl describe shows', async () => {
  const { api, recorder } = createFixture()

  await recorder.write(event)

  const [request] = api.requests
  assert.equal(request?.path, '/api/v1/namespaces/default/events')
  const { metadata, ...rest } = Object(request.body)
  assert.match(String(getField(metadata, 'name')), /^web\.[0-9a-f]{16}$/)
  assert.deepEqual(rest, {
    apiVersion: 'v1',
    kind: 'Event',
    involvedObject: { apiVersion: 'v1', ...object, uid: 'u' },
    type: 'Warning',
    reason: 'AllocationFailed',
    message: 'no free address',
    count: 1,
    firstTimestamp: '2026-01-01T00:00:00Z',
    lastTimestamp: '2026-01-01T00:00:00Z',
    source: { component: 'metallb-controller', host: 'n1' },
    reportingComponent: 'metallb-controller',
    reportingInstance: 'n1',
  })
})

const REFERENCES = [
  { kind: 'Service', apiVersion: 'v1' },
  { kind: 'ConfigMap', apiVersion: 'v1' },
  { kind: 'DaemonSet', apiVersion: 'apps/v1' },
  { kind: 'IPAddressPool', apiVersion: 'metallb.io/v1beta1' },
  { kind: 'BGPPeer', apiVersion: 'metallb.io/v1beta2' },
  { kind: 'AddressReservation', apiVersion: 'ipam.metallb.io/v1alpha1' },
  { kind: 'GlobalService', apiVersion: 'fleet.metallb.io/v1alpha1' },
  { kind: 'KindWithoutDescriptor', apiVersion: '' },
]
for (const { kind, apiVersion } of REFERENCES) {
  test(`EventRecorder refers to the kind ${kind} with the apiVersion '${apiVersion}'`, async () => {
    const { api, recorder } = createFixture()
    const involved = { kind, namespace: 'metallb-system', name: 'web' }

    await recorder.write({ object: involved, type: 'Warning', reason: 'staleConfig', message: 'invalid' })

    const [request] = api.requests
    assert.equal(request?.path, '/api/v1/namespaces/metallb-system/events')
    assert.deepEqual(getField(request.body, 'involvedObject'), { apiVersion, ...involved })
  })
}

test('EventRecorder increments the count of the existing Event for a repeated message', async () => {
  const { api, recorder, sent: getSentMethods } = createFixture()
  for (let times = 0; times < 3; times++) await recorder.write(event)
  assert.equal(getSentMethods(), 'POST PATCH PATCH')
  assert.deepEqual(api.requests.at(-1)?.body, { count: 3, lastTimestamp: '2026-01-01T00:00:00Z' })
})

test('EventRecorder creates a new Event for a different message, object or object UID', async () => {
  const { recorder, sent: getSentMethods } = createFixture()
  await recorder.write(event)
  await recorder.write({ ...event, message: 'still no free address' })
  await recorder.write({ ...event, object: { ...object, name: 'db' } })
  await recorder.write({ ...event, uid: 'v' })
  assert.equal(getSentMethods(), 'POST POST POST POST')
})

test('EventRecorder recreates an Event that has expired', async () => {
  const { api, recorder, sent: getSentMethods } = createFixture()
  await recorder.write(event)
  api.responses.push(createApiError('notFound'))
  await recorder.write(event)
  assert.equal(getSentMethods(), 'POST PATCH POST')
  assert.equal(getField(api.requests.at(-1)?.body, 'count'), 1)
})

test('EventRecorder allows a burst of 25 Events per object, then one every five minutes', async () => {
  const { api, recorder, time } = createFixture()
  for (let times = 0; times < 40; times++) await recorder.write({ ...event, message: `m${times}` })
  assert.equal(api.requests.length, 25)
  await recorder.write({ ...event, object: { ...object, name: 'db' } })
  assert.equal(api.requests.length, 26)
  time.nowMs = 300_000
  for (const message of ['x', 'y']) await recorder.write({ ...event, message })
  assert.equal(api.requests.length, 27)
})

test('EventRecorder drops an Event on a permanent error, and throws a transient error without using up its rate limit', async () => {
  const { api, recorder, sent: getSentMethods } = createFixture()
  api.responses.push(createApiError('forbidden'), ...Array.from({ length: 30 }, () => createApiError('unavailable')))
  await recorder.write(event)
  for (let times = 0; times < 30; times++) await assert.rejects(recorder.write(event))
  await recorder.write(event)
  assert.equal(getSentMethods().split(' ').length, 32)
})

test("EventRecorder truncates long names and messages to the API server's limits", async () => {
  const { api, recorder } = createFixture()
  const name = `${'a'.repeat(199)}-${'b'.repeat(53)}`
  await recorder.write({ ...event, object: { ...object, name }, message: 'ü'.repeat(600) })
  const body = api.requests[0]?.body
  assert.match(String(getField(getField(body, 'metadata'), 'name')), /^a{199}\.[0-9a-f]{16}$/)
  const message = String(getField(body, 'message'))
  assert.ok(Buffer.byteLength(message) <= 1024 && message.endsWith('ü…'), message)
})

test('EventRecorder evicts the oldest entry when more than 1,000 Events are cached', async () => {
  const { recorder, sent: getSentMethods } = createFixture()
  for (let index = 0; index <= 1000; index++) {
    await recorder.write({ ...event, object: { ...object, name: `s${index}` } })
  }
  await recorder.write({ ...event, object: { ...object, name: 's0' } })
  await recorder.write({ ...event, object: { ...object, name: 's1000' } })
  assert.ok(getSentMethods().endsWith('POST POST PATCH'))
})

test('EventRecorder replaces the control characters in a message', async () => {
  const { api, recorder } = createFixture()

  await recorder.write({ ...event, message: 'a\u0007b\u009bc\u202ed\ne' })

  assert.equal(getField(api.requests[0]?.body, 'message'), 'a b c d e')
})
