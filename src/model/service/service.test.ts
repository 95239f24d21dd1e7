// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KubeObject, ObjectMeta } from '../../lib/kube-object.ts'
import { isHandledLoadBalancerClass, parseService, type Service, trimServiceForSpeaker } from './service.ts'
import { getAnnotation, hasAnnotation } from './service-annotations.ts'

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
const FAMILIES: readonly Readonly<{
  name: string
  spec: object
  fromFile: readonly string[]
  inCluster: readonly string[]
}>[] = [
  { name: 'an empty spec', spec: {}, fromFile: ['ipv4'], inCluster: [] },
  {
    name: 'RequireDualStack only',
    spec: { ipFamilyPolicy: 'RequireDualStack' },
    fromFile: ['ipv4', 'ipv6'],
    inCluster: [],
  },
  { name: 'PreferDualStack only', spec: { ipFamilyPolicy: 'PreferDualStack' }, fromFile: ['ipv4'], inCluster: [] },
  { name: 'families', spec: { ipFamilies: ['IPv6'] }, fromFile: ['ipv6'], inCluster: [] },
  {
    name: 'ipFamilies keep their order',
    spec: { ipFamilies: ['IPv6', 'IPv4'] },
    fromFile: ['ipv6', 'ipv4'],
    inCluster: [],
  },
  {
    name: 'clusterIPs keep their order',
    spec: { clusterIPs: ['fd00::1', '10.0.0.1'] },
    fromFile: ['ipv6', 'ipv4'],
    inCluster: ['ipv6', 'ipv4'],
  },
  {
    name: 'RequireDualStack with one family adds the other one second',
    spec: { ipFamilies: ['IPv6'], ipFamilyPolicy: 'RequireDualStack' },
    fromFile: ['ipv6', 'ipv4'],
    inCluster: [],
  },
  {
    name: 'PreferDualStack with one family',
    spec: { ipFamilies: ['IPv6'], ipFamilyPolicy: 'PreferDualStack' },
    fromFile: ['ipv6'],
    inCluster: [],
  },
  {
    name: 'RequireDualStack with one cluster IP',
    spec: { clusterIPs: ['10.0.0.1'], ipFamilyPolicy: 'RequireDualStack' },
    fromFile: ['ipv4'],
    inCluster: ['ipv4'],
  },
  { name: 'the singular clusterIP field', spec: { clusterIP: 'fd00::1' }, fromFile: ['ipv6'], inCluster: ['ipv6'] },
  {
    name: 'ipFamilies override clusterIPs in a file',
    spec: { ipFamilies: ['IPv4', 'IPv6'], clusterIPs: ['10.0.0.1'] },
    fromFile: ['ipv4', 'ipv6'],
    inCluster: ['ipv4'],
  },
  { name: 'headless', spec: { clusterIP: 'None', ipFamilies: ['IPv4'] }, fromFile: [], inCluster: [] },
  { name: 'headless through clusterIPs', spec: { clusterIPs: ['None'] }, fromFile: [], inCluster: [] },
]
for (const { name, spec, fromFile, inCluster } of FAMILIES) {
  test(`parseService derives the IP families of a Service's cluster IPs: ${name}`, () => {
    assert.deepEqual(parseSpec(spec).clusterFamilies, fromFile)
    assert.deepEqual(parseSpec(spec, false).clusterFamilies, inCluster)
    assert.equal(parseSpec(spec).headless, name.startsWith('headless'))
  })
}

test('parseService infers RequireDualStack from two IP families, as Kubernetes does', () => {
  assert.equal(parseSpec({ ipFamilies: ['IPv4', 'IPv6'] }).ipFamilyPolicy, 'RequireDualStack')
  assert.equal(parseSpec({ clusterIPs: ['10.0.0.1', 'fd00::1'] }, false).ipFamilyPolicy, 'RequireDualStack')
})

const INVALID_FIELD_CASES: readonly Readonly<{ spec: unknown; status: unknown; field: string }>[] = [
  { spec: 'x', status: {}, field: 'spec' },
  { spec: [], status: {}, field: 'spec' },
  { spec: { type: 7 }, status: {}, field: 'spec.type' },
  { spec: { type: 'Loadbalancer' }, status: {}, field: 'spec.type' },
  { spec: { loadBalancerClass: {} }, status: {}, field: 'spec.loadBalancerClass' },
  { spec: { ipFamilyPolicy: 'DualStack' }, status: {}, field: 'spec.ipFamilyPolicy' },
  { spec: { ipFamilies: 'IPv4' }, status: {}, field: 'spec.ipFamilies' },
  { spec: { ipFamilies: ['IPv4', 6] }, status: {}, field: 'spec.ipFamilies[1]' },
  { spec: { ipFamilies: ['constructor'] }, status: {}, field: 'spec.ipFamilies[0]' },
  { spec: { clusterIP: 10 }, status: {}, field: 'spec.clusterIP' },
  { spec: { clusterIP: 'some' }, status: {}, field: 'spec.clusterIP' },
  { spec: { clusterIPs: {} }, status: {}, field: 'spec.clusterIPs' },
  { spec: { clusterIPs: ['10.0.0.1', '10.0.0.256'] }, status: {}, field: 'spec.clusterIPs[1]' },
  { spec: { externalTrafficPolicy: 'local' }, status: {}, field: 'spec.externalTrafficPolicy' },
  { spec: { selector: ['app'] }, status: {}, field: 'spec.selector' },
  { spec: { selector: { app: 1 } }, status: {}, field: 'spec.selector' },
  { spec: { ports: { port: 80 } }, status: {}, field: 'spec.ports' },
  { spec: { ports: [{ port: 80 }, null] }, status: {}, field: 'spec.ports[1]' },
  { spec: { ports: [{ port: '80' }] }, status: {}, field: 'spec.ports[0].port' },
  { spec: { ports: [{ port: 0 }] }, status: {}, field: 'spec.ports[0].port' },
  { spec: { ports: [{ port: 65536 }] }, status: {}, field: 'spec.ports[0].port' },
  { spec: { ports: [{ port: 1.5 }] }, status: {}, field: 'spec.ports[0].port' },
  { spec: { ports: [{}] }, status: {}, field: 'spec.ports[0].port' },
  { spec: { ports: [{ port: 80, protocol: 'HTTP' }] }, status: {}, field: 'spec.ports[0].protocol' },
  { spec: { loadBalancerIP: [] }, status: {}, field: 'spec.loadBalancerIP' },
  { spec: { healthCheckNodePort: 'x' }, status: {}, field: 'spec.healthCheckNodePort' },
  { spec: {}, status: 5, field: 'status' },
  { spec: {}, status: { loadBalancer: [] }, field: 'status.loadBalancer' },
  { spec: {}, status: { loadBalancer: { ingress: 'x' } }, field: 'status.loadBalancer.ingress' },
  { spec: {}, status: { loadBalancer: { ingress: ['192.0.2.1'] } }, field: 'status.loadBalancer.ingress[0]' },
  { spec: {}, status: { loadBalancer: { ingress: [{ ip: 1 }] } }, field: 'status.loadBalancer.ingress[0].ip' },
]
for (const { spec, status, field } of INVALID_FIELD_CASES) {
  test(`parseService rejects the malformed Service ${JSON.stringify({ spec, status })}`, () => {
    const result = parseService(buildService(spec, status), { fillDefaults: true })
    assert.ok(!result.ok)
    assert.deepEqual(
      result.problems.map((problem) => [problem.field, problem.code, problem.severity]),
      [[field, 'schema', 'error']],
    )
    assert.match(result.problems[0]?.message ?? '', /^The value is .+, but must be .+\. Correct it\.$/)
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
  const annotations = {
    'metallb.io/allow-shared-ip': 'k',
    'fleet.metallb.io/rank': '1',
    'metallb.io/new': 'x',
    'service.beta.kubernetes.io/load-balancer-source-ranges': '10.0.0.0/8',
  }
  const dropped = { 'metallb.io/address-pool': 'a', 'example.com/long': 'x' }
  const full = buildService(
    { ...spec, ports: [{ port: 80 }], selector: { app: 'web' }, clusterIPs: ['10.0.0.7'] },
    { ...status, conditions: [{ type: 'metallb.io/x' }] },
    { annotations: { ...annotations, ...dropped } },
  )

  assert.deepEqual(
    trimServiceForSpeaker(full),
    buildService({ ...spec, ports: [{ port: 80 }] }, status, { annotations }),
  )
})

test('trimServiceForSpeaker keeps the source ranges and the first 4 TCP ports and one other for data path probes', () => {
  const ports = [{ port: 53, protocol: 'UDP' }, ...[1, 2, 3, 4, 5].map((port) => ({ port, nodePort: 30_000 + port }))]
  const loadBalancerSourceRanges = ['10.0.0.0/8']
  assert.deepEqual(trimServiceForSpeaker(buildService({ ports, loadBalancerSourceRanges })).spec, {
    ports: [{ port: 53, protocol: 'UDP' }, { port: 1 }, { port: 2 }, { port: 3 }, { port: 4 }],
    loadBalancerSourceRanges,
  })
})

test('trimServiceForSpeaker keeps 101 ports with their protocols for traffic metrics, and the probed TCP ports', () => {
  const ports = Array.from({ length: 1000 }, (_, at) => ({ port: at + 1, ...(at < 200 && { protocol: 'UDP' }) }))
  assert.deepEqual(trimServiceForSpeaker(buildService({ ports }), { keepsAllProtocols: true }).spec, {
    ports: [...ports.slice(0, 101), ...ports.slice(200, 204)],
  })
})

test('trimServiceForSpeaker keeps the first 100 TCP ports for connection forwarding, and one other', () => {
  const ports = Array.from({ length: 1000 }, (_, at) => ({ port: at + 1, ...(at < 5 && { protocol: 'UDP' }) }))
  assert.deepEqual(trimServiceForSpeaker(buildService({ ports }), { keepsPorts: true }).spec, {
    ports: [ports[0], ...ports.slice(5, 105)],
  })
})

test('parseService ignores inherited properties', () => {
  const spec: unknown = JSON.parse('{"__proto__": {"type": "LoadBalancer"}, "selector": {"__proto__": "x"}}')
  assert.equal(parseSpec(spec).type, 'ClusterIP')
})

const CLASSES: readonly Readonly<{
  classes: readonly string[]
  loadBalancerClass: string | undefined
  expected: boolean
}>[] = [
  { classes: [], loadBalancerClass: undefined, expected: true },
  { classes: [], loadBalancerClass: 'metallb.io/internal', expected: true },
  { classes: [], loadBalancerClass: 'example.com/other', expected: false },
  { classes: [], loadBalancerClass: 'metallb.iox/internal', expected: false },
  { classes: ['a'], loadBalancerClass: undefined, expected: false },
  { classes: ['a'], loadBalancerClass: 'a', expected: true },
  { classes: ['none', 'a'], loadBalancerClass: undefined, expected: true },
  { classes: ['none', 'a'], loadBalancerClass: 'a', expected: true },
  { classes: ['none', 'a'], loadBalancerClass: 'metallb.io/internal', expected: false },
  { classes: ['a', 'b'], loadBalancerClass: 'b', expected: true },
  { classes: ['a'], loadBalancerClass: 'metallb.io/internal', expected: false },
]
for (const { classes, loadBalancerClass, expected } of CLASSES) {
  test(`isHandledLoadBalancerClass with --lb-class ${classes.join(',') || 'unset'} treats class ${loadBalancerClass ?? 'unset'} as ${expected ? 'handled' : 'foreign'}`, () => {
    assert.equal(isHandledLoadBalancerClass(classes, parseSpec({ loadBalancerClass })), expected)
  })
}

/** Each case has the annotations and the expected value of address-pool. */
const ANNOTATIONS: readonly Readonly<{
  name: string
  annotations: Record<string, string>
  expected: string | undefined
}>[] = [
  { name: 'returns undefined without either key', annotations: {}, expected: undefined },
  { name: 'reads the current key', annotations: { 'metallb.io/address-pool': 'a' }, expected: 'a' },
  { name: 'reads the legacy key', annotations: { 'metallb.universe.tf/address-pool': 'b' }, expected: 'b' },
  {
    name: 'prefers the current key',
    annotations: { 'metallb.universe.tf/address-pool': 'b', 'metallb.io/address-pool': 'a' },
    expected: 'a',
  },
  {
    name: 'prefers the current key even if it is empty',
    annotations: { 'metallb.universe.tf/address-pool': 'b', 'metallb.io/address-pool': '' },
    expected: '',
  },
]
for (const { name, annotations, expected } of ANNOTATIONS) {
  test(`when reading a MetalLB annotation that has a current and a legacy key, getAnnotation ${name}`, () => {
    assert.equal(getAnnotation({ annotations }, 'address-pool'), expected)
    assert.equal(hasAnnotation({ annotations }, 'address-pool'), expected !== undefined)
  })
}
