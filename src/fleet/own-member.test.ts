// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../lib/ip.ts'
import type { KubeObject } from '../lib/object.ts'
import type { Endpoint } from '../model/endpoint.ts'
import { ownMember, servingEndpoints } from './own-member.ts'

const [ONE, SIX] = [parseIp('10.0.0.1'), parseIp('2001:db8::2')]
assert.ok(ONE && SIX)
const NODES = new Map([
  ['n1', ONE],
  ['n2', SIX],
])
const on = (nodeName: string | null, fields: Partial<Endpoint> = {}): Endpoint => {
  return { nodeName, canServe: true, addresses: 1, ...fields }
}
const PORTS = [
  { port: 80, nodePort: 30080 },
  { port: 8080, nodePort: 30081 },
]

function service(ports: readonly object[], status: object = {}): KubeObject {
  const metadata = { name: 'demo', namespace: 'default', labels: {}, annotations: {} }
  return { apiVersion: 'v1', kind: 'Service', metadata, spec: { type: 'LoadBalancer', ports }, status }
}

/** Each case has a name, the health check port, the Service ports, the endpoints, and the expected probe addresses. */
const CASES: readonly (readonly [string, number | null, readonly object[], readonly Endpoint[], readonly string[]])[] =
  [
    ['uses the node port of the first Service port by default', null, PORTS, [on('n1')], ['10.0.0.1:30080']],
    ['uses the node port of the configured Service port', 8080, PORTS, [on('n1')], ['10.0.0.1:30081']],
    ['is empty if the Service does not have the configured port', 443, PORTS, [on('n1')], []],
    ['is empty without node ports', null, [{ port: 80 }], [on('n1')], []],
    [
      'lists each node once, sorted by name',
      null,
      PORTS,
      [on('n2'), on('n1'), on('n1')],
      ['10.0.0.1:30080', '[2001:db8::2]:30080'],
    ],
    [
      'omits nodes whose endpoints cannot serve',
      null,
      PORTS,
      [on('n1', { canServe: false }), on('n2')],
      ['[2001:db8::2]:30080'],
    ],
    ['omits endpoints that are not on a known node', null, PORTS, [on(null), on('n3')], []],
  ]
const SHARED = { isStrict: false, address: ONE, healthCheck: null }
for (const [name, port, ports, endpoints, expected] of CASES) {
  test(`buildLocalMember: the probe address list ${name}`, () => {
    const probe = { type: 'tcp', port } as const
    const healthCheck = { probe, intervalMs: 5000, timeoutMs: 1000, passes: 2, fails: 3 }
    const global = { ...SHARED, healthCheck }
    assert.deepEqual(ownMember({ service: service(ports), endpoints, nodes: NODES, global })?.probeAt, expected)
  })
}

for (const [numbers, expected] of [
  [[80, 443], 443],
  [[8443, 80], 8443],
] as const) {
  test(`buildLocalMember defaults an HTTPS health check to port ${expected} of the ports ${numbers.join(' and ')}`, () => {
    const probe = { type: 'https', path: '/', host: null, port: null } as const
    const global = { ...SHARED, healthCheck: { probe, intervalMs: 5000, timeoutMs: 1000, passes: 2, fails: 3 } }
    const ports = numbers.map((port) => ({ port, nodePort: 30_000 + port }))
    const own = ownMember({ service: service(ports), endpoints: [on('n1')], nodes: NODES, global })
    assert.deepEqual(own?.probeAt, [`10.0.0.1:${30_000 + expected}`])
  })
}

test('buildLocalMember uses the load balancer addresses for probes if each cluster has a separate address', () => {
  const healthCheck = {
    probe: { type: 'tcp', port: 8080 },
    intervalMs: 5000,
    timeoutMs: 1000,
    passes: 2,
    fails: 3,
  } as const
  const served = service(PORTS, { loadBalancer: { ingress: [{ ip: '192.0.2.7' }, { ip: '2001:db8::7' }] } })
  const own = ownMember({
    service: served,
    endpoints: [],
    nodes: NODES,
    global: { isStrict: false, address: null, healthCheck },
  })
  assert.deepEqual(own?.probeAt, ['192.0.2.7:8080', '[2001:db8::7]:8080'])
})

test('buildLocalMember takes the allocation error from the AddressAssigned condition', () => {
  const condition = { type: 'metallb.io/AddressAssigned', status: 'False', reason: 'addressInNoPool', message: 'no' }
  const scene = { endpoints: [], nodes: NODES, global: SHARED }
  const refused = ownMember({ ...scene, service: service(PORTS, { conditions: [condition] }) })
  assert.deepEqual(refused, {
    type: 'LoadBalancer',
    ips: [],
    refusal: { code: 'addressInNoPool', message: 'no' },
    silence: null,
    ports: [80, 8080],
    probeAt: [],
  })
  const served = ownMember({ ...scene, service: service(PORTS, { loadBalancer: { ingress: [{ ip: '10.0.0.1' }] } }) })
  assert.deepEqual(served?.ips, [ONE])
})

for (const [reason, expected] of [
  ['noPeer', 'no session'],
  ['clusterWithdrawn', null],
] as const) {
  test(`buildLocalMember reports Announced=False unless the cluster has withdrawn the address (reason ${reason})`, () => {
    const condition = { type: 'metallb.io/Announced', status: 'False', reason, message: 'no session' }
    const scene = {
      endpoints: [],
      nodes: NODES,
      global: SHARED,
      service: service(PORTS, { conditions: [condition] }),
    }
    assert.equal(ownMember(scene)?.silence, expected)
  })
}

test('countServingEndpoints counts only endpoints that can serve and have an address', () => {
  assert.equal(servingEndpoints([on('n1'), on('n1', { canServe: false }), on('n2', { addresses: 0 })]), 1)
})
