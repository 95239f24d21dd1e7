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

/** Name, port of the health check, ports of the Service, endpoints, and where others probe. */
const CASES: readonly (readonly [string, number | null, readonly object[], readonly Endpoint[], readonly string[]])[] =
  [
    ['the first port', null, PORTS, [on('n1')], ['10.0.0.1:30080']],
    ['another port', 8080, PORTS, [on('n1')], ['10.0.0.1:30081']],
    ['a port that the Service does not have', 443, PORTS, [on('n1')], []],
    ['no node ports', null, [{ port: 80 }], [on('n1')], []],
    ['each node once, by name', null, PORTS, [on('n2'), on('n1'), on('n1')], ['10.0.0.1:30080', '[2001:db8::2]:30080']],
    ['an endpoint that cannot serve', null, PORTS, [on('n1', { canServe: false }), on('n2')], ['[2001:db8::2]:30080']],
    ['endpoints outside the nodes', null, PORTS, [on(null), on('n3')], []],
  ]
const SHARED = { isStrict: false, address: ONE, healthCheck: null }
for (const [name, port, ports, endpoints, expected] of CASES) {
  test(`where others probe: ${name}`, () => {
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
  test(`HTTPS without a port goes to ${expected} of ${numbers.join(' and ')}`, () => {
    const probe = { type: 'https', path: '/', host: null, port: null } as const
    const global = { ...SHARED, healthCheck: { probe, intervalMs: 5000, timeoutMs: 1000, passes: 2, fails: 3 } }
    const ports = numbers.map((port) => ({ port, nodePort: 30_000 + port }))
    const own = ownMember({ service: service(ports), endpoints: [on('n1')], nodes: NODES, global })
    assert.deepEqual(own?.probeAt, [`10.0.0.1:${30_000 + expected}`])
  })
}

test('a cluster with an address of its own is probed there', () => {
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

test('the controller says why there is no address', () => {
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
  test(`no node announces it: ${reason}`, () => {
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

test('endpoints that can serve are counted', () => {
  assert.equal(servingEndpoints([on('n1'), on('n1', { canServe: false }), on('n2', { addresses: 0 })]), 1)
})
