// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildPool } from '../../test/framework/builders/ipam/parsed-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { PoolIndex } from '../model/pool/pool-index.ts'
import { ServiceCache } from './service-cache.ts'

const buildService = (name: string, spec: object = {}): KubeObject => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: {
    name,
    namespace: 'default',
    labels: { app: name },
    annotations: { 'metallb.io/allow-shared-ip': 'k', 'example.com/long': 'text' },
  },
  spec: { type: 'LoadBalancer', ports: [{ port: 80 }], selector: { app: name }, ...spec },
})
type EndpointSpec = Readonly<{ node?: string; ready?: boolean; ip?: string }>
const buildSlice = (name: string, owner: string, ...endpoints: readonly EndpointSpec[]): KubeObject => ({
  apiVersion: 'discovery.k8s.io/v1',
  kind: 'EndpointSlice',
  metadata: { name, namespace: 'default', labels: { 'kubernetes.io/service-name': owner }, annotations: {} },
  endpoints: endpoints.map(({ node, ready = true, ip = '10.0.0.1' }) => ({
    addresses: [ip],
    conditions: { ready },
    ...(node === undefined ? {} : { nodeName: node }),
  })),
})
const createCache = (...objects: readonly KubeObject[]): ServiceCache => {
  const serviceCache = new ServiceCache({ classes: [] })
  for (const object of objects) serviceCache.apply({ type: 'applied', object })
  return serviceCache
}
const formatEndpoints = (serviceCache: ServiceCache, key: string) =>
  serviceCache.get(key)?.endpoints.map(({ nodeName, canServe }) => `${nodeName} ${canServe}`)

const A = { node: 'a' }
const CHANGES: Readonly<{
  name: string
  object: KubeObject
  type: 'applied' | 'deleted'
  affected: readonly string[]
  serving: readonly string[]
}>[] = [
  {
    name: 'the same slice is applied again',
    object: buildSlice('s', 'web', A),
    type: 'applied',
    affected: [],
    serving: ['a true'],
  },
  {
    name: 'the endpoint changes its address',
    object: buildSlice('s', 'web', { node: 'a', ip: '10.0.0.9' }),
    type: 'applied',
    affected: [],
    serving: ['a true'],
  },
  {
    name: 'a second endpoint appears on the same node',
    object: buildSlice('s', 'web', A, { node: 'a', ip: '10.0.0.2' }),
    type: 'applied',
    affected: [],
    serving: ['a true'],
  },
  {
    name: 'the endpoint becomes unready',
    object: buildSlice('s', 'web', { node: 'a', ready: false }),
    type: 'applied',
    affected: ['default/web'],
    serving: ['a false'],
  },
  {
    name: 'the endpoint moves to another node',
    object: buildSlice('s', 'web', { node: 'b' }),
    type: 'applied',
    affected: ['default/web'],
    serving: ['b true'],
  },
  {
    name: 'the endpoint loses its nodeName',
    object: buildSlice('s', 'web', {}),
    type: 'applied',
    affected: ['default/web'],
    serving: ['null true'],
  },
  {
    name: 'a second slice is added',
    object: buildSlice('t', 'web', { node: 'b' }),
    type: 'applied',
    affected: ['default/web'],
    serving: ['a true', 'b true'],
  },
  { name: 'gone', object: buildSlice('s', 'web', A), type: 'deleted', affected: ['default/web'], serving: [] },
  {
    name: 'the slice moves to another managed Service',
    object: buildSlice('s', 'api', A),
    type: 'applied',
    affected: ['default/web', 'default/api'],
    serving: [],
  },
  {
    name: 'the slice moves to an unmanaged Service',
    object: buildSlice('s', 'other', A),
    type: 'applied',
    affected: ['default/web'],
    serving: [],
  },
  {
    name: 'a slice of an unmanaged Service is added',
    object: buildSlice('u', 'other', A),
    type: 'applied',
    affected: [],
    serving: ['a true'],
  },
]
for (const { name, object, type, affected, serving } of CHANGES) {
  test(`ServiceCache reports the affected Services and their endpoints after an EndpointSlice event: ${name}`, () => {
    const serviceCache = createCache(buildService('web'), buildService('api'), buildSlice('s', 'web', A))
    assert.deepEqual(serviceCache.apply({ type, object }), affected)
    assert.deepEqual(formatEndpoints(serviceCache, 'default/web'), serving)
  })
}

test('ServiceCache attaches EndpointSlices that arrived before the Service became a LoadBalancer', () => {
  const serviceCache = createCache(buildSlice('s', 'web', A), buildService('web'))
  assert.deepEqual(formatEndpoints(serviceCache, 'default/web'), ['a true'])
})

test('ServiceCache shares one endpoint list between equivalent EndpointSlices', () => {
  const serviceCache = createCache(
    buildService('web'),
    buildService('api'),
    buildSlice('s', 'web', A),
    buildSlice('t', 'api', A),
  )
  assert.equal(serviceCache.get('default/web')?.endpoints, serviceCache.get('default/api')?.endpoints)
})

test('ServiceCache exposes the addresses of a Service of another class only in pools that list that class', () => {
  const ingress = ['198.51.100.1', '192.0.2.1', '203.0.113.1'].map((ip) => ({ ip }))
  const serviceCache = createCache({
    ...buildService('gw', { loadBalancerClass: 'other' }),
    status: { loadBalancer: { ingress } },
  })
  const getIngressWithClasses = (...announceClasses: string[]) => {
    serviceCache.setPools(
      new PoolIndex([buildPool('a', '198.51.100.0/24'), buildPool('b', '192.0.2.0/24', { announceClasses })]),
    )
    return serviceCache.get('default/gw')?.service.ingress
  }
  assert.deepEqual(
    [getIngressWithClasses(), getIngressWithClasses('third'), getIngressWithClasses('other')],
    [undefined, undefined, [{ ip: '192.0.2.1' }]],
  )
})

const withIngress = (object: KubeObject, ip: string) => ({ ...object, status: { loadBalancer: { ingress: [{ ip }] } } })

test('ServiceCache hides a Service of another class while a managed Service has the same address, in either order', () => {
  const web = withIngress(buildService('web'), 'fd00::1')
  const gateway = withIngress(buildService('gw', { loadBalancerClass: 'other' }), 'FD00:0::1')
  const serviceCache = createCache(gateway, web)
  serviceCache.setPools(new PoolIndex([buildPool('a', 'fd00::/64', { announceClasses: ['other'] })]))
  const listCachedKeys = () => [...serviceCache.keys()].filter((key) => serviceCache.get(key)).join()
  assert.equal(listCachedKeys(), 'default/web')
  assert.deepEqual(serviceCache.apply({ type: 'deleted', object: web }), ['default/web', 'default/gw'])
  assert.equal(listCachedKeys(), 'default/gw')
  assert.deepEqual(serviceCache.apply({ type: 'applied', object: web }), ['default/web', 'default/gw'])
  assert.equal(listCachedKeys(), 'default/web')
})

test('ServiceCache.hasAddress tracks the addresses of Services of any class', () => {
  const serviceCache = new ServiceCache({ classes: [] })
  const status = { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } }
  const [managed, other] = [buildService('ours'), buildService('other', { loadBalancerClass: 'example.com/other' })]
  const results = (
    [
      { type: 'applied', object: { ...managed, status } },
      { type: 'applied', object: { ...other, status } },
      { type: 'applied', object: managed },
      { type: 'deleted', object: other },
    ] as const
  ).map((event) => {
    serviceCache.apply(event)
    return serviceCache.hasAddress('192.0.2.1')
  })
  assert.deepEqual(results, [true, true, true, false])
})

test('ServiceCache keeps the address of each endpoint only on request', () => {
  const objects = [
    buildService('web'),
    buildSlice('s', 'web', { node: 'a', ip: '10.0.0.1' }, { node: 'a', ip: '10.0.0.2' }),
    buildSlice('t', 'web', { node: 'b', ip: '10.0.0.3' }),
  ]
  const serviceCache = new ServiceCache({ classes: [], keepsPodAddresses: true })

  for (const object of objects) serviceCache.apply({ type: 'applied', object })

  assert.deepEqual(formatEndpoints(serviceCache, 'default/web'), ['a true', 'a true', 'b true'])
  assert.deepEqual(serviceCache.get('default/web')?.listPodAddresses?.(), ['10.0.0.1', '10.0.0.2', '10.0.0.3'])
  assert.equal(createCache(...objects).get('default/web')?.listPodAddresses, undefined)
})

test('ServiceCache replans a Service whose Pod has a new address, if it keeps the addresses', () => {
  const serviceCache = new ServiceCache({ classes: [], keepsPodAddresses: true })
  const applyPod = (ip: string) => serviceCache.apply({ type: 'applied', object: buildSlice('s', 'web', { ...A, ip }) })
  serviceCache.apply({ type: 'applied', object: buildService('web') })
  applyPod('10.0.0.1')

  assert.deepEqual(applyPod('10.0.0.1'), [])
  assert.deepEqual(applyPod('10.0.0.2'), ['default/web'])
})
