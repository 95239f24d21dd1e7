// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  type ApiResource,
  BGP_PEERS,
  ENDPOINT_SLICES,
  LEASES,
  NAMESPACES,
  NODES,
  PODS,
  SECRETS,
  SERVICE_L2_STATUSES,
  SERVICES,
} from './api-resources.ts'
import { ObjectTrimmer } from './trim-cached-objects.ts'

const META = {
  name: 'x',
  namespace: 'ns',
  uid: 'u',
  resourceVersion: '7',
  creationTimestamp: '2026-01-01T00:00:00Z',
  generation: 3,
  labels: { a: 'b' },
  annotations: { mine: 'yes', 'kubectl.kubernetes.io/last-applied-configuration': '{}' },
  managedFields: [{ manager: 'kubectl' }],
}
const IDENTITY = { uid: 'u', creationTimestamp: '2026-01-01T00:00:00Z' }
const TRIMMED_META = {
  name: 'x',
  namespace: 'ns',
  resourceVersion: '7',
  labels: { a: 'b' },
  annotations: {},
  ...IDENTITY,
}

const KIND_CASES: Readonly<{ resource: ApiResource; object: object; expected: object }>[] = [
  {
    resource: SERVICES,
    object: {
      metadata: META,
      spec: {
        type: 'LoadBalancer',
        clusterIP: '10.96.0.1',
        clusterIPs: ['10.96.0.1'],
        sessionAffinity: 'None',
        selector: { app: 'web' },
        ports: [{ name: 'http', protocol: 'TCP', port: 80, targetPort: 8080, nodePort: 30000 }],
      },
      status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] }, conditions: [{ type: 'theirs', status: 'True' }] },
    },
    expected: {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { ...TRIMMED_META, annotations: { mine: 'yes' } },
      spec: {
        type: 'LoadBalancer',
        clusterIP: '10.96.0.1',
        clusterIPs: ['10.96.0.1'],
        selector: { app: 'web' },
        ports: [{ protocol: 'TCP', port: 80, targetPort: 8080, nodePort: 30000 }],
      },
      status: { loadBalancer: { ingress: [{ ip: '192.0.2.1' }] }, conditions: [{ type: 'theirs', status: 'True' }] },
    },
  },
  {
    resource: ENDPOINT_SLICES,
    object: {
      metadata: { ...META, labels: { a: 'b', 'kubernetes.io/service-name': 'web' } },
      addressType: 'IPv4',
      ports: [{ port: 80 }],
      endpoints: [
        {
          addresses: ['10.0.0.1'],
          nodeName: 'n',
          conditions: { ready: true, serving: true },
          targetRef: { kind: 'Pod' },
        },
        { addresses: [] },
      ],
    },
    expected: {
      apiVersion: 'discovery.k8s.io/v1',
      kind: 'EndpointSlice',
      metadata: {
        name: 'x',
        namespace: 'ns',
        resourceVersion: '7',
        labels: { 'kubernetes.io/service-name': 'web' },
        annotations: {},
      },
      endpoints: [{ nodeName: 'n', conditions: { ready: true, serving: true }, addresses: [''] }, { addresses: [] }],
    },
  },
  {
    resource: NODES,
    object: {
      metadata: { ...META, namespace: undefined },
      spec: { podCIDR: '10.244.0.0/24', podCIDRs: ['10.244.0.0/24'] },
      status: {
        addresses: [
          { type: 'ExternalIP', address: '203.0.113.1' },
          { type: 'InternalIP', address: '192.0.2.1' },
          { type: 'InternalIP', address: '2001:db8::1' },
          { type: 'Hostname', address: 'x' },
          'odd',
        ],
        conditions: [
          { type: 'Ready', status: 'True', lastHeartbeatTime: 'now' },
          { type: 'MemoryPressure', status: 'False' },
        ],
        images: [{ names: ['x'] }],
      },
    },
    expected: {
      apiVersion: 'v1',
      kind: 'Node',
      metadata: { ...TRIMMED_META, namespace: '' },
      spec: { podCIDRs: ['10.244.0.0/24'] },
      status: {
        addresses: [
          { type: 'ExternalIP', address: '203.0.113.1' },
          { type: 'InternalIP', address: '192.0.2.1' },
          { type: 'InternalIP', address: '2001:db8::1' },
          { type: 'Hostname', address: 'x' },
          'odd',
        ],
        conditions: [{ type: 'Ready', status: 'True' }],
      },
    },
  },
  {
    resource: NAMESPACES,
    object: { metadata: META, spec: { finalizers: ['kubernetes'] }, status: { phase: 'Active' } },
    expected: {
      apiVersion: 'v1',
      kind: 'Namespace',
      metadata: { name: 'x', namespace: 'ns', resourceVersion: '7', labels: { a: 'b' }, annotations: {} },
    },
  },
  {
    resource: SECRETS,
    object: { metadata: META, type: 'kubernetes.io/basic-auth', data: { password: 'eA==' }, immutable: true },
    expected: {
      apiVersion: 'v1',
      kind: 'Secret',
      metadata: { ...TRIMMED_META, annotations: { mine: 'yes' } },
      type: 'kubernetes.io/basic-auth',
      data: { password: 'eA==' },
    },
  },
  {
    resource: PODS,
    object: {
      metadata: META,
      spec: { nodeName: 'n', containers: [{}] },
      status: { podIP: '10.0.0.1', containerStatuses: [] },
    },
    expected: {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: TRIMMED_META,
      spec: { nodeName: 'n' },
      status: { podIP: '10.0.0.1' },
    },
  },
  {
    resource: BGP_PEERS,
    object: { apiVersion: 'metallb.io/v1beta2', kind: 'BGPPeer', metadata: META, spec: { myASN: 1 }, status: { x: 1 } },
    expected: {
      apiVersion: 'metallb.io/v1beta2',
      kind: 'BGPPeer',
      metadata: TRIMMED_META,
      spec: { myASN: 1 },
      status: { x: 1 },
    },
  },
  {
    resource: SERVICE_L2_STATUSES,
    object: { metadata: META, spec: {}, status: { node: 'n' } },
    expected: {
      apiVersion: 'metallb.io/v1beta1',
      kind: 'ServiceL2Status',
      metadata: TRIMMED_META,
      status: { node: 'n' },
    },
  },
  {
    resource: LEASES,
    object: { apiVersion: 'coordination.k8s.io/v1', kind: 'Lease', metadata: META, spec: { holderIdentity: 'a' } },
    expected: {
      apiVersion: 'coordination.k8s.io/v1',
      kind: 'Lease',
      metadata: TRIMMED_META,
      spec: { holderIdentity: 'a' },
    },
  },
]
for (const { resource, object, expected } of KIND_CASES) {
  test(`the trimming of watched Kubernetes objects keeps only the needed fields of a ${resource.kind}`, () =>
    assert.deepEqual(new ObjectTrimmer(resource).trim(object), expected))
}

test('out of 250 kB of annotations on a watched object, ObjectTrimmer keeps the short ones and the MetalLB ones', () => {
  const importantAnnotations = {
    'metallb.io/address-pool': 'gold',
    'external-dns.kubernetes.io/hostname': 'web.example.com',
  }
  const many = Object.fromEntries(Array.from({ length: 250 }, (_, at) => [`a${at}`, 'x'.repeat(500)]))
  const trimmed = new ObjectTrimmer(SERVICES).trim({
    metadata: { ...META, annotations: { long: 'x'.repeat(125_000), ...many, ...importantAnnotations } },
  })
  const { long, ...annotations } = trimmed?.metadata.annotations ?? {}
  assert.equal(long, undefined)
  assert.deepEqual({ ...annotations, ...importantAnnotations }, annotations)
  assert.ok(JSON.stringify(annotations).length < 10_000)
})

test('ObjectTrimmer keeps unschedulable and the drain annotation of a cordoned Node', () => {
  const annotations = { 'metallb.io/drain': 'new kernel', 'flannel.alpha.coreos.com/public-ip': '10.0.0.1' }
  const metadata = { ...META, namespace: undefined, annotations }
  assert.deepEqual(new ObjectTrimmer(NODES).trim({ metadata, spec: { unschedulable: true }, status: {} }), {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { ...TRIMMED_META, namespace: '', annotations: { 'metallb.io/drain': 'new kernel' } },
    spec: { unschedulable: true },
    status: {},
  })
})

test('ObjectTrimmer keeps the deletionTimestamp, taint keys and not-ready reason of a terminating Node', () => {
  const metadata = { ...META, namespace: undefined, deletionTimestamp: '2026-01-02T00:00:00Z' }
  const spec = {
    podCIDR: 'x',
    taints: [{ key: 'karpenter.sh/disrupted', effect: 'NoSchedule', timeAdded: 'x' }, 'odd'],
  }
  const unready = { type: 'Ready', status: 'False', reason: 'KubeletNotReady', message: 'node is shutting down' }
  const status = { conditions: [{ ...unready, lastHeartbeatTime: 'now' }] }
  assert.deepEqual(new ObjectTrimmer(NODES).trim({ metadata, spec, status }), {
    apiVersion: 'v1',
    kind: 'Node',
    metadata: { ...TRIMMED_META, namespace: '', deletionTimestamp: '2026-01-02T00:00:00Z' },
    spec: { taints: [{ key: 'karpenter.sh/disrupted' }, 'odd'] },
    status: { conditions: [unready] },
  })
})

const NAMELESS_VALUES = [
  null,
  7,
  'x',
  [],
  {},
  { metadata: null },
  { metadata: [] },
  { metadata: { name: '' } },
  { metadata: { name: 7 } },
]
for (const object of NAMELESS_VALUES) {
  test(`ObjectTrimmer returns null for ${JSON.stringify(object)}, which has no valid name`, () =>
    assert.equal(new ObjectTrimmer(SERVICES).trim(object), null))
}

test('ObjectTrimmer preserves fields of the wrong type so that the parser can report them', () => {
  const object = { metadata: { name: 'x', labels: { a: 7, b: 'c' } }, spec: { ports: 'x', type: 7 }, status: 'y' }
  const trimmed = new ObjectTrimmer(SERVICES).trim(object)
  assert.deepEqual([trimmed?.['spec'], trimmed?.['status']], [{ type: 7, ports: 'x' }, 'y'])
  assert.deepEqual(trimmed?.metadata.labels, { b: 'c' })
})

test('ObjectTrimmer treats __proto__ and constructor as ordinary label keys', () => {
  const metadata = JSON.parse(
    '{"name":"x","labels":{"__proto__":"a","constructor":"b"},"annotations":{"__proto__":"c"}}',
  )
  const trimmed = new ObjectTrimmer(SERVICES).trim({ metadata })
  assert.deepEqual(Object.entries(trimmed?.metadata.labels ?? {}), [
    ['__proto__', 'a'],
    ['constructor', 'b'],
  ])
  assert.equal(Object.getPrototypeOf(trimmed?.metadata.labels), Object.prototype)
})

const FIELD_NAMES = ['spec', 'status', 'endpoints', 'conditions', 'addresses', 'ports', 'selector', 'data', 'nodeName']

test('ObjectTrimmer returns well-formed metadata for any Kubernetes object that has a name', async () => {
  const anything = fc.oneof(
    fc.jsonValue({ maxDepth: 3 }),
    fc.dictionary(fc.constantFrom(...FIELD_NAMES), fc.jsonValue()),
  )
  const metadata = fc.dictionary(
    fc.constantFrom('labels', 'annotations', 'uid', 'namespace', 'creationTimestamp'),
    anything,
  )
  const object = fc.record({
    fields: fc.dictionary(fc.constantFrom(...FIELD_NAMES), fc.oneof(anything, fc.array(anything))),
    metadata,
  })
  const trimmers = KIND_CASES.map(({ resource }) => new ObjectTrimmer(resource))

  await fc.assert(
    fc.property(object, fc.constantFrom(...trimmers), (input, trimmer) => {
      const trimmed = trimmer.trim({ ...input.fields, metadata: { ...input.metadata, name: 'x' } })
      assert.equal(trimmed?.metadata.name, 'x')
      assert.equal(typeof trimmed.metadata.namespace, 'string')
      for (const text of Object.values({ ...trimmed.metadata.labels, ...trimmed.metadata.annotations })) {
        assert.equal(typeof text, 'string')
      }
    }),
  )
})

test('ObjectTrimmer keeps the first 16 externalIPs of a Service', () => {
  const externalIPs = Array.from({ length: 200 }, (_, at) => `192.0.2.${at}`)
  const trimmed = new ObjectTrimmer(SERVICES).trim({ metadata: META, spec: { externalIPs } })
  assert.deepEqual(trimmed?.spec, { externalIPs: externalIPs.slice(0, 16) })
})

test("ObjectTrimmer keeps only load balancers' finalizers, in one list that all Services share", () => {
  const cleanup = 'service.kubernetes.io/load-balancer-cleanup'
  const trimmer = new ObjectTrimmer(SERVICES)
  const trim = (...finalizers: readonly string[]) =>
    trimmer.trim({ metadata: { ...META, finalizers } })?.metadata.finalizers
  assert.deepEqual(trim('example.org/backup', cleanup, cleanup), [cleanup])
  assert.equal(trim(cleanup), trim('example.org/backup', cleanup))
  assert.equal(trim('example.org/backup'), undefined)
})

test('ObjectTrimmer keeps the first address of each endpoint on request, unless it is too long for an IP address', () => {
  const endpoints = [{ addresses: ['10.244.1.2', '10.244.1.3'] }, { addresses: ['x'.repeat(46)] }, { addresses: [7] }]

  const trimmed = new ObjectTrimmer(ENDPOINT_SLICES, { keepsPodAddresses: true }).trim({ metadata: META, endpoints })

  assert.deepEqual(trimmed?.endpoints, [{ addresses: ['10.244.1.2'] }, { addresses: [''] }, { addresses: [''] }])
})
