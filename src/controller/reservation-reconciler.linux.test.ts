// SPDX-License-Identifier: Apache-2.0
/**
 * Tests that reservations and retained addresses survive controller restarts, both with an API server and with a
 * manifest directory.
 */
import assert from 'node:assert/strict'
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { createScratchDirectory } from '../../test/framework/apiserver/scratch-directory.ts'
import { buildPoolObject } from '../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import {
  isAddressRetentionRecord,
  type KubeObject,
  type ObjectSource,
  type StatusAndEventSink,
} from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { asRecord } from '../lib/unstructured.ts'
import { createDirectoryStore } from '../manifests/store/directory-store.ts'
import { Controller } from './controller.ts'
import { validateReservation } from './webhooks/validate-reservation.ts'

const [namespace, log] = ['metallb-system', createLog('none')]
const clock = new SimClock()
const RETAINING_POOL = buildPoolObject('p', ['192.0.2.1-192.0.2.9'], { retainFor: '1h' })
const buildMetadata = (name: string, objectNamespace: string) => ({
  name,
  namespace: objectNamespace,
  labels: {},
  annotations: {},
})
const buildService = (name: string): KubeObject => {
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: buildMetadata(name, 'shop'),
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }] },
  }
}
const reservation = (name: string, spec: object, objectNamespace = namespace): KubeObject => {
  return {
    apiVersion: 'ipam.metallb.io/v1alpha1',
    kind: 'AddressReservation',
    metadata: buildMetadata(name, objectNamespace),
    spec,
  }
}

/** Runs a controller, waits until it is idle after each step, and returns the addresses of each Service. */
async function run(
  client: ObjectSource & StatusAndEventSink,
  ...steps: readonly ((controller: Controller) => unknown)[]
) {
  const controller = new Controller({
    source: client,
    sink: client,
    log,
    clock,
    namespace,
    classes: [],
    fillDefaults: true,
  })
  await controller.start()
  for (const step of steps) {
    await step(controller)
    await controller.idle()
  }
  await controller.stop()
  return Object.fromEntries(
    Array.from(controller.view.services.values(), (one) => [one.service.name, one.current.ips.join()]),
  )
}

const getStatus = (api: MemoryApiServer, key: string) => asRecord(api.objects.get(key)?.['status'])
const RETENTION_RECORD = 'AddressReservation/metallb-system/service.shop.web'

test('ReservationReconciler retains the address of a Service deleted while no controller runs, and counts it in the pool status', async () => {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(RETAINING_POOL, buildService('web'))
  await run(api.createClient())
  api.delete('Service', 'shop', 'web')
  api.apply(buildService('other'))
  assert.deepEqual(await run(api.createClient()), { other: '192.0.2.2' })
  assert.deepEqual(
    [getStatus(api, RETENTION_RECORD)['state'], getStatus(api, 'IPAddressPool/metallb-system/p')['retained']],
    ['Retained', '1'],
  )
  api.apply(buildService('web'))
  assert.deepEqual(await run(api.createClient()), { other: '192.0.2.2', web: '192.0.2.1' })
  const written = api.statusWrites.length
  await run(api.createClient())
  assert.equal(api.statusWrites.length, written, 'a restart must not write anything')
})

test('ReservationReconciler releases a retained address when its retention record is deleted', async () => {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(RETAINING_POOL, buildService('web'))
  const assignments = await run(
    api.createClient(),
    () => api.delete('Service', 'shop', 'web'),
    () => api.delete('AddressReservation', namespace, 'service.shop.web'),
    () => api.apply(buildService('other')),
  )
  assert.deepEqual([assignments, api.objects.has(RETENTION_RECORD)], [{ other: '192.0.2.1' }, false])
})

test('ReservationReconciler stores the records of retained addresses once their CRD is installed', async () => {
  const api = new MemoryApiServer({ versioned: true })
  const client = api.createClient()
  let hasCrd = false
  const writeStatus: StatusAndEventSink['writeStatus'] = async (write) =>
    hasCrd || !isAddressRetentionRecord(write.object) ? client.writeStatus(write) : { type: 'gone' }
  api.apply(RETAINING_POOL, buildService('a'), buildService('web'))
  await run(
    { ...client, writeStatus },
    () => api.delete('Service', 'shop', 'web'),
    () => clock.advance(25_000),
    () => {
      hasCrd = true
      return clock.advance(10_000)
    },
  )
  assert.deepEqual(
    [getStatus(api, RETENTION_RECORD.replace('web', 'a'))['state'], getStatus(api, RETENTION_RECORD)['state']],
    ['InUse', 'Retained'],
  )
})

test('ReservationReconciler restores addresses when a pool is recreated under another name, then deletes the retention records', async () => {
  const api = new MemoryApiServer({ versioned: true })
  const countRecords = () =>
    api.objects
      .values()
      .filter(({ kind, metadata: { name } }) => isAddressRetentionRecord({ kind, name }))
      .toArray().length
  api.apply(buildPoolObject('old', ['192.0.2.1-192.0.2.9']))
  const before = await run(
    api.createClient(),
    ...['e', 'd', 'c', 'b', 'a'].map((name) => () => api.apply(buildService(name))),
  )
  assert.equal(countRecords(), 0)
  await run(api.createClient(), () => api.delete('IPAddressPool', namespace, 'old'))
  assert.equal(countRecords(), 5)
  assert.deepEqual(
    await run(api.createClient(), () => api.apply(buildPoolObject('new', ['192.0.2.1-192.0.2.9']))),
    before,
  )
  assert.equal(countRecords(), 0)
})

test("ReservationReconciler records in a reservation's status which Service uses it, and emits a Warning when its pool is deleted", async () => {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(
    RETAINING_POOL,
    reservation('door', { pool: 'p', service: 'shop/web' }),
    buildService('a'),
    buildService('web'),
  )
  assert.deepEqual(await run(api.createClient()), { a: '192.0.2.2', web: '192.0.2.1' })
  const { since, ...status } = getStatus(api, 'AddressReservation/metallb-system/door')
  const history = { movedFrom: '', movedTo: '', observedMoveId: '', reason: '', boundServices: ['shop/web'] }
  assert.deepEqual(status, { addresses: ['192.0.2.1'], service: 'shop/web', state: 'InUse', message: '', ...history })
  assert.ok(Date.parse(String(since)) <= clock.wallMs())
  await run(api.createClient(), () => api.delete('IPAddressPool', namespace, 'p'))
  const events = api.eventWrites.filter(({ reason }) => reason === 'reservationRejected').map(({ message }) => message)
  // The Event is repeated if a pass runs between the status write and its watch event.
  assert.deepEqual([...new Set(events)], ['There is no pool "p". Create the pool, or change spec.pool.'])
})

test('ReservationReconciler persists retention records and reserved addresses across restarts in a manifest directory', async () => {
  const dir = createScratchDirectory('promises')
  const put = (object: KubeObject) => writeFileSync(join(dir, `${object.metadata.name}.json`), JSON.stringify(object))
  const open = () => createDirectoryStore(dir, { namespace, log, role: 'controller' })
  for (const object of [RETAINING_POOL, buildService('first'), buildService('web')]) put(object)
  await run(open())
  put(reservation('door', { pool: 'p' }))
  await run(open())
  for (const name of ['first', 'web']) rmSync(join(dir, `${name}.json`))
  rmSync(join(dir, '.status/addressreservations/metallb-system.service.shop.first.json'))
  put(buildService('a'))
  put(buildService('b'))
  assert.deepEqual(await run(open()), { a: '192.0.2.1', b: '192.0.2.4' })
  put(buildService('web'))
  assert.equal((await run(open()))['web'], '192.0.2.2')
  put(buildPoolObject('p', ['192.0.2.1-192.0.2.9']))
  await run(open())
  assert.deepEqual(readdirSync(join(dir, '.status/addressreservations')), ['metallb-system.door.json'])
})

test('a speaker on a manifest directory reads the retained and reserved addresses that the controller wrote', async () => {
  const dir = createScratchDirectory('promises')
  for (const object of [RETAINING_POOL, buildService('web'), reservation('door', { pool: 'p' })]) {
    writeFileSync(join(dir, `${object.metadata.name}.json`), JSON.stringify(object))
  }

  const source = createDirectoryStore(dir, { namespace, log, role: 'speaker' })
  const seen = new Map<string, unknown>()
  await source.start({
    onEvents: (events) => {
      for (const { type, object } of events) {
        seen.set(object.metadata.name, type === 'deleted' ? type : asRecord(object['status'])['addresses'])
      }
    },
    onProblems: () => {},
  })

  await run(createDirectoryStore(dir, { namespace, log, role: 'controller' }))
  await source.refresh()
  const before = [seen.get('door'), seen.get('service.shop.web')]

  rmSync(join(dir, '.status/addressreservations/metallb-system.service.shop.web.json'))
  await source.refresh()
  await source.stop()

  assert.deepEqual([...before, seen.get('service.shop.web')], [['192.0.2.1'], ['192.0.2.2'], 'deleted'])
})

const ADMISSION_CASES: readonly Readonly<{ object: KubeObject; expected: RegExp }>[] = [
  { object: reservation('a', { pool: 'p' }), expected: /^$/ },
  {
    object: reservation('a', { addresses: ['192.0.2.1/32'] }),
    expected:
      /^refused: .*"192.0.2.1\/32" is not an IP address\. Write an address such as 192\.0\.2\.10\.(?: \(\w+\))?$/,
  },
  {
    object: reservation('a', { addresses: ['192.0.2.1', '192.0.2.2'] }),
    expected: /^refused: .*of the same IP family/,
  },
  { object: reservation('a', {}), expected: /^refused: .*Set spec.addresses or spec.pool/ },
  { object: reservation('a', { pool: 'p', service: 'web' }), expected: /^refused: .*Write NAMESPACE\/NAME/ },
  {
    object: reservation('a', { pool: 'p', service: 'a/b', takeFrom: 'a/c' }),
    expected: /^refused: .*spec.takeFrom requires spec.addresses and spec.service/,
  },
  { object: reservation('service.a', { pool: 'p' }), expected: /^refused: .*are reserved for the controller/ },
  {
    object: reservation('a', { pool: 'p' }, 'shop'),
    expected: /^refused: .*only takes effect in namespace metallb-system/,
  },
  { object: reservation('a', { pool: 'q' }), expected: /^AddressReservation.*There is no pool "q"/ },
  {
    object: reservation('a', { addresses: ['203.0.113.1'] }),
    expected: /^AddressReservation.*No pool can assign 203.0.113.1/,
  },
  {
    object: reservation('a', { addresses: ['192.0.2.9'] }),
    expected: /^AddressReservation.*AddressReservation door both name 192.0.2.9/,
  },
]

test('validateReservation denies an invalid AddressReservation and warns about one that conflicts with other objects', async () => {
  const api = new MemoryApiServer({ versioned: true })
  api.apply(RETAINING_POOL, reservation('door', { addresses: ['192.0.2.9'] }))
  await run(api.createClient(), ({ view }) => {
    for (const { object, expected } of ADMISSION_CASES) {
      const { denial, warnings } = validateReservation(object, view)
      assert.match(denial ? `refused: ${denial.message}` : warnings.join(), expected)
    }
  })
})
