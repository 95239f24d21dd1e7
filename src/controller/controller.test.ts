// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildHostnameSelector,
  buildNodeObject,
  buildPeerObject,
  withReplacesAnnotation,
} from '../../test/framework/builders/model/kube-objects.ts'
import { flushEventLoop } from '../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../test/framework/fake/memory-api-server.ts'
import { waitTimerTicks } from '../../test/framework/fake/timer-ticks.ts'
import { createSeededRandomInt } from '../../test/framework/seeded-random.ts'
import { buildImpactWarnings } from '../admission/impact-warnings.ts'
import { buildImpactAnalysisInput } from '../cluster-state/service-cache.ts'
import { AllocationTable } from '../ipam/allocation-table.ts'
import { ALLOCATED_FROM_POOL_ANNOTATION } from '../ipam/converge-service.ts'
import { ADDRESS_ASSIGNED_CONDITION, parseServiceStatus } from '../ipam/service-status.ts'
import { systemClock } from '../lib/clock.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { createLog } from '../lib/log.ts'
import { runToCompletion } from '../lib/steps.ts'
import { Controller } from './controller.ts'

const buildMetadata = (name: string, namespace: string, annotations: Record<string, string> = {}) => ({
  name,
  namespace,
  labels: {},
  annotations,
})
const buildPool = (name: string, ...addresses: string[]): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: buildMetadata(name, 'metallb-system'),
  spec: { addresses },
})
const buildService = (name: string, annotations: Record<string, string> = {}, spec: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: buildMetadata(name, 'default', annotations),
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
})

const withCreationTime = (object: KubeObject, creationTimestamp: string): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, creationTimestamp },
})

async function createFixture(...objects: readonly KubeObject[]) {
  const api = new MemoryApiServer()
  api.apply(...objects)
  const controller = await startController(api)
  const getIps = (name: string) => {
    const object = api.objects.get(`Service/default/${name}`)
    return object ? parseServiceStatus(object).ips : undefined
  }
  return { api, controller, getIps }
}

async function startController(api: MemoryApiServer, log: string[] = []): Promise<Controller> {
  const client = api.createClient()
  const controller = new Controller({
    source: client,
    sink: client,
    log: createLog('info', (line) => log.push(line)),
    clock: { ...systemClock, after: (_delayMs, fire) => systemClock.after(0, fire) },
    namespace: 'metallb-system',
    classes: [],
    fillDefaults: true,
  })
  await controller.start()
  return controller
}

test('Controller assigns the first pool address to a Service and writes the annotation, condition and event', async () => {
  const { api, getIps, controller } = await createFixture(buildPool('a', '192.0.2.10-192.0.2.11'), buildService('web'))
  assert.deepEqual(getIps('web'), ['192.0.2.10'])
  const object = api.objects.get('Service/default/web')
  assert.equal(object?.metadata.annotations[ALLOCATED_FROM_POOL_ANNOTATION], 'a')
  assert.equal(object && parseServiceStatus(object).condition?.status, 'True')
  assert.deepEqual(
    api.eventWrites.map(({ reason }) => reason),
    ['IPAllocated'],
  )
  await controller.stop()
})

test('Controller allocates once for a new Service and ignores the watch event of its status write', async ({
  mock,
}) => {
  const { api, getIps, controller } = await createFixture(buildPool('a', '192.0.2.0/24'), buildService('web'))
  const { mock: claims } = mock.method(AllocationTable.prototype, 'claim')
  api.apply(buildService('late'))
  await controller.idle()
  assert.deepEqual([getIps('late'), claims.callCount()], [['192.0.2.1'], 1])
  await controller.stop()
})

const getAssignedCondition = (api: MemoryApiServer, name: string) => {
  const object = api.objects.get(`Service/default/${name}`)
  return object && parseServiceStatus(object).condition
}

test('Controller without a valid config reports the error once to pending Services and leaves assigned ones unchanged', async () => {
  const held = { ...buildService('held'), status: { loadBalancer: { ingress: [{ ip: '192.0.2.77' }] } } }
  const others = [
    buildService('inner', {}, { type: 'ClusterIP' }),
    buildService('other', {}, { loadBalancerClass: 'x.example/y' }),
  ]

  const { api, controller } = await createFixture(buildPool('a', 'nonsense'), buildService('web'), held, ...others)
  const { status, reason, message } = getAssignedCondition(api, 'web') ?? {}
  assert.deepEqual([status, reason], ['False', 'notConfigured'])
  assert.match(message ?? '', /IPAddressPool a spec\.addresses\[0\]: /)

  api.apply(buildService('late'))
  await controller.idle()
  assert.equal(getAssignedCondition(api, 'late')?.reason, 'notConfigured')
  const reported = ({ object, ...event }: (typeof api.eventWrites)[number]) =>
    `${object.name} ${event.reason} ${event.message}`
  assert.deepEqual(
    api.eventWrites.map(reported),
    ['web', 'late'].map((name) => `${name} AllocationFailed Failed to allocate IP for default/${name}: ${message}`),
  )
  assert.deepEqual(api.objects.get('Service/default/held'), held)

  api.apply(buildPool('a', '192.0.2.0/24'))
  await controller.idle()
  for (const name of ['web', 'late', 'held']) assert.notEqual(getAssignedCondition(api, name)?.status, 'False', name)
  assert.deepEqual(
    ['inner', 'other'].map((name) => getAssignedCondition(api, name)),
    [null, null],
  )
  await controller.stop()
})

test('Controller reports a full pool once and assigns a released address to the pending Service', async () => {
  const { api, getIps, controller } = await createFixture(
    buildPool('a', '192.0.2.10/32'),
    buildService('first'),
    buildService('second'),
  )
  assert.deepEqual(getIps('second'), [])
  const failed = api.objects.get('Service/default/second')
  assert.equal(failed && parseServiceStatus(failed).condition?.status, 'False')
  api.apply(buildService('second'), buildService('third'))
  await controller.idle()
  const warnings = api.eventWrites.filter(
    ({ object, reason }) => object.name === 'second' && reason === 'AllocationFailed',
  )
  assert.equal(warnings.length, 1)
  api.delete('Service', 'default', 'first')
  await controller.idle()
  assert.deepEqual(getIps('second'), ['192.0.2.10'])
  assert.deepEqual(getIps('third'), [])
  await controller.stop()
})

test('Controller gives a released address to the oldest pending Service regardless of event order', async () => {
  const { api, getIps, controller } = await createFixture(buildPool('a', '192.0.2.10/32'), buildService('first'))
  api.apply(withCreationTime(buildService('a-young'), '2026-01-02T00:00:00Z'))
  await controller.idle()
  api.apply(withCreationTime(buildService('z-old'), '2026-01-01T00:00:00Z'))
  await controller.idle()
  api.apply(withCreationTime(buildService('a-young', {}, { ports: [{ port: 81 }] }), '2026-01-02T00:00:00Z'))
  api.delete('Service', 'default', 'first')
  await controller.idle()
  assert.deepEqual([getIps('z-old'), getIps('a-young')], [['192.0.2.10'], []])
  await controller.stop()
})

test('Controller does not let recreated Services overtake an older pending Service', async () => {
  const sharing = { 'metallb.io/allow-shared-ip': 'k' }
  const waiting = ['b', 'c', 'd'].map((name) => withCreationTime(buildService(name, sharing), '2026-01-01T00:00:00Z'))
  const { api, getIps, controller } = await createFixture(
    buildPool('a', '192.0.2.10/32'),
    buildService('a'),
    ...waiting,
  )
  assert.deepEqual(getIps('a'), ['192.0.2.10'])
  api.delete('Service', 'default', 'a')
  api.apply(...['b', 'c'].map((name) => withCreationTime(buildService(name), '2026-01-02T00:00:00Z')))
  await controller.idle()
  assert.deepEqual([getIps('b'), getIps('c'), getIps('d')], [[], [], ['192.0.2.10']])
  await controller.stop()
})

test('Controller gives a newly shareable address to a pending Service before a new Service', async () => {
  const wants = { 'metallb.io/loadBalancerIPs': '192.0.2.10' }
  const shares = { 'metallb.io/allow-shared-ip': 'k' }
  const waiting = buildService('c', { ...wants, ...shares })
  const { api, getIps, controller } = await createFixture(
    buildPool('a', '192.0.2.10/32'),
    buildService('a', wants),
    waiting,
  )
  assert.deepEqual([getIps('a'), getIps('c')], [['192.0.2.10'], []])
  api.apply(buildService('e', { ...wants, ...shares }), buildService('a', shares, { ports: [{ port: 81 }] }))
  await controller.idle()
  assert.deepEqual([getIps('a'), getIps('c'), getIps('e')], [['192.0.2.10'], ['192.0.2.10'], []])
  await controller.stop()
})

test('Controller gives an address released by an updated Service to a pending Service before a new Service', async () => {
  const { api, getIps, controller } = await createFixture(
    buildPool('a', '192.0.2.10/32'),
    buildService('first'),
    buildService('second'),
  )
  assert.deepEqual(getIps('second'), [])
  api.apply(buildService('third'), buildService('first', { 'metallb.io/loadBalancerIPs': '192.0.2.99' }))
  await controller.idle()
  assert.deepEqual([getIps('first'), getIps('second'), getIps('third')], [[], ['192.0.2.10'], []])
  await controller.stop()
})

test('Controller reconciles a Service that gains a sharing key before the Service that wants to share its address', async () => {
  const { api, getIps, controller } = await createFixture(buildPool('a', '192.0.2.10-192.0.2.20'), buildService('web'))
  const sharing = { 'metallb.io/allow-shared-ip': 'web' }
  api.apply(buildService('metrics', sharing, { ports: [{ port: 9113 }] }), buildService('web', sharing))
  await controller.idle()
  assert.deepEqual([getIps('web'), getIps('metrics')], [['192.0.2.10'], ['192.0.2.10']])
  await controller.stop()
})

test('Controller records AdditionalAssignFailed only once for a PreferDualStack Service', async () => {
  const dual = { ipFamilyPolicy: 'PreferDualStack', ipFamilies: ['IPv4', 'IPv6'], clusterIPs: ['10.0.0.1', 'fd00::1'] }
  const { api, controller } = await createFixture(
    buildPool('a', '192.0.2.10-192.0.2.20'),
    buildService('web', {}, dual),
  )
  for (const port of [81, 82, 83]) {
    api.apply(buildService('web', {}, { ...dual, ports: [{ port }] }))
    await controller.idle()
  }
  const reported = api.eventWrites.filter(({ reason }) => reason === 'AdditionalAssignFailed')
  assert.equal(reported.length, 1)
  await controller.stop()
})

test('Controller keeps the address of a Service that is updated while its status write is in flight', async () => {
  const { api, getIps, controller } = await createFixture(buildPool('a', '192.0.2.10-192.0.2.20'), buildService('low'))
  const gate = Promise.withResolvers<void>()
  api.writeBarrier = gate.promise
  api.apply(buildService('web'))
  await waitTimerTicks(20)
  api.delete('Service', 'default', 'low')
  api.apply(buildService('web', {}, { ports: [{ port: 81 }] }))
  await waitTimerTicks(20)
  gate.resolve()
  await controller.idle()
  assert.deepEqual(getIps('web'), ['192.0.2.11'])
  assert.equal(api.statusWrites.filter(({ object }) => object.name === 'web').length, 1)
  await controller.stop()
})

test('Controller keeps allocating from the last valid configuration while the current one is invalid', async () => {
  const { api, getIps, controller } = await createFixture(buildPool('a', '192.0.2.10-192.0.2.20'), buildService('web'))
  api.apply(buildPool('b', '192.0.2.15-192.0.2.25'))
  api.apply(buildService('later'), buildService('asks', { 'metallb.io/address-pool': 'b' }))
  await controller.idle()
  assert.deepEqual(getIps('web'), ['192.0.2.10'])
  assert.deepEqual(getIps('later'), ['192.0.2.11'])
  assert.match(
    getAssignedCondition(api, 'asks')?.message ?? '',
    /^The latest spec of pool "b" is not applied, .*: IPAddressPool b spec/,
  )
  const state = api.statusWrites.findLast(({ object }) => object.kind === 'ConfigurationState')
  assert.equal(state?.status['result'], 'Invalid')
  assert.match(String(state?.status['errorSummary']), /192\.0\.2\.15/)
  await controller.stop()
})

for (const selected of ['n2', 'nobody']) {
  test(`Controller reports an error in a BGPPeer that selects node "${selected}", but its own ConfigurationState stays Valid`, async () => {
    const odd = buildPeerObject('odd', { bfdProfile: 'none', nodeSelectors: [buildHostnameSelector(selected)] })
    const { api, controller } = await createFixture(
      buildNodeObject('n1'),
      buildNodeObject('n2'),
      buildPool('a', '192.0.2.0/24'),
      odd,
    )
    const state = api.statusWrites.findLast(({ object }) => object.kind === 'ConfigurationState')
    assert.deepEqual([state?.status['result'], state?.status['errorSummary']], ['Valid', ''])
    assert.ok(controller.view.configuration.problems.some(({ code }) => code === 'unknownBfdProfile'))
    await controller.stop()
  })
}

const buildServiceWithPool = (name: string, poolName: string, more = {}) =>
  buildService(name, { 'metallb.io/address-pool': poolName, ...more })

test('Controller keeps addresses while a pool is split and both pools overlap, whichever pool a Service requests', async () => {
  const { api, getIps, controller } = await createFixture(
    buildPool('lan', '192.0.2.10-192.0.2.14'),
    buildServiceWithPool('gw', 'lan'),
  )
  const getPool = (name: string) =>
    api.objects.get(`Service/default/${name}`)?.metadata.annotations[ALLOCATED_FROM_POOL_ANNOTATION]

  api.apply(withReplacesAnnotation(buildPool('gateway', '192.0.2.10-192.0.2.11'), 'lan'))
  await controller.idle()
  assert.deepEqual([getIps('gw'), getPool('gw')], [['192.0.2.10'], 'gateway'])
  assert.deepEqual(
    controller.getPoolCounters().map(({ name, availableIPv4 }) => `${name} ${availableIPv4}`),
    ['gateway 1', 'lan 3'],
  )
  assert.match(
    getPoolDeletionWarning('lan', controller),
    /: default\/gw\.$/,
    'deleting the old pool now produces a warning',
  )

  // Each pool name also gives access to the addresses of the other.
  api.apply(buildServiceWithPool('asks', 'lan', { 'metallb.io/loadBalancerIPs': '192.0.2.11' }))
  await controller.idle()
  api.apply(buildServiceWithPool('more', 'gateway'))
  await controller.idle()
  assert.deepEqual([getIps('asks'), getIps('more')], [['192.0.2.11'], ['192.0.2.12']])

  // A new controller keeps the addresses.
  await controller.stop()
  const next = await startController(api)
  assert.deepEqual(['gw', 'asks', 'more'].map(getIps), [['192.0.2.10'], ['192.0.2.11'], ['192.0.2.12']])

  api.apply(buildPool('lan', '192.0.2.12-192.0.2.14'))
  await next.idle()
  assert.deepEqual(getIps('asks'), [], 'without an overlap, the annotation refers to exactly one pool again')
  await next.stop()
})

test('Controller neither assigns nor releases addresses before it has had a valid configuration', async () => {
  const held = { ...buildService('web'), status: { loadBalancer: { ingress: [{ ip: '198.51.100.7' }] } } }
  const { api, getIps, controller } = await createFixture(buildPool('a', 'nonsense'), held)
  assert.deepEqual(getIps('web'), ['198.51.100.7'])
  assert.deepEqual(
    api.statusWrites.filter(({ object }) => object.kind === 'Service'),
    [],
  )
  await controller.stop()
})

for (const { edit, annotations } of [
  { edit: 'removed', annotations: {} },
  { edit: 'changed', annotations: { [ALLOCATED_FROM_POOL_ANNOTATION]: 'other' } },
]) {
  test(`Controller does not restore a pool annotation that another program has ${edit}, until it writes for another reason`, async () => {
    const { api, controller } = await createFixture(buildPool('a', '192.0.2.10/32'), buildService('web'))
    const getService = () => api.objects.get('Service/default/web') ?? assert.fail()
    api.statusWrites.length = 0
    api.eventWrites.length = 0
    api.put({ ...getService(), metadata: { ...getService().metadata, annotations } })
    await controller.idle()
    await controller.stop()
    const restarted = await startController(api)
    assert.deepEqual([api.statusWrites.filter(({ object }) => object.kind === 'Service'), api.eventWrites], [[], []])
    api.apply(withReplacesAnnotation(buildPool('b', '192.0.2.10/32'), 'a'))
    await restarted.idle()
    assert.equal(parseServiceStatus(getService()).pool, 'b')
    await restarted.stop()
  })
}

const LEGACY_POOL = { 'metallb.universe.tf/ip-allocated-from-pool': 'former' }
for (const { name, annotations } of [
  { name: 'alone', annotations: LEGACY_POOL },
  { name: 'beside the current one', annotations: { ...LEGACY_POOL, [ALLOCATED_FROM_POOL_ANNOTATION]: 'a' } },
]) {
  test(`Controller removes a stale legacy pool annotation ${name}, in one write that keeps the address`, async () => {
    const service = {
      ...buildService('web', annotations),
      status: { loadBalancer: { ingress: [{ ip: '192.0.2.19' }] } },
    }

    const { api, controller } = await createFixture(buildPool('a', '192.0.2.10-192.0.2.20'), service)
    await controller.stop()

    const stored = api.objects.get('Service/default/web') ?? assert.fail()
    assert.deepEqual(stored.metadata.annotations, { [ALLOCATED_FROM_POOL_ANNOTATION]: 'a' })
    assert.deepEqual(parseServiceStatus(stored).ips, ['192.0.2.19'])
    assert.equal(api.statusWrites.filter(({ object }) => object.kind === 'Service').length, 1)
  })
}

test('Controller writes nothing after a restart for up-to-date Services, including those assigned by MetalLB', async () => {
  const { api, controller } = await createFixture(
    buildPool('a', '192.0.2.10-192.0.2.20'),
    buildService('one'),
    buildService('two'),
  )
  await controller.stop()
  api.apply({
    ...buildService('taken', { [ALLOCATED_FROM_POOL_ANNOTATION]: 'a' }),
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.19' }] } },
  })
  api.statusWrites.length = 0
  api.eventWrites.length = 0
  const again = await startController(api)
  assert.deepEqual(
    api.statusWrites.filter(({ object }) => object.kind === 'Service'),
    [],
  )
  assert.deepEqual(api.eventWrites, [])
  await again.stop()
})

test('Controller never writes a Service of another class and does not allocate its address until it is deleted', async () => {
  const other = {
    ...buildService('other', {}, { loadBalancerClass: 'example.com/lb' }),
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.10' }] } },
  }
  const { api, getIps, controller } = await createFixture(
    buildPool('a', '192.0.2.10-192.0.2.11'),
    other,
    buildService('web'),
    buildService('x'),
  )
  assert.deepEqual(
    api.statusWrites.filter(({ object }) => object.name === 'other'),
    [],
  )
  assert.deepEqual([getIps('web'), getIps('x')], [['192.0.2.11'], []])
  api.delete('Service', 'default', 'other')
  await controller.idle()
  assert.deepEqual(getIps('x'), ['192.0.2.10'])
  await controller.stop()
})

test('Controller releases the address of a Service whose type is no longer LoadBalancer', async () => {
  const { api, getIps, controller } = await createFixture(
    buildPool('a', '192.0.2.10/32'),
    buildService('web'),
    buildService('next'),
  )
  api.apply(buildService('web', {}, { type: 'ClusterIP' }))
  await controller.idle()
  assert.deepEqual(getIps('web'), [])
  assert.deepEqual(getIps('next'), ['192.0.2.10'])
  const object = api.objects.get('Service/default/web')
  assert.doesNotMatch(JSON.stringify(object), new RegExp(ADDRESS_ASSIGNED_CONDITION))
  await controller.stop()
})

test('Controller writes exact pool counters, including values beyond double precision', async () => {
  const { api, controller } = await createFixture(
    buildPool('a', '192.0.2.10-192.0.2.20'),
    buildPool('six', '2001:db8::/64'),
    buildService('web'),
  )
  await waitTimerTicks(30)
  await controller.idle()
  const last = (name: string) => api.statusWrites.findLast(({ object }) => object.name === name)?.status
  const a = { assignedIPv4: 1, availableIPv4: 10, assignedIPv6: 0, availableIPv6: 0, inUse: '1', free: '10' }
  assert.equal(JSON.stringify(last('a')), JSON.stringify(a))
  assert.match(JSON.stringify(last('six')), /"availableIPv6":9223372036854775807/)
  await controller.stop()
})

test('Controller never assigns an address twice or leaves one unused when writes fail (randomized)', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { api, controller } = await createFixture(buildPool('a', '192.0.2.10-192.0.2.17'))
    const next = createSeededRandomInt(seed)
    for (let step = 0; step < 120; step++) {
      const name = `s${next(14)}`
      if (next(3) === 0) api.delete('Service', 'default', name)
      else {
        api.apply(buildService(name, next(4) === 0 ? { 'metallb.io/loadBalancerIPs': `192.0.2.${10 + next(8)}` } : {}))
      }
      if (next(5) === 0) api.writesToFail = next(4)
      if (next(4) === 0) await new Promise(setImmediate)
    }
    await controller.idle()

    const held = [...api.objects.values()]
      .filter(({ kind }) => kind === 'Service')
      .map((object) => parseServiceStatus(object))
    const ips = held.flatMap((withIngress) => withIngress.ips)
    assert.equal(new Set(ips).size, ips.length, `seed ${seed}: an address was assigned twice: ${ips.join()}`)
    const failed = held.filter((withIngress) => withIngress.ips.length === 0)
    assert.ok(
      ips.length === 8 || failed.every(({ condition }) => condition?.reason !== 'poolExhausted'),
      `seed ${seed}: a Service is pending although the pool has free addresses`,
    )
    await controller.stop()
  }
})

test('Controller reconciles all Services again only when the pools change, not on other configuration changes', async () => {
  const api = new MemoryApiServer()
  api.apply(buildPool('a', '192.0.2.10-192.0.2.20'), buildService('web'))
  const log: string[] = []
  const controller = await startController(api, log)
  await waitTimerTicks(30)
  api.apply(buildPool('a', '192.0.2.10-192.0.2.20'), buildNodeObject('n1'))
  await controller.idle()
  assert.deepEqual(
    api.statusWrites
      .filter(({ object }) => object.kind === 'IPAddressPool')
      .map(({ status }) => status['assignedIPv4']),
    [1],
  )
  assert.equal(log.filter((line) => line.includes('configuration in use')).length, 1)
  await controller.stop()
})

const BROKEN = { ports: [{ port: '80' }] }
const withIngress = (object: KubeObject, ip: string): KubeObject => ({
  ...object,
  status: { loadBalancer: { ingress: [{ ip }] } },
})

/** Cases in which the Service `broken` is unparsable at startup, with the addresses expected for the other Services. */
const UNPARSABLE_CASES: Readonly<{
  name: string
  broken: KubeObject
  others: KubeObject[]
  expected: Record<string, string[]>
}>[] = [
  {
    name: 'keeps its address',
    broken: withIngress(buildService('broken', {}, BROKEN), '192.0.2.10'),
    others: [],
    expected: { web: ['192.0.2.11'] },
  },
  {
    name: 'gets no address if it has none',
    broken: buildService('broken', {}, BROKEN),
    others: [],
    expected: { web: ['192.0.2.10'] },
  },
  {
    name: 'keeps an address that it shares with other Services',
    broken: withIngress(buildService('broken', { 'metallb.io/allow-shared-ip': 'k' }, BROKEN), '192.0.2.10'),
    others: [withIngress(buildService('sharer', { 'metallb.io/allow-shared-ip': 'k' }), '192.0.2.10')],
    expected: { sharer: ['192.0.2.10'], web: ['192.0.2.11'] },
  },
  {
    name: 'of another class still blocks its address',
    broken: withIngress(buildService('broken', {}, { ...BROKEN, loadBalancerClass: 'example.com/lb' }), '192.0.2.10'),
    others: [],
    expected: { web: ['192.0.2.11'] },
  },
  {
    name: 'keeps an address outside all pools and gets no other',
    broken: withIngress(buildService('broken', {}, BROKEN), '198.51.100.1'),
    others: [],
    expected: { web: ['192.0.2.10'] },
  },
]
for (const { name, broken, others, expected } of UNPARSABLE_CASES) {
  test(`in the controller, a Service that cannot be parsed ${name}`, async () => {
    const before = parseServiceStatus(broken).ips
    const { api, getIps, controller } = await createFixture(
      buildPool('a', '192.0.2.10-192.0.2.11'),
      broken,
      ...others,
      buildService('web'),
    )
    assert.deepEqual(getIps('broken'), before)
    for (const [other, ips] of Object.entries(expected)) assert.deepEqual(getIps(other), ips)
    assert.deepEqual(
      api.statusWrites.filter(({ object }) => object.name === 'broken'),
      [],
    )
    api.apply({ ...broken, spec: { type: 'LoadBalancer', ports: [{ port: 81 }] } })
    await controller.idle()
    assert.deepEqual(getIps('web'), expected['web'])
    if (before[0] === '192.0.2.10' && expected['web']?.[0] !== before[0]) assert.deepEqual(getIps('broken'), before)
    await controller.stop()
  })
}

test('deleting a replacement pool while the old pool exists warns only about Services that would lose their address', async () => {
  const pools = [
    buildPool('old', '192.0.2.10-192.0.2.11'),
    withReplacesAnnotation(buildPool('new', '192.0.2.10-192.0.2.12'), 'old'),
  ]
  const { api, getIps, controller } = await createFixture(
    ...pools,
    buildService('a'),
    buildServiceWithPool('b', 'new'),
    buildService('c'),
  )
  assert.match(getPoolDeletionWarning('new', controller), /: default\/b and default\/c\.$/)
  api.delete('IPAddressPool', 'metallb-system', 'new')
  await controller.idle()
  assert.deepEqual(['a', 'b'].map(getIps), [['192.0.2.10'], []])
  await controller.stop()
})

const buildFullRangePool = (name: string) => buildPool(name, '192.0.2.10-192.0.2.14')

for (const [first, second] of ['ab', 'ba']) {
  test(`Controller keeps a Service's address when pools that were replaced in succession are deleted, starting with pool ${first}`, async () => {
    const { api, getIps, controller } = await createFixture(
      buildFullRangePool('a'),
      buildService('first'),
      buildServiceWithPool('web', 'a'),
    )
    const steps = [
      () => api.delete('Service', 'default', 'first'),
      () => api.apply(withReplacesAnnotation(buildFullRangePool('b'), 'a')),
      () => api.apply(withReplacesAnnotation(buildFullRangePool('c'), 'b')),
      () => api.apply({ ...buildServiceWithPool('web', 'c'), status: api.objects.get('Service/default/web')?.status }),
      () => api.delete('IPAddressPool', 'metallb-system', first ?? ''),
      () => api.delete('IPAddressPool', 'metallb-system', second ?? ''),
    ]

    for (const step of steps) {
      step()
      await controller.idle()
      assert.deepEqual(getIps('web'), ['192.0.2.11'])
    }

    assert.deepEqual(controller.view.configuration.problems, [])
    await controller.stop()
  })
}

function getPoolDeletionWarning(
  name: string,
  { view }: Readonly<{ view: Parameters<typeof buildImpactAnalysisInput>[0] }>,
): string {
  const old = view.configuration.objects.find(
    ({ kind, metadata }) => kind === 'IPAddressPool' && metadata.name === name,
  )
  return old ? runToCompletion(buildImpactWarnings({ old, updated: null }, buildImpactAnalysisInput(view))).join() : ''
}

test('Controller writes the release of an address before its assignment in another namespace, despite a write backlog', async () => {
  const flood = Array.from({ length: 100 }, (_, at) => buildService(`flood-${at}`))
  const wanted = { 'metallb.io/loadBalancerIPs': '192.0.2.200' }
  const { api, controller } = await createFixture(buildPool('a', '192.0.2.0/24'), buildService('old', wanted))

  const gate = Promise.withResolvers<void>()
  api.writeBarrier = gate.promise

  // While all writes hang, a backlog builds up, "old" releases the address, and "new" requests it.
  const old = api.objects.get('Service/default/old') ?? assert.fail()
  const steps = [
    flood,
    [{ ...old, spec: { type: 'ClusterIP', ports: [{ port: 80 }] } }],
    [{ ...buildService('new'), metadata: buildMetadata('new', 'bank', wanted) }],
  ]
  for (const objects of steps) {
    api.apply(...objects)
    await flushEventLoop()
  }

  gate.resolve()
  await controller.idle()
  await controller.stop()

  const order = api.statusWrites.map(({ object }) => object.name)
  assert.ok(order.lastIndexOf('old') < order.indexOf('new'), order.join())
  assert.ok(order.indexOf('new') < order.indexOf('flood-99'), order.join())
})
