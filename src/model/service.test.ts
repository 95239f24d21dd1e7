// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject, ObjectMeta } from '../lib/kube-object.ts'
import { getAnnotation, hasAnnotation } from './annotations.ts'
import { isHandledClass, parseService, type Service, trimServiceForSpeaker } from './service.ts'

function buildService(spec: unknown, status: unknown = {}, given: Partial<ObjectMeta> = {}): KubeObject {
  const metadata = { name: 'web', namespace: 'default', labels: { app: 'web' }, annotations: { note: 'x' } }
  return {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { ...metadata, ...given },
    spec,
    status,
  }
}

function parseSpec(spec: unknown, fillDefaults = true): Service {
  const result = parseService(buildService(spec), { fillDefaults })
  assert.ok(result.ok, JSON.stringify(result))
  return result.service
}

test('parseService parses a Service as the API server returns it', () => {
  const spec = {
    type: 'LoadBalancer',
    clusterIP: '10.96.0.1',
    clusterIPs: ['10.96.0.1', 'fd00::1'],
    ipFamilies: ['IPv4', 'IPv6'],
    ipFamilyPolicy: 'PreferDualStack',
    externalTrafficPolicy: 'Local',
    healthCheckNodePort: 30001,
    loadBalancerClass: 'metallb.io/internal',
    loadBalancerIP: '192.0.2.9',
    selector: { app: 'web' },
    ports: [{ name: 'dns', protocol: 'UDP', port: 53, targetPort: 'dns', nodePort: 30002 }],
  }
  const status = { loadBalancer: { ingress: [{ ip: '192.0.2.1', ipMode: 'VIP' }, { hostname: 'lb.example.com' }] } }
  const given = { creationTimestamp: '2026-01-02T03:04:05Z', resourceVersion: '1234' }
  assert.deepEqual(parseService(buildService(spec, status, given), { fillDefaults: false }), {
    ok: true,
    service: {
      key: 'default/web',
      namespace: 'default',
      name: 'web',
      labels: { app: 'web' },
      annotations: { note: 'x' },
      createdMs: Date.UTC(2026, 0, 2, 3, 4, 5),
      version: '1234',
      type: 'LoadBalancer',
      loadBalancerClass: 'metallb.io/internal',
      ipFamilyPolicy: 'PreferDualStack',
      ipFamilies: ['ipv4', 'ipv6'],
      clusterFamilies: ['ipv4', 'ipv6'],
      headless: false,
      externalTrafficPolicy: 'Local',
      podSelector: { app: 'web' },
      ports: [{ protocol: 'UDP', port: 53 }],
      externalIps: [],
      loadBalancerIp: '192.0.2.9',
      healthCheckNodePort: 30001,
      ingress: [{ ip: '192.0.2.1' }, { ip: '' }],
    },
  })
})

test('parseService treats a healthCheckNodePort of 0 as unset', () => {
  assert.equal(parseSpec({ healthCheckNodePort: 0 }).healthCheckNodePort, null)
})

test('parseService applies defaults to unset fields', () => {
  const service = parseSpec(undefined, false)
  assert.deepEqual(
    [service.type, service.externalTrafficPolicy, service.ipFamilyPolicy, service.loadBalancerClass, service.createdMs],
    ['ClusterIP', 'Cluster', 'SingleStack', null, 0],
  )
  assert.deepEqual([service.ports, service.ingress, service.podSelector, service.clusterFamilies], [[], [], {}, []])
  assert.deepEqual(parseSpec({ ports: [{ port: 80 }] }).ports, [{ protocol: 'TCP', port: 80 }])
  assert.equal(parseSpec({ selector: null, type: '' }).type, 'ClusterIP')
})

/** Each case expects the cluster IP families for a Service from a file, and for a Service from the API server. */
const FAMILIES: readonly (readonly [string, object, readonly string[], readonly string[]])[] = [
  ['an empty spec', {}, ['ipv4'], []],
  ['RequireDualStack only', { ipFamilyPolicy: 'RequireDualStack' }, ['ipv4', 'ipv6'], []],
  ['PreferDualStack only', { ipFamilyPolicy: 'PreferDualStack' }, ['ipv4'], []],
  ['families', { ipFamilies: ['IPv6'] }, ['ipv6'], []],
  ['ipFamilies keep their order', { ipFamilies: ['IPv6', 'IPv4'] }, ['ipv6', 'ipv4'], []],
  ['clusterIPs keep their order', { clusterIPs: ['fd00::1', '10.0.0.1'] }, ['ipv6', 'ipv4'], ['ipv6', 'ipv4']],
  [
    'RequireDualStack with one family adds the other one second',
    { ipFamilies: ['IPv6'], ipFamilyPolicy: 'RequireDualStack' },
    ['ipv6', 'ipv4'],
    [],
  ],
  ['PreferDualStack with one family', { ipFamilies: ['IPv6'], ipFamilyPolicy: 'PreferDualStack' }, ['ipv6'], []],
  [
    'RequireDualStack with one cluster IP',
    { clusterIPs: ['10.0.0.1'], ipFamilyPolicy: 'RequireDualStack' },
    ['ipv4'],
    ['ipv4'],
  ],
  ['the singular clusterIP field', { clusterIP: 'fd00::1' }, ['ipv6'], ['ipv6']],
  [
    'ipFamilies override clusterIPs in a file',
    { ipFamilies: ['IPv4', 'IPv6'], clusterIPs: ['10.0.0.1'] },
    ['ipv4', 'ipv6'],
    ['ipv4'],
  ],
  ['headless', { clusterIP: 'None', ipFamilies: ['IPv4'] }, [], []],
  ['headless through clusterIPs', { clusterIPs: ['None'] }, [], []],
]
for (const [name, spec, fromFile, inCluster] of FAMILIES) {
  test(`parseService derives the cluster IP families: ${name}`, () => {
    assert.deepEqual(parseSpec(spec).clusterFamilies, fromFile)
    assert.deepEqual(parseSpec(spec, false).clusterFamilies, inCluster)
    assert.equal(parseSpec(spec).headless, name.startsWith('headless'))
  })
}

test('parseService infers RequireDualStack from two IP families, as Kubernetes does', () => {
  assert.equal(parseSpec({ ipFamilies: ['IPv4', 'IPv6'] }).ipFamilyPolicy, 'RequireDualStack')
  assert.equal(parseSpec({ clusterIPs: ['10.0.0.1', 'fd00::1'] }, false).ipFamilyPolicy, 'RequireDualStack')
})

/** Each case is a spec and a status with one invalid field, and the path of that field. */
const INVALID_FIELD_CASES: readonly (readonly [unknown, unknown, string])[] = [
  ['x', {}, 'spec'],
  [[], {}, 'spec'],
  [{ type: 7 }, {}, 'spec.type'],
  [{ type: 'Loadbalancer' }, {}, 'spec.type'],
  [{ loadBalancerClass: {} }, {}, 'spec.loadBalancerClass'],
  [{ ipFamilyPolicy: 'DualStack' }, {}, 'spec.ipFamilyPolicy'],
  [{ ipFamilies: 'IPv4' }, {}, 'spec.ipFamilies'],
  [{ ipFamilies: ['IPv4', 6] }, {}, 'spec.ipFamilies[1]'],
  [{ ipFamilies: ['constructor'] }, {}, 'spec.ipFamilies[0]'],
  [{ clusterIP: 10 }, {}, 'spec.clusterIP'],
  [{ clusterIP: 'some' }, {}, 'spec.clusterIP'],
  [{ clusterIPs: {} }, {}, 'spec.clusterIPs'],
  [{ clusterIPs: ['10.0.0.1', '10.0.0.256'] }, {}, 'spec.clusterIPs[1]'],
  [{ externalTrafficPolicy: 'local' }, {}, 'spec.externalTrafficPolicy'],
  [{ selector: ['app'] }, {}, 'spec.selector'],
  [{ selector: { app: 1 } }, {}, 'spec.selector'],
  [{ ports: { port: 80 } }, {}, 'spec.ports'],
  [{ ports: [{ port: 80 }, null] }, {}, 'spec.ports[1]'],
  [{ ports: [{ port: '80' }] }, {}, 'spec.ports[0].port'],
  [{ ports: [{ port: 0 }] }, {}, 'spec.ports[0].port'],
  [{ ports: [{ port: 65536 }] }, {}, 'spec.ports[0].port'],
  [{ ports: [{ port: 1.5 }] }, {}, 'spec.ports[0].port'],
  [{ ports: [{}] }, {}, 'spec.ports[0].port'],
  [{ ports: [{ port: 80, protocol: 'HTTP' }] }, {}, 'spec.ports[0].protocol'],
  [{ loadBalancerIP: [] }, {}, 'spec.loadBalancerIP'],
  [{ healthCheckNodePort: 'x' }, {}, 'spec.healthCheckNodePort'],
  [{}, 5, 'status'],
  [{}, { loadBalancer: [] }, 'status.loadBalancer'],
  [{}, { loadBalancer: { ingress: 'x' } }, 'status.loadBalancer.ingress'],
  [{}, { loadBalancer: { ingress: ['192.0.2.1'] } }, 'status.loadBalancer.ingress[0]'],
  [{}, { loadBalancer: { ingress: [{ ip: 1 }] } }, 'status.loadBalancer.ingress[0].ip'],
]
for (const [spec, status, field] of INVALID_FIELD_CASES) {
  test(`parseService rejects ${JSON.stringify({ spec, status })}`, () => {
    const result = parseService(buildService(spec, status), { fillDefaults: true })
    assert.ok(!result.ok)
    assert.deepEqual(
      result.problems.map((problem) => [problem.field, problem.code, problem.severity]),
      [[field, 'schema', 'error']],
    )
    assert.match(result.problems[0]?.message ?? '', /^this is .+, expected .+; correct it$/)
  })
}

test('trimServiceForSpeaker keeps announcement fields, unknown fields and unknown MetalLB annotations', () => {
  const spec = {
    type: 'LoadBalancer',
    loadBalancerClass: 'a',
    externalTrafficPolicy: 'Local',
    healthCheckNodePort: 3,
    new: 1,
  }
  const status = { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] } }
  const annotations = { 'metallb.io/allow-shared-ip': 'k', 'fleet.metallb.io/rank': '1', 'metallb.io/new': 'x' }
  const dropped = { 'metallb.io/address-pool': 'a', 'example.com/long': 'x' }
  const full = buildService(
    { ...spec, ports: [{ port: 80 }], selector: { app: 'web' }, clusterIPs: ['10.0.0.7'] },
    { ...status, conditions: [{ type: 'metallb.io/x' }] },
    { annotations: { ...annotations, ...dropped } },
  )
  assert.deepEqual(trimServiceForSpeaker(full), buildService(spec, status, { annotations }))
})

test('trimServiceForSpeaker keeps the first 100 TCP ports for connection forwarding', () => {
  const ports = Array.from({ length: 1000 }, (_, at) => ({ port: at + 1, ...(at < 5 && { protocol: 'UDP' }) }))
  assert.deepEqual(trimServiceForSpeaker(buildService({ ports }), { keepsPorts: true }).spec, {
    ports: ports.slice(5, 105),
  })
})

test('parseService ignores inherited properties', () => {
  const spec: unknown = JSON.parse('{"__proto__": {"type": "LoadBalancer"}, "selector": {"__proto__": "x"}}')
  assert.equal(parseSpec(spec).type, 'ClusterIP')
})

/** Each case is the value of --lb-class, the class of the Service, and whether the Service is handled. */
const CLASSES: readonly (readonly [readonly string[], string | undefined, boolean])[] = [
  [[], undefined, true],
  [[], 'metallb.io/internal', true],
  [[], 'example.com/other', false],
  [[], 'metallb.iox/internal', false],
  [['a'], undefined, false],
  [['a'], 'a', true],
  [['none', 'a'], undefined, true],
  [['none', 'a'], 'a', true],
  [['none', 'a'], 'metallb.io/internal', false],
  [['a', 'b'], 'b', true],
  [['a'], 'metallb.io/internal', false],
]
for (const [classes, loadBalancerClass, expected] of CLASSES) {
  test(`isHandledClass with --lb-class ${classes.join(',') || 'unset'} treats class ${loadBalancerClass ?? 'unset'} as ${expected ? 'handled' : 'foreign'}`, () => {
    assert.equal(isHandledClass(classes, parseSpec({ loadBalancerClass })), expected)
  })
}

/** Each case has the annotations and the expected value of address-pool. */
const ANNOTATIONS: readonly (readonly [string, Record<string, string>, string | undefined])[] = [
  ['returns undefined without either key', {}, undefined],
  ['reads the current key', { 'metallb.io/address-pool': 'a' }, 'a'],
  ['reads the legacy key', { 'metallb.universe.tf/address-pool': 'b' }, 'b'],
  ['prefers the current key', { 'metallb.universe.tf/address-pool': 'b', 'metallb.io/address-pool': 'a' }, 'a'],
  [
    'prefers the current key even if it is empty',
    { 'metallb.universe.tf/address-pool': 'b', 'metallb.io/address-pool': '' },
    '',
  ],
]
for (const [name, annotations, expected] of ANNOTATIONS) {
  test(`getAnnotation ${name}`, () => {
    assert.equal(getAnnotation({ annotations }, 'address-pool'), expected)
    assert.equal(hasAnnotation({ annotations }, 'address-pool'), expected !== undefined)
  })
}

test('parseService parses 10,000 Services in under 300 ms', () => {
  const serviceObject = buildService({
    type: 'LoadBalancer',
    clusterIPs: ['10.96.0.1'],
    selector: { app: 'web' },
    ports: [{ port: 80, protocol: 'TCP' }],
  })
  // Measure CPU time, which excludes other processes. They still slow this one down, so use the best of five rounds.
  const rounds = [1, 2, 3, 4, 5].map(() => {
    const before = process.threadCpuUsage()
    for (let i = 0; i < 10_000; i++) parseService(serviceObject, { fillDefaults: false })
    return process.threadCpuUsage(before).user
  })
  assert.ok(Math.min(...rounds) < 300_000)
})
