// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildCoreObject, buildNodeObject, loadTestConfig } from '../../test/framework/builders/model/kube-objects.ts'
import type { KubeObject } from '../lib/kube-object.ts'
import { formatIp } from '../net/ip.ts'
import { getExcludeLabelEffect, type Node, parseNode } from './node/node.ts'
import { type Endpoint, parseEndpointSlice } from './service/endpoint-slice.ts'

const buildSlice = (endpoints: unknown, labels: Record<string, string> = { 'kubernetes.io/service-name': 'web' }) =>
  buildCoreObject('EndpointSlice', 'web-x1', { endpoints }, { namespace: 'default', labels })
const buildEndpoint = (fields: Partial<Endpoint> = {}): Endpoint => ({
  nodeName: 'n1',
  canServe: true,
  addresses: 1,
  address: '10.244.0.1',
  ...fields,
})
const baseEndpoint = { nodeName: 'n1', addresses: ['10.244.0.1'] }

const ENDPOINTS: readonly Readonly<{ name: string; endpoints: unknown; expected: readonly Endpoint[] }>[] = [
  { name: 'an endpoint without conditions can serve', endpoints: [baseEndpoint], expected: [buildEndpoint()] },
  { name: 'ready', endpoints: [{ ...baseEndpoint, conditions: { ready: true } }], expected: [buildEndpoint()] },
  {
    name: 'an endpoint with null readiness can serve',
    endpoints: [{ ...baseEndpoint, conditions: { ready: null } }],
    expected: [buildEndpoint()],
  },
  {
    name: 'an unready endpoint cannot serve',
    endpoints: [{ ...baseEndpoint, conditions: { ready: false } }],
    expected: [buildEndpoint({ canServe: false })],
  },
  {
    name: 'an unready but serving endpoint is terminating',
    endpoints: [{ ...baseEndpoint, conditions: { ready: false, serving: true, terminating: true } }],
    expected: [buildEndpoint({ isTerminating: true })],
  },
  {
    name: 'a terminating endpoint with publishNotReadyAddresses is terminating',
    endpoints: [{ ...baseEndpoint, conditions: { ready: true, terminating: true } }],
    expected: [buildEndpoint({ isTerminating: true })],
  },
  {
    name: 'a ready endpoint can serve even if serving is false',
    endpoints: [{ ...baseEndpoint, conditions: { ready: true, serving: false } }],
    expected: [buildEndpoint()],
  },
  {
    name: 'an endpoint without a node',
    endpoints: [{ addresses: ['a'] }],
    expected: [buildEndpoint({ nodeName: null, address: 'a' })],
  },
  {
    name: 'an endpoint without addresses',
    endpoints: [{ nodeName: 'n1' }],
    expected: [{ nodeName: 'n1', canServe: true, addresses: 0 }],
  },
  {
    name: 'an endpoint with several addresses',
    endpoints: [{ nodeName: 'n1', addresses: ['a', 'b'] }],
    expected: [buildEndpoint({ addresses: 2, address: 'a' })],
  },
  { name: 'none', endpoints: undefined, expected: [] },
  { name: 'a value that is not a list yields no endpoints', endpoints: { 0: baseEndpoint }, expected: [] },
  {
    name: 'malformed endpoints are skipped',
    endpoints: [
      null,
      'x',
      { ...baseEndpoint, conditions: { ready: 'yes' } },
      { ...baseEndpoint, addresses: [5] },
      baseEndpoint,
    ],
    expected: [buildEndpoint()],
  },
]
for (const { name, endpoints, expected } of ENDPOINTS) {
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
const ALL_EXCLUDED_CASES = [
  { name: 'without Nodes', labels: [], codes: [] },
  { name: 'for a control-plane node with the label', labels: [{ ...ROLE, ...EXCLUDED }, EXCLUDED], codes: [] },
  { name: 'for a worker without the label', labels: [EXCLUDED, {}], codes: [] },
  { name: 'for workers that all have the label', labels: [EXCLUDED, EXCLUDED], codes: ['allNodesExcluded'] },
]
for (const { name, labels, codes } of ALL_EXCLUDED_CASES) {
  test(`loadConfig reports ${codes[0] ?? 'no exclusion'} ${name}`, () => {
    const objects = labels.map((nodeLabels, index) => buildNodeObject(`n${index}`, nodeLabels))
    assert.deepEqual(
      loadTestConfig(...objects).problems.map(({ code, object }) => [code, object.name]),
      codes.map((code) => [code, 'n0']),
    )
  })
}

/** `effects` are for --ignore-exclude-lb unset, true and false. */
const LABEL_EFFECT_CASES = [
  { name: 'a node without the label', labels: ROLE, effects: [null, null, null] },
  { name: 'a worker', labels: EXCLUDED, effects: ['excluded', null, 'excluded'] },
  { name: 'a control-plane node', labels: { ...ROLE, ...EXCLUDED }, effects: ['lastResort', null, 'excluded'] },
  {
    name: 'a node with the role master',
    labels: { ...OLD_ROLE, ...EXCLUDED },
    effects: ['lastResort', null, 'excluded'],
  },
]
for (const { name, labels, effects } of LABEL_EFFECT_CASES) {
  test(`getExcludeLabelEffect follows --ignore-exclude-lb for ${name}`, () => {
    const node = parseNode(buildNodeObject('n', labels))
    assert.deepEqual(
      [null, true, false].map((flag) => getExcludeLabelEffect(node, flag)),
      effects,
    )
  })
}

const buildTaintedNode = (...taints: readonly unknown[]) => buildCoreObject('Node', 'n', { spec: { taints } })
const buildNodeWithCondition = (type: string, status: unknown, fields: object = {}) =>
  buildCoreObject('Node', 'n', { status: { conditions: [{ type, status, ...fields }] } })
const CORDON = [{ key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }]
const SHUTDOWN = { reason: 'KubeletNotReady', message: 'node is shutting down' }
const SHUTTING_DOWN = { status: { conditions: [{ type: 'Ready', status: 'False', ...SHUTDOWN }] } }
const LEAVING: readonly Readonly<{ name: string; object: KubeObject; leaving: Node['leaving'] }>[] = [
  { name: 'a Node without taints or conditions is not leaving', object: buildNodeObject('n'), leaving: null },
  {
    name: 'deletionTimestamp',
    object: buildCoreObject('Node', 'n', {}, { deletionTimestamp: '2026-01-01T00:00:00Z' }),
    leaving: 'deleted',
  },
  {
    name: 'the Cluster Autoscaler taint means deleted',
    object: buildTaintedNode({ key: 'ToBeDeletedByClusterAutoscaler', value: '17' }),
    leaving: 'deleted',
  },
  {
    name: 'the Karpenter taint means deleted',
    object: buildTaintedNode({ key: 'other' }, { key: 'karpenter.sh/disrupted', effect: 'NoSchedule' }),
    leaving: 'deleted',
  },
  {
    name: 'the pre-v1 Karpenter taint means deleted',
    object: buildTaintedNode({ key: 'karpenter.sh/disruption', value: 'disrupting' }),
    leaving: 'deleted',
  },
  {
    name: 'a deletion candidate is not leaving',
    object: buildTaintedNode({ key: 'DeletionCandidateOfClusterAutoscaler', effect: 'PreferNoSchedule' }),
    leaving: null,
  },
  {
    name: 'a cordoned Node is not leaving',
    object: buildCoreObject('Node', 'n', { spec: { unschedulable: true, taints: CORDON } }),
    leaving: null,
  },
  {
    name: "the cloud provider's shutdown taint means shutting down",
    object: buildTaintedNode({ key: 'node.cloudprovider.kubernetes.io/shutdown' }),
    leaving: 'shuttingDown',
  },
  {
    name: 'a kubelet in graceful shutdown means shutting down',
    object: buildNodeWithCondition('Ready', 'False', SHUTDOWN),
    leaving: 'shuttingDown',
  },
  {
    name: 'the shutdown message is found among other errors',
    object: buildNodeWithCondition('Ready', 'False', { message: '[PLEG, node is shutting down]' }),
    leaving: 'shuttingDown',
  },
  {
    name: 'the shutdown message is found in the reason',
    object: buildNodeWithCondition('Ready', 'False', { reason: 'node is shutting down' }),
    leaving: 'shuttingDown',
  },
  {
    name: 'an unready Node is not leaving',
    object: buildNodeWithCondition('Ready', 'False', { reason: 'KubeletNotReady', message: 'PLEG is not healthy' }),
    leaving: null,
  },
  {
    name: 'the shutdown message is ignored while Ready is True',
    object: buildNodeWithCondition('Ready', 'True', SHUTDOWN),
    leaving: null,
  },
  {
    name: 'the shutdown message is ignored in another condition',
    object: buildNodeWithCondition('MemoryPressure', 'False', SHUTDOWN),
    leaving: null,
  },
  {
    name: 'both',
    object: buildCoreObject('Node', 'n', { spec: { taints: [{ key: 'karpenter.sh/disrupted' }] }, ...SHUTTING_DOWN }),
    leaving: 'deleted',
  },
  {
    name: 'a malformed taint list is ignored',
    object: buildCoreObject('Node', 'n', { spec: { taints: 'karpenter.sh/disrupted' } }),
    leaving: null,
  },
  {
    name: 'malformed taints are ignored',
    object: buildTaintedNode('karpenter.sh/disrupted', null, { key: 7 }),
    leaving: null,
  },
  { name: 'a malformed spec is ignored', object: buildCoreObject('Node', 'n', { spec: 'x' }), leaving: null },
  {
    name: 'a malformed condition message is ignored',
    object: buildNodeWithCondition('Ready', 'False', { message: ['node is shutting down'] }),
    leaving: null,
  },
]
for (const { name, object, leaving } of LEAVING) {
  test(`parseNode detects that a Node is being deleted or shut down: ${name}`, () =>
    assert.equal(parseNode(object).leaving, leaving))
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

const OUT_OF_SERVICE: Readonly<{ ready: string; key: string; expected: boolean }>[] = [
  { ready: 'Unknown', key: 'node.kubernetes.io/out-of-service', expected: true },
  { ready: 'False', key: 'node.kubernetes.io/out-of-service', expected: true },
  { ready: 'True', key: 'node.kubernetes.io/out-of-service', expected: false },
  { ready: 'Unknown', key: 'node.kubernetes.io/unreachable', expected: false },
]
for (const { ready, key, expected } of OUT_OF_SERVICE) {
  test(`parseNode reports a Node with Ready ${ready} and the taint ${key} as ${expected ? '' : 'not '}out of service`, () => {
    const object = {
      ...buildNodeObject('n1', {}, { conditions: [{ type: 'Ready', status: ready }] }),
      spec: { taints: [{ key }] },
    }
    assert.equal(parseNode(object).outOfService, expected)
  })
}
