// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pool } from '../../../test/ipam/objects.ts'
import type { KubeObject } from '../../lib/object.ts'
import { PoolIndex } from '../../model/pool-index.ts'
import { Catalog } from './catalog.ts'

const service = (name: string, spec: object = {}): KubeObject => ({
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
type Ready = Readonly<{ node?: string; ready?: boolean; ip?: string }>
const slice = (name: string, owner: string, ...endpoints: readonly Ready[]): KubeObject => ({
  apiVersion: 'discovery.k8s.io/v1',
  kind: 'EndpointSlice',
  metadata: { name, namespace: 'default', labels: { 'kubernetes.io/service-name': owner }, annotations: {} },
  endpoints: endpoints.map(({ node, ready = true, ip = '10.0.0.1' }) => ({
    addresses: [ip],
    conditions: { ready },
    ...(node === undefined ? {} : { nodeName: node }),
  })),
})
const filled = (...objects: readonly KubeObject[]): Catalog => {
  const catalog = new Catalog({ classes: [] })
  for (const object of objects) catalog.apply({ type: 'applied', object })
  return catalog
}
const whatServes = (catalog: Catalog, key: string) =>
  catalog.get(key)?.endpoints.map(({ nodeName, canServe }) => `${nodeName} ${canServe}`)

const A = { node: 'a' }
const CHANGES: [string, KubeObject, 'applied' | 'deleted', readonly string[], readonly string[]][] = [
  ['the same slice is applied again', slice('s', 'web', A), 'applied', [], ['a true']],
  ['the endpoint changes its address', slice('s', 'web', { node: 'a', ip: '10.0.0.9' }), 'applied', [], ['a true']],
  [
    'a second endpoint appears on the same node',
    slice('s', 'web', A, { node: 'a', ip: '10.0.0.2' }),
    'applied',
    [],
    ['a true'],
  ],
  [
    'the endpoint becomes unready',
    slice('s', 'web', { node: 'a', ready: false }),
    'applied',
    ['default/web'],
    ['a false'],
  ],
  ['the endpoint moves to another node', slice('s', 'web', { node: 'b' }), 'applied', ['default/web'], ['b true']],
  ['the endpoint loses its nodeName', slice('s', 'web', {}), 'applied', ['default/web'], ['null true']],
  ['a second slice is added', slice('t', 'web', { node: 'b' }), 'applied', ['default/web'], ['a true', 'b true']],
  ['gone', slice('s', 'web', A), 'deleted', ['default/web'], []],
  ['the slice moves to another managed Service', slice('s', 'api', A), 'applied', ['default/web', 'default/api'], []],
  ['the slice moves to an unmanaged Service', slice('s', 'other', A), 'applied', ['default/web'], []],
  ['a slice of an unmanaged Service is added', slice('u', 'other', A), 'applied', [], ['a true']],
]
for (const [name, object, type, touched, serving] of CHANGES) {
  test(`ServiceCache reports the affected Services and their endpoints after an EndpointSlice event: ${name}`, () => {
    const catalog = filled(service('web'), service('api'), slice('s', 'web', A))
    assert.deepEqual(catalog.apply({ type, object }), touched)
    assert.deepEqual(whatServes(catalog, 'default/web'), serving)
  })
}

test('ServiceCache attaches EndpointSlices that arrived before the Service became a LoadBalancer', () => {
  const catalog = filled(slice('s', 'web', A), service('web'))
  assert.deepEqual(whatServes(catalog, 'default/web'), ['a true'])
})

test('ServiceCache shares one endpoint list between equivalent EndpointSlices', () => {
  const catalog = filled(service('web'), service('api'), slice('s', 'web', A), slice('t', 'api', A))
  assert.equal(catalog.get('default/web')?.endpoints, catalog.get('default/api')?.endpoints)
})

test('ServiceCache exposes the addresses of a Service of another class only in pools that list that class', () => {
  const ingress = ['198.51.100.1', '192.0.2.1', '203.0.113.1'].map((ip) => ({ ip }))
  const catalog = filled({ ...service('gw', { loadBalancerClass: 'other' }), status: { loadBalancer: { ingress } } })
  const knownWith = (...announceClasses: string[]) => {
    catalog.setPools(new PoolIndex([pool('a', '198.51.100.0/24'), pool('b', '192.0.2.0/24', { announceClasses })]))
    return catalog.get('default/gw')?.service.ingress
  }
  assert.deepEqual([knownWith(), knownWith('third'), knownWith('other')], [undefined, undefined, [{ ip: '192.0.2.1' }]])
})

const having = (object: KubeObject, ip: string) => ({ ...object, status: { loadBalancer: { ingress: [{ ip }] } } })

test('ServiceCache hides a Service of another class while a managed Service has the same address, in either order', () => {
  const web = having(service('web'), 'fd00::1')
  const gateway = having(service('gw', { loadBalancerClass: 'other' }), 'FD00:0::1')
  const catalog = filled(gateway, web)
  catalog.setPools(new PoolIndex([pool('a', 'fd00::/64', { announceClasses: ['other'] })]))
  const known = () => [...catalog.keys()].filter((key) => catalog.get(key)).join()
  assert.equal(known(), 'default/web')
  assert.deepEqual(catalog.apply({ type: 'deleted', object: web }), ['default/web', 'default/gw'])
  assert.equal(known(), 'default/gw')
  assert.deepEqual(catalog.apply({ type: 'applied', object: web }), ['default/web', 'default/gw'])
  assert.equal(known(), 'default/web')
})

test('ServiceCache.hasAddress tracks the addresses of Services of any class', () => {
  const catalog = new Catalog({ classes: [] })
  const status = { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } }
  const [ours, other] = [service('ours'), service('other', { loadBalancerClass: 'example.com/other' })]
  const results = (
    [
      { type: 'applied', object: { ...ours, status } },
      { type: 'applied', object: { ...other, status } },
      { type: 'applied', object: ours },
      { type: 'deleted', object: other },
    ] as const
  ).map((event) => {
    catalog.apply(event)
    return catalog.hasAddress('192.0.2.1')
  })
  assert.deepEqual(results, [true, true, true, false])
})
