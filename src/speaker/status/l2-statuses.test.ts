// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { FakeServiceStatusApi } from '../../../test/framework/fake/service-status-api.ts'
import { OperationalError } from '../../lib/errors.ts'
import { createLog } from '../../lib/log.ts'
import { ClusterRateLimiter } from './cluster-rate-limiter.ts'
import { L2_STATUS_KIND, type L2StatusContent } from './service-status-kinds.ts'
import { ServiceStatusReconciler } from './service-status-reconciler.ts'

const ALL: L2StatusContent = { interfaces: null }

/** A rate limiter that never waits. */
const UNLIMITED: Pick<ClusterRateLimiter, 'waitForSlot'> = { waitForSlot: async () => {} }

const createL2Objects = () => new FakeServiceStatusApi<L2StatusContent>(L2_STATUS_KIND)

function createFixture(
  objects: FakeServiceStatusApi<L2StatusContent>,
  { pace = UNLIMITED, clock = new SimClock(), wanted = [] as readonly string[] } = {},
) {
  const lines: string[] = []
  const begun: string[] = []
  const statuses = new ServiceStatusReconciler({
    statusKind: L2_STATUS_KIND,
    api: objects.createApi(),
    node: 'me',
    rateLimiter: pace,
    clock,
    log: createLog('info', (line) => lines.push(line)),
    onBegin: (service) => begun.push(service),
    writeEvent: async () => {},
  })
  for (const service of wanted) statuses.set(service, ALL)
  objects.watch((event) => statuses.onEvent(event))
  statuses.start()
  return { statuses, lines, begun, flush: () => clock.advance(9000) }
}

test('ServiceL2Status is created and then written when the node announces, and deleted when it stops', async () => {
  const objects = createL2Objects()
  const { statuses, flush, begun } = createFixture(objects)
  statuses.set('default/web', ALL)
  await flush()
  assert.deepEqual([objects.listServiceNodes(), begun], [['web me'], ['default/web']])
  assert.deepEqual(objects.calls, ['create default/web', 'write default/web', 'list default/web'])
  statuses.set('default/web', null)
  await flush()
  assert.deepEqual(objects.listServiceNodes(), [])
  statuses.close()
})

test('ServiceL2Status of the previous owner is deleted, while those of other Services are kept', async () => {
  const objects = createL2Objects()
  objects.put('l2-y', 'default/web', { node: 'you', answer: ALL })
  objects.put('l2-z', 'default/other', { node: 'you', answer: ALL })
  const { statuses, flush } = createFixture(objects)
  statuses.set('default/web', ALL)
  await flush()
  assert.deepEqual(objects.listServiceNodes(), ['other you', 'web me'])
  statuses.close()
})

test('ServiceL2Status objects of previous owners are found with one list request after a bulk takeover', async () => {
  const objects = createL2Objects()
  const names = Array.from({ length: 20 }, (_, index) => `s${index}`)
  for (const name of names) objects.put(`l2-${name}`, `default/${name}`, { node: 'you', answer: ALL })
  const { statuses, flush } = createFixture(objects)
  for (const name of names) statuses.set(`default/${name}`, ALL)
  await flush()
  assert.deepEqual(objects.listServiceNodes(), names.map((name) => `${name} me`).toSorted())
  assert.deepEqual(
    objects.calls.filter((call) => call.startsWith('list')),
    ['list all'],
  )
  statuses.close()
})

test('ServiceL2Status objects left by a previous process are kept, completed or deleted as needed', async () => {
  const objects = createL2Objects()
  objects.put('l2-a', 'default/kept', { answer: ALL })
  objects.put('l2-b', 'default/gone', { answer: ALL })
  objects.put('l2-c', 'default/half', { answer: null })
  const { statuses, flush, begun } = createFixture(objects, { wanted: ['default/kept', 'default/half'] })
  await flush()
  assert.deepEqual([objects.listServiceNodes(), begun], [['half me', 'kept me'], []])
  assert.deepEqual(objects.calls.filter((call) => !call.startsWith('list')).toSorted(), [
    'delete l2-b',
    'write default/half',
  ])
  statuses.close()
})

test('ServiceL2Status is recreated after an external deletion', async () => {
  const objects = createL2Objects()
  const { statuses, flush } = createFixture(objects)
  statuses.set('default/web', ALL)
  await flush()
  objects.remove('l2-1')
  await flush()
  assert.deepEqual([...objects.objects.keys()], ['l2-2'])
  statuses.close()
})

test('ServiceL2Status is replaced after a move without a moment in which the Service has none', async () => {
  const objects = createL2Objects()
  objects.put('l2-old', 'default/web', { answer: ALL })
  const { statuses, flush, begun } = createFixture(objects, { wanted: ['default/web'] })
  await flush()
  objects.calls.length = 0

  statuses.recreate('default/web')
  await flush()

  assert.deepEqual(objects.calls, ['create default/web', 'write default/web', 'delete l2-old'])
  assert.deepEqual(begun, ['default/web'])
  statuses.close()
})

test('ServiceL2Status is updated when the announcing interfaces change', async () => {
  const objects = createL2Objects()
  const { statuses, flush } = createFixture(objects)
  statuses.set('default/web', ALL)
  await flush()
  statuses.set('default/web', { interfaces: ['eth0'] })
  await flush()
  assert.deepEqual(Reflect.get(Object(objects.objects.get('l2-1')?.['status']), 'interfaces'), [{ name: 'eth0' }])
  statuses.close()
})

test('ServiceL2Status writes are retried after API errors, with one log line and no duplicates', async () => {
  const objects = createL2Objects()
  objects.injectedErrors = Array.from(
    { length: 12 },
    () => new OperationalError({ code: 'unavailable' }, 'the API server is away'),
  )
  const { statuses, lines, flush } = createFixture(objects)
  for (const name of ['a', 'b', 'c']) statuses.set(`default/${name}`, ALL)
  await flush()
  assert.deepEqual(objects.listServiceNodes(), ['a me', 'b me', 'c me'])
  assert.equal(lines.length, 1)
  assert.match(lines[0] ?? '', /the API server is away/)
  statuses.close()
})

test('a ServiceL2Status rejected as invalid is not retried until it is set again', async () => {
  const objects = createL2Objects()
  objects.injectedErrors = [new OperationalError({ code: 'invalid' }, 'a label is too long')]
  const { statuses, lines, flush } = createFixture(objects)
  statuses.set('default/web', ALL)
  await flush()
  assert.deepEqual(
    objects.calls.filter((call) => call.startsWith('create')),
    ['create default/web'],
  )
  assert.match(lines.join(''), /a label is too long/)
  statuses.set('default/web', ALL)
  await flush()
  assert.deepEqual(objects.listServiceNodes(), ['web me'])
  statuses.close()
})

test('ServiceL2Status writes respect the rate limit and write only the latest state', async () => {
  const objects = createL2Objects()
  const clock = new SimClock()
  const pace = new ClusterRateLimiter(clock, {
    node: 'me',
    liveSpeakers: () => new Set(['a', 'b', 'c', 'd', 'me']),
  })
  const { statuses, flush } = createFixture(objects, { pace, clock })
  for (let index = 0; index < 15; index++) statuses.set(`default/s${index}`, ALL)
  for (let index = 0; index < 10; index++) statuses.set(`default/s${index}`, null)
  await clock.advance(250)
  assert.ok(objects.calls.length <= 6, `${objects.calls.length} calls in 250 ms, at a limit of 20 per second`)
  await flush()
  assert.equal(objects.listServiceNodes().length, 5)
  statuses.close()
})

test('ServiceL2Status writes for flapping Services do not starve another namespace', async () => {
  const objects = createL2Objects()
  const flapping = Array.from({ length: 20 }, (_, index) => `tenant/s${index}`)
  const api = objects.createApi()
  let writes = 0
  objects.createApi = () => ({
    ...api,
    write(service, name, content) {
      if (service !== 'bank/db' && ++writes < 300) statuses.set(service, { interfaces: [`eth${writes}`] })
      return api.write(service, name, content)
    },
  })
  const { statuses, flush } = createFixture(objects, { wanted: [...flapping, 'bank/db'] })
  await flush()
  const position = objects.calls.indexOf('write bank/db')
  assert.ok(position >= 0 && position < 50, `${position}`)
  statuses.close()
})

test('ServiceL2Status of the owner that stayed is deleted after a short takeover, so that the owner writes last', async () => {
  const objects = createL2Objects()
  objects.put('l2-y', 'default/web', { node: 'you', answer: ALL })
  const { statuses, flush, begun } = createFixture(objects)
  objects.watch((event) => {
    statuses.onEvent(event)
    statuses.set('default/web', null)
  })
  statuses.set('default/web', ALL)
  await flush()
  assert.deepEqual(begun, ['default/web'], 'the Event of the takeover is not delayed')
  assert.deepEqual(objects.calls.slice(-3), ['delete l2-1', 'list default/web', 'delete l2-y'])
  statuses.close()
})

const SUCCESSOR_CASES = [
  { name: 'is kept if it is newer than that of the node that steps down', writesLast: false, expected: ['web you'] },
  { name: 'is deleted if the node that steps down has recreated its own since', writesLast: true, expected: [] },
]
for (const { name, writesLast, expected } of SUCCESSOR_CASES) {
  test(`ServiceL2Status of the new owner ${name}`, async () => {
    const objects = createL2Objects()
    const { statuses, flush } = createFixture(objects, { wanted: ['default/web'] })
    await flush()
    objects.put('l2-y', 'default/web', { node: 'you', answer: ALL })
    if (writesLast) objects.remove('l2-1')
    await flush()
    statuses.set('default/web', null)
    await flush()
    assert.deepEqual(objects.listServiceNodes(), expected)
    statuses.close()
  })
}

test('ServiceL2Status is recreated if the watch reports its deletion before the response to its write arrives', async (t) => {
  const objects = createL2Objects()
  const api = objects.createApi()
  const write: typeof api.write = async (service, name, content) => {
    const exists = await api.write(service, name, content)
    objects.remove('l2-1')
    await setImmediate()
    return exists
  }
  t.mock.method(objects, 'createApi', () => ({ ...api, write }))
  const { statuses, flush } = createFixture(objects, { wanted: ['default/web'] })
  await flush()
  assert.deepEqual(objects.listServiceNodes(), ['web me'])
  statuses.close()
})

const MOVE_CASES = [
  { name: 'no other lookup is pending', earlier: [] },
  { name: 'another Service was taken over just before', earlier: ['default/a'] },
  { name: 'many Services were taken over just before', earlier: ['a', 'b', 'c', 'd', 'e'].map((name) => `x/${name}`) },
]
for (const { name, earlier } of MOVE_CASES) {
  test(`ServiceL2Status of the previous owner stays while both reply in a drain, if ${name}`, async () => {
    const [objects, clock] = [createL2Objects(), new SimClock()]
    objects.put('l2-y', 'default/web', { node: 'you', answer: ALL })
    const { statuses } = createFixture(objects, { clock, wanted: earlier })
    await clock.advance(1500)
    statuses.set('default/web', ALL)
    await clock.advance(3200)
    // Its node would write it again, with an Event that looks like a move back.
    assert.ok(objects.objects.has('l2-y'))
    await clock.advance(2400)
    assert.ok(!objects.objects.has('l2-y'), 'a dead node cannot delete its own object')
    statuses.close()
  })
}
