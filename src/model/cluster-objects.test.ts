// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildCoreObject, buildNodeObject, loadTestConfig } from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { formatIp } from '../net/ip.ts'
import { type Endpoint, parseEndpointSlice } from './endpoint-slice.ts'
import { ignoresExcludeLabel, type Node, parseNode } from './node.ts'

const buildSlice = (endpoints: unknown, labels: Record<string, string> = { 'kubernetes.io/service-name': 'web' }) =>
  buildCoreObject('EndpointSlice', 'web-x1', { endpoints }, { namespace: 'default', labels })
const buildEndpoint = (fields: Partial<Endpoint> = {}): Endpoint => ({
  nodeName: 'n1',
  canServe: true,
  addresses: 1,
  ...fields,
})
const baseEndpoint = { nodeName: 'n1', addresses: ['10.244.0.1'] }

const ENDPOINTS: readonly (readonly [string, unknown, readonly Endpoint[]])[] = [
  ['an endpoint without conditions can serve', [baseEndpoint], [buildEndpoint()]],
  ['ready', [{ ...baseEndpoint, conditions: { ready: true } }], [buildEndpoint()]],
  ['an endpoint with null readiness can serve', [{ ...baseEndpoint, conditions: { ready: null } }], [buildEndpoint()]],
  [
    'an unready endpoint cannot serve',
    [{ ...baseEndpoint, conditions: { ready: false } }],
    [buildEndpoint({ canServe: false })],
  ],
  [
    'an unready but serving endpoint is terminating',
    [{ ...baseEndpoint, conditions: { ready: false, serving: true, terminating: true } }],
    [buildEndpoint({ isTerminating: true })],
  ],
  [
    'a terminating endpoint with publishNotReadyAddresses is terminating',
    [{ ...baseEndpoint, conditions: { ready: true, terminating: true } }],
    [buildEndpoint({ isTerminating: true })],
  ],
  [
    'a ready endpoint can serve even if serving is false',
    [{ ...baseEndpoint, conditions: { ready: true, serving: false } }],
    [buildEndpoint()],
  ],
  ['an endpoint without a node', [{ addresses: ['a'] }], [buildEndpoint({ nodeName: null })]],
  ['an endpoint without addresses', [{ nodeName: 'n1' }], [buildEndpoint({ addresses: 0 })]],
  [
    'an endpoint with several addresses',
    [{ nodeName: 'n1', addresses: ['a', 'b'] }],
    [buildEndpoint({ addresses: 2 })],
  ],
  ['none', undefined, []],
  ['a value that is not a list yields no endpoints', { 0: baseEndpoint }, []],
  [
    'malformed endpoints are skipped',
    [null, 'x', { ...baseEndpoint, conditions: { ready: 'yes' } }, { ...baseEndpoint, addresses: [5] }, baseEndpoint],
    [buildEndpoint()],
  ],
]
for (const [name, endpoints, expected] of ENDPOINTS) {
  test(`parseEndpointSlice parses endpoints: ${name}`, () => {
    assert.deepEqual(parseEndpointSlice(buildSlice(endpoints)), { service: 'default/web', endpoints: expected })
  })
}

test('parseEndpointSlice returns null for a slice without a Service label', () => {
  assert.equal(parseEndpointSlice(buildSlice([baseEndpoint], {})), null)
  assert.equal(parseEndpointSlice(buildSlice([baseEndpoint], { 'kubernetes.io/service-name': '' })), null)
})

test('parseNode reads the internal addresses, labels and conditions', () => {
  const status = {
    addresses: [
      { type: 'Hostname', address: 'n1' },
      { type: 'InternalIP', address: '2001:DB8::1' },
      { type: 'InternalIP', address: '192.0.2.1' },
      { type: 'ExternalIP', address: '203.0.113.1' },
    ],
    conditions: [{ type: 'Ready', status: 'True' }],
  }
  const parsed = parseNode(buildNodeObject('n1', { zone: 'a' }, status))
  assert.deepEqual(parsed.addresses.map(formatIp), ['2001:db8::1', '192.0.2.1'])
  assert.deepEqual(parsed.labels, { 'kubernetes.io/hostname': 'n1', zone: 'a' })
  assert.deepEqual([parsed.networkUnavailable, parsed.excluded], [false, false])
})

const EXCLUDE = 'node.kubernetes.io/exclude-from-external-load-balancers'
const parseWithNetworkUnavailable = (value: unknown) =>
  parseNode(buildNodeObject('n', {}, { conditions: [{ type: 'NetworkUnavailable', status: value }] }))

test('parseNode reads the NetworkUnavailable condition and the exclude label', () => {
  assert.equal(parseWithNetworkUnavailable('True').networkUnavailable, true)
  assert.equal(parseWithNetworkUnavailable('False').networkUnavailable, false)
  assert.equal(parseWithNetworkUnavailable(true).networkUnavailable, false)
  assert.equal(parseNode(buildNodeObject('n', { [EXCLUDE]: '' })).excluded, true)
  assert.equal(parseNode(buildNodeObject('n', { [EXCLUDE]: 'false' })).excluded, true)
})

const EXCLUDED = { [EXCLUDE]: '' }
const ROLE = { 'node-role.kubernetes.io/control-plane': '' }
const OLD_ROLE = { 'node-role.kubernetes.io/master': 'true' }
/**
 * Each case has a name, the labels of each Node, the expected problem codes, and whether the label is ignored by
 * default.
 */
const LABELS: readonly (readonly [string, readonly Record<string, string>[], readonly string[], boolean])[] = [
  ['causes no warning without Nodes', [], [], false],
  ['is ignored on a single control-plane node', [{ ...ROLE, ...EXCLUDED }], ['excludeLabelIgnored'], true],
  [
    'several',
    [
      { ...ROLE, ...EXCLUDED },
      { ...OLD_ROLE, ...EXCLUDED },
    ],
    ['excludeLabelIgnored'],
    true,
  ],
  ['is honored when there is a worker node', [{ ...ROLE, ...EXCLUDED }, {}], [], false],
  ['is honored when a control-plane node does not have it', [{ ...ROLE, ...EXCLUDED }, ROLE], [], false],
  [
    'causes allNodesExcluded when the worker has it too',
    [{ ...ROLE, ...EXCLUDED }, EXCLUDED],
    ['allNodesExcluded'],
    false,
  ],
]
for (const [name, labels, codes, isIgnored] of LABELS) {
  test(`exclude-from-external-load-balancers label: ${name}`, () => {
    const objects = labels.map((nodeLabels, index) => buildNodeObject(`n${index}`, nodeLabels))
    assert.deepEqual(
      loadTestConfig(...objects).problems.map(({ code, object }) => [code, object.name]),
      codes.map((code) => [code, 'n0']),
    )
    const nodes = new Map(objects.map((object) => [object.metadata.name, parseNode(object)]))
    assert.deepEqual(
      [null, true, false].map((flag) => ignoresExcludeLabel(flag, nodes)),
      [isIgnored, true, false],
    )
  })
}

const buildTaintedNode = (...taints: readonly unknown[]) => buildCoreObject('Node', 'n', { spec: { taints } })
const buildNodeWithCondition = (type: string, status: unknown, fields: object = {}) =>
  buildCoreObject('Node', 'n', { status: { conditions: [{ type, status, ...fields }] } })
const CORDON = [{ key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }]
const SHUTDOWN = { reason: 'KubeletNotReady', message: 'node is shutting down' }
const SHUTTING_DOWN = { status: { conditions: [{ type: 'Ready', status: 'False', ...SHUTDOWN }] } }
const LEAVING: readonly (readonly [string, KubeObject, Node['leaving']])[] = [
  ['a Node without taints or conditions is not leaving', buildNodeObject('n'), null],
  ['deletionTimestamp', buildCoreObject('Node', 'n', {}, { deletionTimestamp: '2026-01-01T00:00:00Z' }), 'deleted'],
  [
    'the Cluster Autoscaler taint means deleted',
    buildTaintedNode({ key: 'ToBeDeletedByClusterAutoscaler', value: '17' }),
    'deleted',
  ],
  [
    'the Karpenter taint means deleted',
    buildTaintedNode({ key: 'other' }, { key: 'karpenter.sh/disrupted', effect: 'NoSchedule' }),
    'deleted',
  ],
  [
    'the pre-v1 Karpenter taint means deleted',
    buildTaintedNode({ key: 'karpenter.sh/disruption', value: 'disrupting' }),
    'deleted',
  ],
  [
    'a deletion candidate is not leaving',
    buildTaintedNode({ key: 'DeletionCandidateOfClusterAutoscaler', effect: 'PreferNoSchedule' }),
    null,
  ],
  [
    'a cordoned Node is not leaving',
    buildCoreObject('Node', 'n', { spec: { unschedulable: true, taints: CORDON } }),
    null,
  ],
  [
    "the cloud provider's shutdown taint means shutting down",
    buildTaintedNode({ key: 'node.cloudprovider.kubernetes.io/shutdown' }),
    'shuttingDown',
  ],
  [
    'a kubelet in graceful shutdown means shutting down',
    buildNodeWithCondition('Ready', 'False', SHUTDOWN),
    'shuttingDown',
  ],
  [
    'the shutdown message is found among other errors',
    buildNodeWithCondition('Ready', 'False', { message: '[PLEG, node is shutting down]' }),
    'shuttingDown',
  ],
  [
    'the shutdown message is found in the reason',
    buildNodeWithCondition('Ready', 'False', { reason: 'node is shutting down' }),
    'shuttingDown',
  ],
  [
    'an unready Node is not leaving',
    buildNodeWithCondition('Ready', 'False', { reason: 'KubeletNotReady', message: 'PLEG is not healthy' }),
    null,
  ],
  ['the shutdown message is ignored while Ready is True', buildNodeWithCondition('Ready', 'True', SHUTDOWN), null],
  [
    'the shutdown message is ignored in another condition',
    buildNodeWithCondition('MemoryPressure', 'False', SHUTDOWN),
    null,
  ],
  [
    'both',
    buildCoreObject('Node', 'n', { spec: { taints: [{ key: 'karpenter.sh/disrupted' }] }, ...SHUTTING_DOWN }),
    'deleted',
  ],
  [
    'a malformed taint list is ignored',
    buildCoreObject('Node', 'n', { spec: { taints: 'karpenter.sh/disrupted' } }),
    null,
  ],
  ['malformed taints are ignored', buildTaintedNode('karpenter.sh/disrupted', null, { key: 7 }), null],
  ['a malformed spec is ignored', buildCoreObject('Node', 'n', { spec: 'x' }), null],
  [
    'a malformed condition message is ignored',
    buildNodeWithCondition('Ready', 'False', { message: ['node is shutting down'] }),
    null,
  ],
]
for (const [name, object, leaving] of LEAVING) {
  test(`parseNode detects deletion and shutdown: ${name}`, () => assert.equal(parseNode(object).leaving, leaving))
}

test('parseNode tolerates a malformed status', () => {
  for (const status of [
    'x',
    [],
    { addresses: 'x', conditions: 7 },
    { addresses: [null, 'x', { type: 'InternalIP', address: 1 }] },
  ]) {
    assert.deepEqual(parseNode(buildCoreObject('Node', 'n', { status })).addresses, [])
  }
})

const OUT_OF_SERVICE: [string, string, boolean][] = [
  ['Unknown', 'node.kubernetes.io/out-of-service', true],
  ['False', 'node.kubernetes.io/out-of-service', true],
  ['True', 'node.kubernetes.io/out-of-service', false],
  ['Unknown', 'node.kubernetes.io/unreachable', false],
]
for (const [ready, key, expected] of OUT_OF_SERVICE) {
  test(`parseNode reports a Node with Ready ${ready} and the taint ${key} as ${expected ? '' : 'not '}out of service`, () => {
    const object = {
      ...buildNodeObject('n1', {}, { conditions: [{ type: 'Ready', status: ready }] }),
      spec: { taints: [{ key }] },
    }
    assert.equal(parseNode(object).outOfService, expected)
  })
}
