// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakeCommandContext } from '../../../test/framework/fake/cli-context.ts'
import { ENDPOINT_SLICES, EVENTS, SERVICES } from '../../kube/api-resources.ts'
import { buildTenantExplanation, explainServiceAsTenant } from './tenant-service.ts'

const NAME = { namespace: 'shop', name: 'web' }
const LOAD_BALANCER = { ingress: [{ ip: '192.0.2.1' }] }
const ASSIGNED = {
  lastTransitionTime: '2026-12-01T12:00:00Z',
  type: 'metallb.io/AddressAssigned',
  status: 'True',
  reason: 'Assigned',
  message: 'from pool lan',
}
const READY = { addresses: ['10.244.0.1'], targetRef: { name: 'web-1' } }
const HEALTHY_STATUS = { loadBalancer: LOAD_BALANCER, conditions: [ASSIGNED] }

const CASES = [
  { name: 'a healthy Service', summary: 'it has 192.0.2.1, and no problem is reported', isUnhealthy: false },
  {
    name: 'a ClusterIP Service',
    spec: { type: 'ClusterIP' },
    status: {},
    summary: 'it has type ClusterIP, but only a LoadBalancer Service gets an address',
  },
  {
    name: 'a failed allocation',
    status: { conditions: [{ ...ASSIGNED, status: 'False', reason: 'PoolExhausted', message: 'pool lan is full' }] },
    summary: 'it has no address. pool lan is full',
    code: 'poolExhausted',
  },
  {
    name: 'a Service that no controller has seen',
    status: {},
    summary: 'it has no address, and no reason is reported. Ask an administrator whether a controller is running.',
  },
  {
    name: 'a Service that is not announced',
    status: {
      loadBalancer: LOAD_BALANCER,
      conditions: [
        { ...ASSIGNED, type: 'metallb.io/Announced', status: 'False', reason: 'noEndpoints', message: 'no endpoints' },
      ],
    },
    summary: 'it has 192.0.2.1, but is not announced. no endpoints',
    code: 'noEndpoints',
  },
  {
    name: 'a Service whose pool another program advertises',
    status: {
      loadBalancer: LOAD_BALANCER,
      conditions: [
        { ...ASSIGNED, type: 'metallb.io/Announced', status: 'False', reason: 'AdvertisedExternally', message: 'm' },
      ],
    },
    summary: 'it has 192.0.2.1, and no problem is reported',
    isUnhealthy: false,
  },
  {
    name: 'a Service that keeps its address despite an invalid request',
    status: { loadBalancer: LOAD_BALANCER, conditions: [{ ...ASSIGNED, reason: 'UnknownPool', message: 'no pool x' }] },
    summary: 'it keeps 192.0.2.1, but has a problem. no pool x',
    code: 'unknownPool',
  },
  {
    name: 'a Service without a ready endpoint',
    endpoints: [{ ...READY, conditions: { ready: false } }],
    summary: 'it has 192.0.2.1, but no ready endpoint',
  },
]
for (const { name, spec = { type: 'LoadBalancer' }, status = HEALTHY_STATUS, endpoints = [READY], ...rest } of CASES) {
  test(`buildTenantExplanation explains ${name}`, () => {
    const view = {
      service: { spec, status },
      endpointSlices: [{ addressType: 'IPv4', endpoints }],
      events: [],
      missingPermissions: [],
    }
    const { summary, code, isUnhealthy } = buildTenantExplanation('shop/web', view, 0)
    assert.deepEqual({ summary, code, isUnhealthy }, { code: null, isUnhealthy: true, ...rest })
  })
}

test('buildTenantExplanation reports no problem for a Service that is announced without endpoints', () => {
  const metadata = { annotations: { 'metallb.io/announce-without-endpoints': 'true' } }
  const service = { metadata, spec: { type: 'LoadBalancer' }, status: HEALTHY_STATUS }
  const { isUnhealthy, steps } = buildTenantExplanation(
    'shop/web',
    { service, endpointSlices: [], events: [], missingPermissions: [] },
    0,
  )
  assert.equal(isUnhealthy, false)
  assert.ok(steps.every(({ facts }) => facts.every(({ ok }) => ok !== false)))
  assert.partialDeepStrictEqual(
    steps.flatMap(({ facts }) => facts),
    [{ text: 'the Service asks to be announced even without a ready endpoint (kube-proxy then rejects connections)' }],
  )
})

function createContext(): FakeCommandContext {
  const context = new FakeCommandContext()
  const service = { metadata: { ...NAME, uid: 'new' }, spec: { type: 'LoadBalancer' }, status: HEALTHY_STATUS }
  context.cluster.api.put(SERVICES, service)
  return context
}

test("explainServiceAsTenant reads only the Service's namespace, and shows the bounded Events of this Service", async () => {
  const { cluster, clock } = createContext()
  for (const [uid, message] of Object.entries({ old: 'of a deleted Service', new: 'x'.repeat(5000) })) {
    const metadata = { namespace: 'shop', name: uid }
    const involvedObject = { kind: 'Service', name: 'web', uid }
    cluster.api.put(EVENTS, { metadata, involvedObject, reason: 'R', message, lastTimestamp: '2026-01-01T00:00:00Z' })
    const labels = { 'kubernetes.io/service-name': 'web' }
    cluster.api.put(ENDPOINT_SLICES, { metadata: { ...metadata, labels }, endpoints: [READY] })
  }
  const { history, steps } = await explainServiceAsTenant(cluster, NAME, clock)
  assert.deepEqual(history, [{ at: '2026-01-01T00:00:00.000Z', message: `R: ${'x'.repeat(1000)}` }])
  assert.equal(steps.find(({ title }) => title === 'Endpoints')?.facts[0]?.text, '1 of 1 ready')
  assert.deepEqual(new Set(cluster.api.requests.map(({ namespace }) => namespace)), new Set(['shop']))
})

test('explainServiceAsTenant says how often an Event was repeated, and since when', async () => {
  const { cluster, clock } = createContext()
  const times = { count: 3, firstTimestamp: '2026-01-01T00:00:00Z', lastTimestamp: '2026-01-01T00:05:00Z' }
  const involvedObject = { kind: 'Service', name: 'web' }
  cluster.api.put(EVENTS, { metadata: NAME, involvedObject, reason: 'R', message: 'm', ...times })
  const { history } = await explainServiceAsTenant(cluster, NAME, clock)
  assert.equal(history[0]?.message, 'R: m (3 times since 2026-01-01 00:00:00 UTC)')
})

test('explainServiceAsTenant names a missing permission instead of reporting that there are no endpoints', async () => {
  const { cluster, clock } = createContext()
  cluster.api.fail({ resource: 'endpointslices' }, 'forbidden')
  const { steps } = await explainServiceAsTenant(cluster, NAME, clock)
  assert.deepEqual(
    steps.map(({ title }) => title),
    ['Address', 'Announcement', 'Not checked'],
  )
  assert.match(steps.at(-1)?.facts.at(-1)?.text ?? '', /list endpointslices\.discovery\.k8s\.io in namespace shop/)
})

test('explainServiceAsTenant reports a Service that does not exist', async () => {
  const { cluster, clock } = createContext()
  const { found, summary } = await explainServiceAsTenant(cluster, { ...NAME, name: 'other' }, clock)
  assert.deepEqual([found, summary], [false, 'Service shop/other does not exist'])
})
