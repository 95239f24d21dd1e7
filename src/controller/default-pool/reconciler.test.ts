// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import {
  buildCoreObject,
  buildMetallbObject,
  buildPoolObject,
  NAMESPACE,
  withReplacesAnnotation,
} from '../../../test/framework/builders/model/kube-objects.ts'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { MemoryApiServer } from '../../../test/framework/fake/memory-api-server.ts'
import { KubeError, type KubeRequest } from '../../kube/api.ts'
import { buildObjectKey, type KubeObject } from '../../lib/kube-object.ts'
import { createLog } from '../../lib/log.ts'
import { asRecord, getNestedField, getNestedString, toStringMap } from '../../lib/unstructured.ts'
import { MANAGED_BY } from '../../model/config/managed-by.ts'
import { Controller } from '../controller.ts'
import { reconcileDefaultPool } from './reconciler.ts'

const RANGE = '192.0.2.10-192.0.2.20'
const OTHER = '198.51.100.0/28'
const MANAGED = { labels: { [MANAGED_BY.key]: MANAGED_BY.value } }

const buildManagedPool = (addresses: readonly string[], spec = {}) =>
  buildMetallbObject('IPAddressPool', 'default', { addresses, ...spec }, MANAGED)

function buildService(ip: string, { pool = 'default', spec = {} } = {}): KubeObject {
  const sections = {
    spec: { type: 'LoadBalancer', ports: [{ port: 80 }], ...spec },
    status: { loadBalancer: { ingress: [{ ip }] } },
  }
  const annotations = pool === '' ? {} : { 'metallb.io/ip-allocated-from-pool': pool }
  return buildCoreObject('Service', 'web', sections, { namespace: 'shop', annotations })
}

const RESERVATION = {
  ...buildMetallbObject('AddressReservation', 'gateway', { addresses: ['192.0.2.15'] }),
  apiVersion: 'ipam.metallb.io/v1alpha1',
}

/** Runs a controller and the reconciler on the given objects for two simulated seconds. */
async function start(t: TestContext, addresses: readonly string[], objects: readonly KubeObject[] = [], fails = false) {
  const [server, clock, term] = [new MemoryApiServer({ versioned: true }), new SimClock(), new AbortController()]
  const client = server.createClient()
  const common = { namespace: NAMESPACE, classes: [], clock, log: createLog('none') }
  const installation = { check: () => Promise.resolve(() => null) }
  server.apply(...objects)
  const controller = new Controller({ ...common, source: client, sink: client, fillDefaults: true, installation })
  const starting = controller.start()
  await clock.advance(0)
  await starting
  const find = (kind: string) => server.objects.get(buildObjectKey(kind, NAMESPACE, 'default'))
  const state = { mayWrite: true, fails, writes: 0, beforeWrite: () => {} }
  const request = async ({ path, body }: KubeRequest) => {
    if (state.fails) throw new KubeError({ code: 'unavailable', status: 500, retryAfterMs: null }, 'no webhook')
    state.writes++
    state.beforeWrite()
    const kind = path.includes('ipaddresspools') ? 'IPAddressPool' : 'L2Advertisement'
    const labels = toStringMap(getNestedField(body, 'metadata', 'labels'))
    const existing = find(kind) ?? buildMetallbObject(kind, 'default', {}, { labels })
    server.apply({ ...existing, spec: { ...asRecord(existing['spec']), ...asRecord(getNestedField(body, 'spec')) } })
  }
  const hooks = {
    mayWrite: () => state.mayWrite,
    writeEvent: client.writeEvent.bind(client),
    setFindings: controller.setFindings.bind(controller),
  }
  const { view } = controller
  const running = reconcileDefaultPool({ ...common, ...hooks, addresses, view, api: { request } }, term.signal)
  t.after(async () => {
    term.abort()
    controller.stopLeading()
    await Promise.all([running, controller.stop()])
  })
  await clock.advance(2000)
  return {
    server,
    clock,
    state,
    getSpec: (kind: string, field: string) => getNestedField(find(kind), 'spec', field),
    getPool: () => getNestedField(find('IPAddressPool'), 'spec', 'addresses'),
    getWarnings: () =>
      view
        .getFindings()
        .flatMap(({ findings }) => findings)
        .map(({ code, message }) => `${code}: ${message}`)
        .join(),
    listEvents: () => server.eventWrites.flatMap(({ reason }) => (reason.startsWith('defaultPool') ? reason : [])),
  }
}

type Case = Readonly<{
  name: string
  addresses: readonly string[]
  objects?: readonly KubeObject[]
  /** The expected spec.addresses of the pool and spec.ipAddressPools of the L2Advertisement; undefined if missing. */
  pool: readonly string[] | undefined
  advertised: readonly string[] | undefined
  warning?: RegExp
}>

const CASES: readonly Case[] = [
  {
    name: 'creates a dual-stack pool and its advertisement',
    addresses: [RANGE, '2001:db8::/120'],
    pool: [RANGE, '2001:db8::/120'],
    advertised: ['default'],
  },
  {
    name: 'replaces a range that is not in use',
    addresses: [OTHER],
    objects: [buildManagedPool([RANGE])],
    pool: [OTHER],
    advertised: ['default'],
  },
  {
    name: 'keeps a range that a Service uses, behind the new one',
    addresses: [OTHER],
    objects: [buildManagedPool([RANGE]), buildService('192.0.2.15')],
    pool: [OTHER, RANGE],
    advertised: ['default'],
    warning: /^defaultPoolRangeInUse: The range 192.0.2.10-192.0.2.20 is no longer .* Service shop\/web \(192.0.2.15\)/,
  },
  {
    name: 'shrinks a range only at the end that is free',
    addresses: ['192.0.2.12-192.0.2.14'],
    objects: [buildManagedPool([RANGE]), buildService('192.0.2.15')],
    pool: ['192.0.2.12-192.0.2.14', '192.0.2.15-192.0.2.20'],
    advertised: ['default'],
    warning: /^defaultPoolRangeInUse: The range 192.0.2.15-192.0.2.20 /,
  },
  {
    name: 'widens a range that is in use without a warning',
    addresses: ['192.0.2.0/24'],
    objects: [buildManagedPool([RANGE]), buildService('192.0.2.15')],
    pool: ['192.0.2.0/24'],
    advertised: ['default'],
  },
  {
    name: 'keeps a range with a reserved address',
    addresses: [OTHER],
    objects: [buildManagedPool([RANGE]), RESERVATION],
    pool: [OTHER, RANGE],
    advertised: ['default'],
    warning: /AddressReservation gateway/,
  },
  {
    name: 'keeps a range that a Service of another class uses',
    addresses: [OTHER],
    objects: [
      buildManagedPool([RANGE]),
      buildService('192.0.2.15', { pool: '', spec: { loadBalancerClass: 'example.com/lb' } }),
    ],
    pool: [OTHER, RANGE],
    advertised: ['default'],
    warning: /Service shop\/web/,
  },
  {
    name: 'removes a range in use that a replacing pool has taken over',
    addresses: [OTHER],
    objects: [
      buildManagedPool([RANGE]),
      withReplacesAnnotation(buildPoolObject('lan', [RANGE]), 'default'),
      buildService('192.0.2.15'),
    ],
    pool: [OTHER],
    advertised: ['default'],
  },
  {
    name: "neither changes nor advertises a user's pool of the same name",
    addresses: [OTHER],
    objects: [buildPoolObject('default', [RANGE])],
    pool: [RANGE],
    advertised: undefined,
    warning: /^defaultPoolNotApplied: .*IPAddressPool default was not created from it/,
  },
  {
    name: "leaves a user's advertisement of the same name, and warns that it lacks the pool",
    addresses: [RANGE],
    objects: [buildMetallbObject('L2Advertisement', 'default', { ipAddressPools: ['lan'] })],
    pool: [RANGE],
    advertised: ['lan'],
    warning: /L2Advertisement default was not created from it/,
  },
  {
    name: "accepts a user's advertisement of the same name that selects the pool",
    addresses: [RANGE],
    objects: [buildMetallbObject('L2Advertisement', 'default', { ipAddressPools: ['default'] })],
    pool: [RANGE],
    advertised: ['default'],
  },
  {
    name: 'adds the pool to its own advertisement again',
    addresses: [RANGE],
    objects: [buildMetallbObject('L2Advertisement', 'default', { ipAddressPools: ['lan'] }, MANAGED)],
    pool: [RANGE],
    advertised: ['lan', 'default'],
  },
  {
    name: "creates no pool that overlaps a user's pool",
    addresses: [RANGE],
    objects: [buildPoolObject('lan', ['192.0.2.0/28'])],
    pool: undefined,
    advertised: undefined,
    warning: /^defaultPoolNotApplied: .*pool lan overlaps .*default/,
  },
  {
    name: 'removes no range while another pool is invalid',
    addresses: [OTHER],
    objects: [buildManagedPool([RANGE]), buildPoolObject('broken', ['not-an-address'])],
    pool: [RANGE],
    advertised: undefined,
    warning: /^defaultPoolNotApplied: .*until the pools are valid again: .*broken/,
  },
  {
    name: 'removes a range whose overlap with another pool is the only error',
    addresses: [OTHER],
    objects: [buildManagedPool([RANGE]), buildPoolObject('lan', [RANGE])],
    pool: [OTHER],
    advertised: ['default'],
  },
  {
    name: 'leaves the pool as it is if one entry is invalid',
    addresses: [OTHER, '192.0.2.300/32'],
    objects: [buildManagedPool([RANGE])],
    pool: [RANGE],
    advertised: undefined,
    warning: /^defaultPoolNotApplied: .*"192.0.2.300\/32" is neither a CIDR nor a range/,
  },
  {
    name: 'creates no pool while a Service depends on the lost pools being restored',
    addresses: [OTHER],
    objects: [buildService('192.0.2.15', { pool: 'lan' })],
    pool: undefined,
    advertised: undefined,
    warning: /would take 192.0.2.15 away from Service shop\/web/,
  },
  {
    name: 'creates the pool although a Service has the address of an earlier load balancer',
    addresses: [OTHER],
    objects: [buildService('192.0.2.15', { pool: '' })],
    pool: [OTHER],
    advertised: ['default'],
  },
]

for (const { name, addresses, objects, pool, advertised, warning } of CASES) {
  test(`reconcileDefaultPool ${name}`, async (t) => {
    const { clock, state, getPool, getSpec, getWarnings, listEvents } = await start(t, addresses, objects)
    const { writes } = state
    await clock.advance(5000)
    assert.deepEqual([getPool(), getSpec('L2Advertisement', 'ipAddressPools')], [pool, advertised])
    assert.match(getWarnings(), warning ?? /^$/)
    assert.equal(listEvents().length, warning ? 1 : 0)
    assert.equal(state.writes, writes, 'it writes nothing at rest')
  })
}

test('reconcileDefaultPool removes a range when its retention ends, and keeps the other fields', async (t) => {
  const objects = [buildManagedPool([RANGE], { retainFor: '10s' }), buildService('192.0.2.15')]
  const { server, clock, getPool, getSpec, getWarnings } = await start(t, [OTHER], objects)
  server.delete('Service', 'shop', 'web')
  await clock.advance(5000)
  assert.deepEqual(getPool(), [OTHER, RANGE])
  assert.match(getWarnings(), /the retention for Service shop\/web/)
  await clock.advance(10_000)
  assert.deepEqual([getPool(), getSpec('IPAddressPool', 'retainFor'), getWarnings()], [[OTHER], '10s', ''])
})

test('reconcileDefaultPool restores a range from which a Service got an address during the removal', async (t) => {
  const { server, clock, state, getPool } = await start(t, [OTHER], [buildManagedPool([RANGE]), RESERVATION])
  state.beforeWrite = () => server.apply(buildService('192.0.2.16'))
  server.delete('AddressReservation', NAMESPACE, 'gateway')
  await clock.advance(10_000)
  assert.deepEqual(getPool(), [OTHER, RANGE])
  const service = server.objects.get(buildObjectKey('Service', 'shop', 'web'))
  assert.deepEqual(getNestedField(service, 'status', 'loadBalancer', 'ingress'), [{ ip: '192.0.2.16' }])
})

test('reconcileDefaultPool keeps a range from which the last known good configuration still allocates', async (t) => {
  const { server, clock, getPool } = await start(t, [OTHER], [buildManagedPool([RANGE]), RESERVATION])
  server.apply(buildPoolObject('broken', ['not-an-address']))
  server.delete('AddressReservation', NAMESPACE, 'gateway')
  await clock.advance(10_000)
  server.apply(buildService('192.0.2.16'))
  await clock.advance(10)
  server.delete('IPAddressPool', NAMESPACE, 'broken')
  await clock.advance(20_000)
  assert.deepEqual(getPool(), [OTHER, RANGE])
  const service = server.objects.get(buildObjectKey('Service', 'shop', 'web'))
  assert.deepEqual(getNestedField(service, 'status', 'loadBalancer', 'ingress'), [{ ip: '192.0.2.16' }])
})

test('reconcileDefaultPool recreates deleted objects, but only while it may write', async (t) => {
  const { server, clock, state, getPool, getSpec } = await start(t, [RANGE])
  state.mayWrite = false
  for (const kind of ['IPAddressPool', 'L2Advertisement']) server.delete(kind, NAMESPACE, 'default')
  await clock.advance(2000)
  assert.equal(getPool(), undefined)
  state.mayWrite = true
  await clock.advance(2000)
  assert.deepEqual([getPool(), getSpec('L2Advertisement', 'ipAddressPools')], [[RANGE], ['default']])
  const pool = server.objects.get(buildObjectKey('IPAddressPool', NAMESPACE, 'default'))
  assert.equal(getNestedString(pool, 'metadata', 'labels', MANAGED_BY.key), MANAGED_BY.value)
})

test('reconcileDefaultPool retries failed writes, and warns only after 15 s', async (t) => {
  const { clock, state, getPool, getWarnings, listEvents } = await start(t, [RANGE], [], true)
  await clock.advance(10_000)
  assert.equal(getWarnings(), '')
  await clock.advance(30_000)
  assert.match(getWarnings(), /IPAddressPool default cannot be written: no webhook/)
  state.fails = false
  await clock.advance(12_000)
  assert.deepEqual([getPool(), getWarnings(), listEvents()], [[RANGE], '', ['defaultPoolNotApplied']])
})
