// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { StatusObjects } from '../../../../test/sim/status-objects.ts'
import { type Clock, systemClock } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import { createLog } from '../../../lib/log.ts'
import { Pace } from './pace.ts'
import { ServiceStatuses } from './service-statuses.ts'
import { L2_STATUS, type L2Answer } from './status-forms.ts'

const ALL: L2Answer = { interfaces: null }
const FAST: Clock = { ...systemClock, after: (delayMs, fire) => systemClock.after(delayMs / 100, fire) }

/** A rate limiter that never waits. */
const FREE: Pick<Pace, 'turn'> = { turn: async () => {} }

const l2Objects = () => new StatusObjects<L2Answer>(L2_STATUS)

function rig(objects: StatusObjects<L2Answer>, { pace = FREE, wanted = [] as readonly string[] } = {}) {
  const lines: string[] = []
  const begun: string[] = []
  const statuses = new ServiceStatuses({
    form: L2_STATUS,
    api: objects.api(),
    node: 'me',
    pace,
    clock: FAST,
    log: createLog('info', (line) => lines.push(line)),
    onBegin: (service) => begun.push(service),
  })
  for (const service of wanted) statuses.set(service, ALL)
  objects.follow((event) => statuses.take(event))
  statuses.begin()
  const settle = async () => {
    await new Promise((resolve) => setTimeout(resolve, 60))
    await statuses.settled()
  }
  return { statuses, lines, begun, settle }
}

test('ServiceL2Status is created and then written when the node announces, and deleted when it stops', async () => {
  const objects = l2Objects()
  const { statuses, settle, begun } = rig(objects)
  statuses.set('default/web', ALL)
  await settle()
  assert.deepEqual([objects.nodes(), begun], [['web me'], ['default/web']])
  assert.deepEqual(objects.calls, ['create default/web', 'write default/web', 'list default/web'])
  statuses.set('default/web', null)
  await settle()
  assert.deepEqual(objects.nodes(), [])
  statuses.close()
})

test('ServiceL2Status of the previous owner is deleted, while those of other Services are kept', async () => {
  const objects = l2Objects()
  objects.put('l2-y', 'default/web', { node: 'you', answer: ALL })
  objects.put('l2-z', 'default/other', { node: 'you', answer: ALL })
  const { statuses, settle } = rig(objects)
  statuses.set('default/web', ALL)
  await settle()
  assert.deepEqual(objects.nodes(), ['other you', 'web me'])
  statuses.close()
})

test('ServiceL2Status objects of previous owners are found with one list request after a bulk takeover', async () => {
  const objects = l2Objects()
  const names = Array.from({ length: 20 }, (_, index) => `s${index}`)
  for (const name of names) objects.put(`l2-${name}`, `default/${name}`, { node: 'you', answer: ALL })
  const { statuses, settle } = rig(objects)
  for (const name of names) statuses.set(`default/${name}`, ALL)
  await settle()
  assert.deepEqual(objects.nodes(), names.map((name) => `${name} me`).toSorted())
  assert.deepEqual(
    objects.calls.filter((call) => call.startsWith('list')),
    ['list all'],
  )
  statuses.close()
})

test('ServiceL2Status objects left by a previous process are kept, completed or deleted as needed', async () => {
  const objects = l2Objects()
  objects.put('l2-a', 'default/kept', { answer: ALL })
  objects.put('l2-b', 'default/gone', { answer: ALL })
  objects.put('l2-c', 'default/half', { answer: null })
  const { statuses, settle, begun } = rig(objects, { wanted: ['default/kept', 'default/half'] })
  await settle()
  assert.deepEqual([objects.nodes(), begun], [['half me', 'kept me'], []])
  assert.deepEqual(objects.calls.filter((call) => !call.startsWith('list')).toSorted(), [
    'delete l2-b',
    'write default/half',
  ])
  statuses.close()
})

test('ServiceL2Status is recreated after an external deletion', async () => {
  const objects = l2Objects()
  const { statuses, settle } = rig(objects)
  statuses.set('default/web', ALL)
  await settle()
  objects.remove('l2-1')
  await settle()
  assert.deepEqual([...objects.objects.keys()], ['l2-2'])
  statuses.close()
})

test('ServiceL2Status is updated when the announcing interfaces change', async () => {
  const objects = l2Objects()
  const { statuses, settle } = rig(objects)
  statuses.set('default/web', ALL)
  await settle()
  statuses.set('default/web', { interfaces: ['eth0'] })
  await settle()
  assert.deepEqual(Reflect.get(Object(objects.objects.get('l2-1')?.['status']), 'interfaces'), [{ name: 'eth0' }])
  statuses.close()
})

test('ServiceL2Status writes are retried after API errors, with one log line and no duplicates', async () => {
  const objects = l2Objects()
  objects.faults = Array.from({ length: 12 }, () => new Fault({ code: 'unavailable' }, 'the API server is away'))
  const { statuses, lines, settle } = rig(objects)
  for (const name of ['a', 'b', 'c']) statuses.set(`default/${name}`, ALL)
  await settle()
  assert.deepEqual(objects.nodes(), ['a me', 'b me', 'c me'])
  assert.equal(lines.length, 1)
  assert.match(lines[0] ?? '', /the API server is away/)
  statuses.close()
})

test('a ServiceL2Status rejected as invalid is not retried until it is set again', async () => {
  const objects = l2Objects()
  objects.faults = [new Fault({ code: 'invalid' }, 'a label is too long')]
  const { statuses, lines, settle } = rig(objects)
  statuses.set('default/web', ALL)
  await settle()
  assert.deepEqual(
    objects.calls.filter((call) => call.startsWith('create')),
    ['create default/web'],
  )
  assert.match(lines.join(''), /a label is too long/)
  statuses.set('default/web', ALL)
  await settle()
  assert.deepEqual(objects.nodes(), ['web me'])
  statuses.close()
})

test('ServiceL2Status writes respect the rate limit and write only the latest state', async () => {
  const objects = l2Objects()
  const pace = new Pace(systemClock, { node: 'me', ring: () => new Set(['a', 'b', 'c', 'd', 'me']) })
  const { statuses, settle } = rig(objects, { pace })
  const startedMs = performance.now()
  for (let index = 0; index < 15; index++) statuses.set(`default/s${index}`, ALL)
  for (let index = 0; index < 10; index++) statuses.set(`default/s${index}`, null)
  await settle()
  const tookMs = performance.now() - startedMs
  assert.equal(objects.nodes().length, 5)
  const calls = objects.calls.length
  assert.ok(calls <= (tookMs / 1000) * 20 + 1, `${calls} calls in ${tookMs} ms`)
  statuses.close()
})

test('ServiceL2Status writes for flapping Services do not starve another namespace', async () => {
  const objects = l2Objects()
  const flapping = Array.from({ length: 20 }, (_, index) => `tenant/s${index}`)
  const api = objects.api()
  let writes = 0
  objects.api = () => ({
    ...api,
    write(service, name, answer) {
      if (service !== 'bank/db' && ++writes < 300) statuses.set(service, { interfaces: [`eth${writes}`] })
      return api.write(service, name, answer)
    },
  })
  const { statuses, settle } = rig(objects, { wanted: [...flapping, 'bank/db'] })
  await settle()
  const position = objects.calls.indexOf('write bank/db')
  assert.ok(position >= 0 && position < 50, `${position}`)
  statuses.close()
})
