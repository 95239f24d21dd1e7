// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { FakeServiceStatusApi } from '../../../test/framework/fake/service-status-api.ts'
import { OperationalError } from '../../lib/errors.ts'
import { createLog } from '../../lib/log.ts'
import { ClusterRateLimiter } from './cluster-rate-limiter.ts'
import { BGP_STATUS_KIND, type BgpStatusContent } from './service-status-kinds.ts'
import { ServiceStatusReconciler } from './service-status-reconciler.ts'

const TOR: BgpStatusContent = { peers: ['tor'] }
const BOTH: BgpStatusContent = { peers: ['spine', 'tor'] }

function createFixture(
  desired: Readonly<Record<string, BgpStatusContent>> = {},
  leftovers: readonly [string, string, BgpStatusContent | null][] = [],
) {
  const objects = new FakeServiceStatusApi<BgpStatusContent>(BGP_STATUS_KIND)
  for (const [name, service, status] of leftovers) objects.put(name, service, { answer: status })
  const clock = new SimClock()
  const lines: string[] = []
  const begun: string[] = []
  const statuses = new ServiceStatusReconciler({
    statusKind: BGP_STATUS_KIND,
    api: objects.createApi(),
    node: 'me',
    rateLimiter: new ClusterRateLimiter(clock, { node: 'me', liveSpeakers: () => new Set() }),
    clock,
    log: createLog('info', (line) => lines.push(line)),
    onBegin: (service) => begun.push(service),
    writeEvent: async () => {},
  })
  for (const [service, status] of Object.entries(desired)) statuses.set(service, status)
  objects.watch((event) => statuses.onEvent(event))
  statuses.start()
  /** Waits until all statuses are written and their watch events have arrived. */
  const flush = async () => {
    await clock.advance(60_000)
    await statuses.waitUntilIdle()
    await new Promise(setImmediate)
  }
  const listStatuses = () => [...objects.objects].map(([name, { status }]) => `${name} ${String(Object(status).peers)}`)
  return { objects, statuses, lines, begun, flush, listStatuses }
}

test('ServiceBGPStatus is created with the peers, updated when they change, and deleted when the routes are withdrawn', async () => {
  const { objects, statuses, flush, begun, listStatuses } = createFixture()
  statuses.set('default/web', TOR)
  await flush()
  assert.deepEqual([listStatuses(), begun], [['bgp-1 tor'], ['default/web']])
  statuses.set('default/web', BOTH)
  await flush()
  assert.deepEqual(listStatuses(), ['bgp-1 spine,tor'])
  statuses.set('default/web', BOTH)
  await flush()
  statuses.set('default/web', null)
  await flush()
  assert.deepEqual([listStatuses(), begun.length], [[], 1])
  assert.deepEqual(objects.calls, ['create default/web', 'write default/web', 'write default/web', 'delete bgp-1'])
})

test('ServiceBGPStatus objects of other nodes for the same Service are left untouched', async () => {
  const { objects, statuses, flush } = createFixture()
  objects.put('bgp-x', 'default/web', { node: 'you', answer: TOR })
  statuses.onEvent({ type: 'applied', object: objects.objects.get('bgp-x') ?? assert.fail() })
  statuses.set('default/web', TOR)
  await flush()
  assert.deepEqual(objects.listServiceNodes(), ['web me', 'web you'])
  statuses.set('default/web', null)
  await flush()
  assert.deepEqual(objects.listServiceNodes(), ['web you'])
})

test('ServiceBGPStatus objects left by a previous process are adopted or deleted', async () => {
  const leftovers: [string, string, BgpStatusContent | null][] = [
    ['bgp-a', 'default/right', TOR],
    ['bgp-b', 'default/gone', TOR],
    ['bgp-c', 'default/half', null],
    ['bgp-d', 'default/other', BOTH],
    ['bgp-e', 'default/twice', TOR],
    ['bgp-f', 'default/twice', TOR],
  ]
  const names = ['right', 'half', 'other', 'twice'].map((name) => [`default/${name}`, TOR])
  const { objects, begun, flush, listStatuses } = createFixture(Object.fromEntries(names), leftovers)
  await flush()
  assert.deepEqual(listStatuses(), ['bgp-a tor', 'bgp-c tor', 'bgp-d tor', 'bgp-e tor'])
  assert.deepEqual(objects.calls.toSorted(), [
    'delete bgp-b',
    'delete bgp-f',
    'write default/half',
    'write default/other',
  ])
  assert.deepEqual(begun, [])
})

test('ServiceBGPStatus is recreated after an external deletion', async () => {
  const { objects, statuses, flush, listStatuses } = createFixture()
  statuses.set('default/web', TOR)
  await flush()
  objects.remove('bgp-1')
  await flush()
  assert.deepEqual(listStatuses(), ['bgp-2 tor'])
})

test('ServiceBGPStatus is recreated if it is missing when its status is written', async () => {
  const { objects, statuses, flush, listStatuses } = createFixture({}, [['bgp-a', 'default/web', TOR]])
  objects.objects.delete('bgp-a') // The watch event for the deletion has not arrived yet.
  statuses.set('default/web', BOTH)
  await flush()
  assert.deepEqual(listStatuses(), ['bgp-1 spine,tor'])
})

test('ServiceBGPStatus causes no API call for a Service that this node never announced', async () => {
  const { objects, statuses, flush } = createFixture()
  for (let index = 0; index < 1000; index++) statuses.set(`default/s${index}`, null)
  await flush()
  assert.deepEqual(objects.calls, [])
})

test('ServiceBGPStatus writes are retried during an API server outage, with one log line per minute', async () => {
  const { objects, statuses, lines, flush, listStatuses } = createFixture()
  objects.injectedErrors = Array.from(
    { length: 8 },
    () => new OperationalError({ code: 'unavailable' }, 'the API server is away'),
  )
  statuses.set('default/a', TOR)
  statuses.set('default/b', TOR)
  await flush()
  assert.deepEqual(listStatuses(), ['bgp-1 tor', 'bgp-2 tor'])
  assert.equal(lines.length, 1)
  assert.match(lines[0] ?? '', /ServiceBGPStatus objects cannot be written, will be retried.*the API server is away/)
})

test('a ServiceBGPStatus rejected as invalid is not retried until it changes', async () => {
  const { objects, statuses, lines, flush, listStatuses } = createFixture()
  objects.injectedErrors = [new OperationalError({ code: 'invalid' }, 'a label is too long')]
  statuses.set('default/web', TOR)
  await flush()
  assert.deepEqual(objects.calls, ['create default/web'])
  assert.match(lines.join(''), /the API server refuses a ServiceBGPStatus.*a label is too long/)
  statuses.set('default/web', BOTH)
  await flush()
  assert.deepEqual(listStatuses(), ['bgp-1 spine,tor'])
})

test('ServiceBGPStatus is not created for routes that are withdrawn while the write is rate-limited', async () => {
  const { objects, statuses, flush } = createFixture()
  for (let index = 0; index < 60; index++) statuses.set(`default/s${index}`, TOR)
  for (let index = 0; index < 60; index++) statuses.set(`default/s${index}`, null)
  await flush()
  // Only the writes that the rate limiter allowed immediately were started.
  const { length } = objects.calls.filter((call) => call.startsWith('create'))
  assert.ok(length <= 8, `${length} objects were created`)
  assert.deepEqual(objects.listServiceNodes(), [])
})
