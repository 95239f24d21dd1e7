// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { host, node, peer, replacing } from '../../../test/model/objects.ts'
import { MemoryObjects } from '../../../test/sim/memory-objects.ts'
import { ALLOCATED_FROM_POOL } from '../../ipam/converge.ts'
import { Ledger } from '../../ipam/ledger.ts'
import { systemClock } from '../../lib/clock.ts'
import { createLog } from '../../lib/log.ts'
import type { KubeObject } from '../../lib/object.ts'
import { Controller } from './controller.ts'
import { CONDITION, holdingOf } from './holding.ts'
import { runningIn } from './services.ts'
import { lossesBy } from './webhooks/losses.ts'

const meta = (name: string, namespace: string, annotations: Record<string, string> = {}) => ({
  name,
  namespace,
  labels: {},
  annotations,
})
const pool = (name: string, ...addresses: string[]): KubeObject => ({
  apiVersion: 'metallb.io/v1beta1',
  kind: 'IPAddressPool',
  metadata: meta(name, 'metallb-system'),
  spec: { addresses },
})
const service = (name: string, annotations: Record<string, string> = {}, spec: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: meta(name, 'default', annotations),
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
})

const created = (object: KubeObject, creationTimestamp: string): KubeObject => ({
  ...object,
  metadata: { ...object.metadata, creationTimestamp },
})

async function rig(...objects: readonly KubeObject[]) {
  const api = new MemoryObjects()
  api.apply(...objects)
  const controller = await startOn(api)
  const ipsOf = (name: string) => {
    const object = api.objects.get(`Service/default/${name}`)
    return object ? holdingOf(object).ips : undefined
  }
  return { api, controller, ipsOf }
}

async function startOn(api: MemoryObjects, log: string[] = []): Promise<Controller> {
  const client = api.open()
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
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10-192.0.2.11'), service('web'))
  assert.deepEqual(ipsOf('web'), ['192.0.2.10'])
  const object = api.objects.get('Service/default/web')
  assert.equal(object?.metadata.annotations[ALLOCATED_FROM_POOL], 'a')
  assert.equal(object && holdingOf(object).condition?.status, 'True')
  assert.deepEqual(
    api.eventWrites.map(({ reason }) => reason),
    ['IPAllocated'],
  )
  await controller.stop()
})

test('Controller allocates once for a new Service and ignores the watch event of its status write', async ({
  mock,
}) => {
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.0/24'), service('web'))
  const { mock: claims } = mock.method(Ledger.prototype, 'claim')
  api.apply(service('late'))
  await controller.settled()
  assert.deepEqual([ipsOf('late'), claims.callCount()], [['192.0.2.1'], 1])
  await controller.stop()
})

const refusedOf = (api: MemoryObjects, name: string) => {
  const object = api.objects.get(`Service/default/${name}`)
  return object && holdingOf(object).condition
}

test('Controller without a valid config reports the error once to pending Services and leaves assigned ones unchanged', async () => {
  const held = { ...service('held'), status: { loadBalancer: { ingress: [{ ip: '192.0.2.77' }] } } }
  const others = [
    service('inner', {}, { type: 'ClusterIP' }),
    service('other', {}, { loadBalancerClass: 'x.example/y' }),
  ]
  const { api, controller } = await rig(pool('a', 'nonsense'), service('web'), held, ...others)
  const { status, reason, message } = refusedOf(api, 'web') ?? {}
  assert.deepEqual([status, reason], ['False', 'notConfigured'])
  assert.match(message ?? '', /IPAddressPool a spec\.addresses\[0\]: /)
  api.apply(service('late'))
  await controller.settled()
  assert.equal(refusedOf(api, 'late')?.reason, 'notConfigured')
  const told = ({ object, ...event }: (typeof api.eventWrites)[number]) =>
    `${object.name} ${event.reason} ${event.message}`
  assert.deepEqual(
    api.eventWrites.map(told),
    ['web', 'late'].map((name) => `${name} AllocationFailed Failed to allocate IP for default/${name}: ${message}`),
  )
  assert.deepEqual(api.objects.get('Service/default/held'), held)
  api.apply(pool('a', '192.0.2.0/24'))
  await controller.settled()
  for (const name of ['web', 'late', 'held']) assert.notEqual(refusedOf(api, name)?.status, 'False', name)
  assert.deepEqual(
    ['inner', 'other'].map((name) => refusedOf(api, name)),
    [null, null],
  )
  await controller.stop()
})

test('Controller reports a full pool once and assigns a released address to the pending Service', async () => {
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10/32'), service('first'), service('second'))
  assert.deepEqual(ipsOf('second'), [])
  const refused = api.objects.get('Service/default/second')
  assert.equal(refused && holdingOf(refused).condition?.status, 'False')
  api.apply(service('second'), service('third'))
  await controller.settled()
  const warnings = api.eventWrites.filter(
    ({ object, reason }) => object.name === 'second' && reason === 'AllocationFailed',
  )
  assert.equal(warnings.length, 1)
  api.delete('Service', 'default', 'first')
  await controller.settled()
  assert.deepEqual(ipsOf('second'), ['192.0.2.10'])
  assert.deepEqual(ipsOf('third'), [])
  await controller.stop()
})

test('Controller gives a released address to the oldest pending Service regardless of event order', async () => {
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10/32'), service('first'))
  api.apply(created(service('a-young'), '2026-01-02T00:00:00Z'))
  await controller.settled()
  api.apply(created(service('z-old'), '2026-01-01T00:00:00Z'))
  await controller.settled()
  api.apply(created(service('a-young', {}, { ports: [{ port: 81 }] }), '2026-01-02T00:00:00Z'))
  api.delete('Service', 'default', 'first')
  await controller.settled()
  assert.deepEqual([ipsOf('z-old'), ipsOf('a-young')], [['192.0.2.10'], []])
  await controller.stop()
})

test('Controller does not let recreated Services overtake an older pending Service', async () => {
  const sharing = { 'metallb.io/allow-shared-ip': 'k' }
  const waiting = ['b', 'c', 'd'].map((name) => created(service(name, sharing), '2026-01-01T00:00:00Z'))
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10/32'), service('a'), ...waiting)
  assert.deepEqual(ipsOf('a'), ['192.0.2.10'])
  api.delete('Service', 'default', 'a')
  api.apply(...['b', 'c'].map((name) => created(service(name), '2026-01-02T00:00:00Z')))
  await controller.settled()
  assert.deepEqual([ipsOf('b'), ipsOf('c'), ipsOf('d')], [[], [], ['192.0.2.10']])
  await controller.stop()
})

test('Controller gives a newly shareable address to a pending Service before a new Service', async () => {
  const wants = { 'metallb.io/loadBalancerIPs': '192.0.2.10' }
  const shares = { 'metallb.io/allow-shared-ip': 'k' }
  const waiting = service('c', { ...wants, ...shares })
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10/32'), service('a', wants), waiting)
  assert.deepEqual([ipsOf('a'), ipsOf('c')], [['192.0.2.10'], []])
  api.apply(service('e', { ...wants, ...shares }), service('a', shares, { ports: [{ port: 81 }] }))
  await controller.settled()
  assert.deepEqual([ipsOf('a'), ipsOf('c'), ipsOf('e')], [['192.0.2.10'], ['192.0.2.10'], []])
  await controller.stop()
})

test('Controller gives an address released by an updated Service to a pending Service before a new Service', async () => {
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10/32'), service('first'), service('second'))
  assert.deepEqual(ipsOf('second'), [])
  api.apply(service('third'), service('first', { 'metallb.io/loadBalancerIPs': '192.0.2.99' }))
  await controller.settled()
  assert.deepEqual([ipsOf('first'), ipsOf('second'), ipsOf('third')], [[], ['192.0.2.10'], []])
  await controller.stop()
})

test('Controller reconciles a Service that gains a sharing key before the Service that wants to share its address', async () => {
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10-192.0.2.20'), service('web'))
  const sharing = { 'metallb.io/allow-shared-ip': 'web' }
  api.apply(service('metrics', sharing, { ports: [{ port: 9113 }] }), service('web', sharing))
  await controller.settled()
  assert.deepEqual([ipsOf('web'), ipsOf('metrics')], [['192.0.2.10'], ['192.0.2.10']])
  await controller.stop()
})

test('Controller records AdditionalAssignFailed only once for a PreferDualStack Service', async () => {
  const dual = { ipFamilyPolicy: 'PreferDualStack', ipFamilies: ['IPv4', 'IPv6'], clusterIPs: ['10.0.0.1', 'fd00::1'] }
  const { api, controller } = await rig(pool('a', '192.0.2.10-192.0.2.20'), service('web', {}, dual))
  for (const port of [81, 82, 83]) {
    api.apply(service('web', {}, { ...dual, ports: [{ port }] }))
    await controller.settled()
  }
  const told = api.eventWrites.filter(({ reason }) => reason === 'AdditionalAssignFailed')
  assert.equal(told.length, 1)
  await controller.stop()
})

test('Controller keeps the address of a Service that is updated while its status write is in flight', async () => {
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10-192.0.2.20'), service('low'))
  const gate = Promise.withResolvers<void>()
  api.gate = gate.promise
  api.apply(service('web'))
  await new Promise((resolve) => setTimeout(resolve, 20))
  api.delete('Service', 'default', 'low')
  api.apply(service('web', {}, { ports: [{ port: 81 }] }))
  await new Promise((resolve) => setTimeout(resolve, 20))
  gate.resolve()
  await controller.settled()
  assert.deepEqual(ipsOf('web'), ['192.0.2.11'])
  assert.equal(api.statusWrites.filter(({ object }) => object.name === 'web').length, 1)
  await controller.stop()
})

test('Controller keeps allocating from the last valid configuration while the current one is invalid', async () => {
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10-192.0.2.20'), service('web'))
  api.apply(pool('b', '192.0.2.15-192.0.2.25'))
  api.apply(service('later'), service('asks', { 'metallb.io/address-pool': 'b' }))
  await controller.settled()
  assert.deepEqual(ipsOf('web'), ['192.0.2.10'])
  assert.deepEqual(ipsOf('later'), ['192.0.2.11'])
  assert.match(refusedOf(api, 'asks')?.message ?? '', /^pool "b" is not in use as it is now, .*: IPAddressPool b spec/)
  const state = api.statusWrites.findLast(({ object }) => object.kind === 'ConfigurationState')
  assert.equal(state?.status['result'], 'Invalid')
  assert.match(String(state?.status['errorSummary']), /192\.0\.2\.15/)
  await controller.stop()
})

for (const selected of ['n2', 'nobody']) {
  test(`Controller reports an error in a BGPPeer that selects node "${selected}" but keeps its ConfigurationState Valid`, async () => {
    const odd = peer('odd', { bfdProfile: 'none', nodeSelectors: [host(selected)] })
    const { api, controller } = await rig(node('n1'), node('n2'), pool('a', '192.0.2.0/24'), odd)
    const state = api.statusWrites.findLast(({ object }) => object.kind === 'ConfigurationState')
    assert.deepEqual([state?.status['result'], state?.status['errorSummary']], ['Valid', ''])
    assert.ok(controller.view.configuration.problems.some(({ code }) => code === 'unknownBfdProfile'))
    await controller.stop()
  })
}

const naming = (name: string, own: string, more = {}) => service(name, { 'metallb.io/address-pool': own, ...more })

test('Controller keeps addresses while a pool is split and both pools overlap, whichever pool a Service requests', async () => {
  const { api, ipsOf, controller } = await rig(pool('lan', '192.0.2.10-192.0.2.14'), naming('gw', 'lan'))
  const poolOf = (name: string) => api.objects.get(`Service/default/${name}`)?.metadata.annotations[ALLOCATED_FROM_POOL]
  api.apply(replacing(pool('gateway', '192.0.2.10-192.0.2.11'), 'lan'))
  await controller.settled()
  assert.deepEqual([ipsOf('gw'), poolOf('gw')], [['192.0.2.10'], 'gateway'])
  assert.deepEqual(
    controller.counters().map(({ name, availableIPv4 }) => `${name} ${availableIPv4}`),
    ['gateway 1', 'lan 3'],
  )
  assert.match(warningOfDeleting('lan', controller), /: default\/gw$/, 'deleting the old pool now produces a warning')
  api.apply(naming('asks', 'lan', { 'metallb.io/loadBalancerIPs': '192.0.2.11' }))
  await controller.settled()
  api.apply(naming('more', 'gateway'))
  await controller.settled()
  assert.deepEqual([ipsOf('asks'), ipsOf('more')], [['192.0.2.11'], ['192.0.2.12']])
  await controller.stop()
  const next = await startOn(api)
  assert.deepEqual(['gw', 'asks', 'more'].map(ipsOf), [['192.0.2.10'], ['192.0.2.11'], ['192.0.2.12']])
  api.apply(pool('lan', '192.0.2.12-192.0.2.14'))
  await next.settled()
  assert.deepEqual(ipsOf('asks'), [], 'without an overlap, the annotation refers to exactly one pool again')
  await next.stop()
})

test('Controller neither assigns nor releases addresses before it has had a valid configuration', async () => {
  const held = { ...service('web'), status: { loadBalancer: { ingress: [{ ip: '198.51.100.7' }] } } }
  const { api, ipsOf, controller } = await rig(pool('a', 'nonsense'), held)
  assert.deepEqual(ipsOf('web'), ['198.51.100.7'])
  assert.deepEqual(
    api.statusWrites.filter(({ object }) => object.kind === 'Service'),
    [],
  )
  await controller.stop()
})

test('Controller writes nothing after a restart for up-to-date Services, including those assigned by MetalLB', async () => {
  const { api, controller } = await rig(pool('a', '192.0.2.10-192.0.2.20'), service('one'), service('two'))
  await controller.stop()
  api.apply({
    ...service('taken', { [ALLOCATED_FROM_POOL]: 'a' }),
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.19' }] } },
  })
  api.statusWrites.length = 0
  api.eventWrites.length = 0
  const again = await startOn(api)
  assert.deepEqual(
    api.statusWrites.filter(({ object }) => object.kind === 'Service'),
    [],
  )
  assert.deepEqual(api.eventWrites, [])
  await again.stop()
})

test('Controller never writes a Service of another class and does not allocate its address until it is deleted', async () => {
  const other = {
    ...service('other', {}, { loadBalancerClass: 'example.com/lb' }),
    status: { loadBalancer: { ingress: [{ ip: '192.0.2.10' }] } },
  }
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10-192.0.2.11'), other, service('web'), service('x'))
  assert.deepEqual(
    api.statusWrites.filter(({ object }) => object.name === 'other'),
    [],
  )
  assert.deepEqual([ipsOf('web'), ipsOf('x')], [['192.0.2.11'], []])
  api.delete('Service', 'default', 'other')
  await controller.settled()
  assert.deepEqual(ipsOf('x'), ['192.0.2.10'])
  await controller.stop()
})

test('Controller releases the address of a Service whose type is no longer LoadBalancer', async () => {
  const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10/32'), service('web'), service('next'))
  api.apply(service('web', {}, { type: 'ClusterIP' }))
  await controller.settled()
  assert.deepEqual(ipsOf('web'), [])
  assert.deepEqual(ipsOf('next'), ['192.0.2.10'])
  const object = api.objects.get('Service/default/web')
  assert.doesNotMatch(JSON.stringify(object), new RegExp(CONDITION))
  await controller.stop()
})

test('Controller writes exact pool counters, including values beyond double precision', async () => {
  const { api, controller } = await rig(
    pool('a', '192.0.2.10-192.0.2.20'),
    pool('six', '2001:db8::/64'),
    service('web'),
  )
  await new Promise((resolve) => setTimeout(resolve, 30))
  await controller.settled()
  const last = (name: string) => api.statusWrites.findLast(({ object }) => object.name === name)?.status
  const a = { assignedIPv4: 1, availableIPv4: 10, assignedIPv6: 0, availableIPv6: 0, inUse: '1', free: '10' }
  assert.equal(JSON.stringify(last('a')), JSON.stringify(a))
  assert.match(JSON.stringify(last('six')), /"availableIPv6":9223372036854775807/)
  await controller.stop()
})

test('Controller never assigns an address twice or leaves one unused when writes fail (randomized)', async () => {
  for (let seed = 1; seed <= 20; seed++) {
    const { api, controller } = await rig(pool('a', '192.0.2.10-192.0.2.17'))
    let state = seed
    const next = (bound: number) => {
      state = (state * 1_103_515_245 + 12_345) % 2_147_483_648
      return Math.floor((state / 2_147_483_648) * bound)
    }
    for (let step = 0; step < 120; step++) {
      const name = `s${next(14)}`
      if (next(3) === 0) api.delete('Service', 'default', name)
      else api.apply(service(name, next(4) === 0 ? { 'metallb.io/loadBalancerIPs': `192.0.2.${10 + next(8)}` } : {}))
      if (next(5) === 0) api.faults = next(4)
      if (next(4) === 0) await new Promise(setImmediate)
    }
    await controller.settled()
    const held = [...api.objects.values()].filter(({ kind }) => kind === 'Service').map((object) => holdingOf(object))
    const ips = held.flatMap((holding) => holding.ips)
    assert.equal(new Set(ips).size, ips.length, `seed ${seed}: an address was assigned twice: ${ips.join()}`)
    const refused = held.filter((holding) => holding.ips.length === 0)
    assert.ok(
      ips.length === 8 || refused.every(({ condition }) => condition?.reason !== 'poolExhausted'),
      `seed ${seed}: a Service is pending although the pool has free addresses`,
    )
    await controller.stop()
  }
})

test('Controller reconciles all Services again only when the pools change, not on other configuration changes', async () => {
  const api = new MemoryObjects()
  api.apply(pool('a', '192.0.2.10-192.0.2.20'), service('web'))
  const log: string[] = []
  const controller = await startOn(api, log)
  await new Promise((resolve) => setTimeout(resolve, 30))
  api.apply(pool('a', '192.0.2.10-192.0.2.20'), node('n1'))
  await controller.settled()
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
const holding = (object: KubeObject, ip: string): KubeObject => ({
  ...object,
  status: { loadBalancer: { ingress: [{ ip }] } },
})

/** Cases in which the Service `broken` is unparsable at startup, with the addresses expected for the other Services. */
const UNREADABLE: [name: string, broken: KubeObject, others: KubeObject[], expected: Record<string, string[]>][] = [
  ['keeps its address', holding(service('broken', {}, BROKEN), '192.0.2.10'), [], { web: ['192.0.2.11'] }],
  ['gets no address if it has none', service('broken', {}, BROKEN), [], { web: ['192.0.2.10'] }],
  [
    'keeps an address that it shares with other Services',
    holding(service('broken', { 'metallb.io/allow-shared-ip': 'k' }, BROKEN), '192.0.2.10'),
    [holding(service('sharer', { 'metallb.io/allow-shared-ip': 'k' }), '192.0.2.10')],
    { sharer: ['192.0.2.10'], web: ['192.0.2.11'] },
  ],
  [
    'of another class still blocks its address',
    holding(service('broken', {}, { ...BROKEN, loadBalancerClass: 'example.com/lb' }), '192.0.2.10'),
    [],
    { web: ['192.0.2.11'] },
  ],
  [
    'keeps an address outside all pools and gets no other',
    holding(service('broken', {}, BROKEN), '198.51.100.1'),
    [],
    { web: ['192.0.2.10'] },
  ],
]
for (const [name, broken, others, expected] of UNREADABLE) {
  test(`Controller: an unparsable Service ${name}`, async () => {
    const before = holdingOf(broken).ips
    const { api, ipsOf, controller } = await rig(pool('a', '192.0.2.10-192.0.2.11'), broken, ...others, service('web'))
    assert.deepEqual(ipsOf('broken'), before)
    for (const [other, ips] of Object.entries(expected)) assert.deepEqual(ipsOf(other), ips)
    assert.deepEqual(
      api.statusWrites.filter(({ object }) => object.name === 'broken'),
      [],
    )
    api.apply({ ...broken, spec: { type: 'LoadBalancer', ports: [{ port: 81 }] } })
    await controller.settled()
    assert.deepEqual(ipsOf('web'), expected['web'])
    if (before[0] === '192.0.2.10' && expected['web']?.[0] !== before[0]) assert.deepEqual(ipsOf('broken'), before)
    await controller.stop()
  })
}

test('deleting a replacement pool while the old pool exists warns only about Services that would lose their address', async () => {
  const pools = [pool('old', '192.0.2.10-192.0.2.11'), replacing(pool('new', '192.0.2.10-192.0.2.12'), 'old')]
  const { api, ipsOf, controller } = await rig(...pools, service('a'), naming('b', 'new'), service('c'))
  assert.match(warningOfDeleting('new', controller), /: default\/b and default\/c$/)
  api.delete('IPAddressPool', 'metallb-system', 'new')
  await controller.settled()
  assert.deepEqual(['a', 'b'].map(ipsOf), [['192.0.2.10'], []])
  await controller.stop()
})

const whole = (name: string) => pool(name, '192.0.2.10-192.0.2.14')

for (const [first, second] of ['ab', 'ba']) {
  test(`Controller keeps a Service's address when a chain of replaced pools is deleted, pool ${first} first`, async () => {
    const { api, ipsOf, controller } = await rig(whole('a'), service('first'), naming('web', 'a'))
    const steps = [
      () => api.delete('Service', 'default', 'first'),
      () => api.apply(replacing(whole('b'), 'a')),
      () => api.apply(replacing(whole('c'), 'b')),
      () => api.apply({ ...naming('web', 'c'), status: api.objects.get('Service/default/web')?.status }),
      () => api.delete('IPAddressPool', 'metallb-system', first ?? ''),
      () => api.delete('IPAddressPool', 'metallb-system', second ?? ''),
    ]
    for (const step of steps) {
      step()
      await controller.settled()
      assert.deepEqual(ipsOf('web'), ['192.0.2.11'])
    }
    assert.deepEqual(controller.view.configuration.problems, [])
    await controller.stop()
  })
}

function warningOfDeleting(name: string, { view }: Readonly<{ view: Parameters<typeof runningIn>[0] }>): string {
  const old = view.configuration.objects.find(
    ({ kind, metadata }) => kind === 'IPAddressPool' && metadata.name === name,
  )
  return old ? lossesBy({ old, fresh: null }, runningIn(view)).join() : ''
}

test('Controller writes the release of an address before its assignment in another namespace, despite a write backlog', async () => {
  const flood = Array.from({ length: 100 }, (_, at) => service(`flood-${at}`))
  const wanted = { 'metallb.io/loadBalancerIPs': '192.0.2.200' }
  const { api, controller } = await rig(pool('a', '192.0.2.0/24'), service('old', wanted))
  const gate = Promise.withResolvers<void>()
  api.gate = gate.promise
  const old = api.objects.get('Service/default/old') ?? assert.fail()
  const steps = [
    flood,
    [{ ...old, spec: { type: 'ClusterIP', ports: [{ port: 80 }] } }],
    [{ ...service('new'), metadata: meta('new', 'bank', wanted) }],
  ]
  for (const objects of steps) {
    api.apply(...objects)
    for (let turn = 0; turn < 50; turn++) await new Promise(setImmediate)
  }
  gate.resolve()
  await controller.settled()
  await controller.stop()
  const order = api.statusWrites.map(({ object }) => object.name)
  assert.ok(order.lastIndexOf('old') < order.indexOf('new'), order.join())
  assert.ok(order.indexOf('new') < order.indexOf('flood-99'), order.join())
})
