// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildPool,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Node } from '../model/node/node.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import { planBgp } from './bgp.ts'
import { planL2 } from './l2.ts'
import { MAX_SPEAKERS_FOR_FULL_ELECTION } from './plan-node-dependencies.ts'
import type { ClusterState } from './planner-input.ts'

const CONTROL_PLANE = { excluded: true, labels: { 'node-role.kubernetes.io/control-plane': '' } }
const HEALTH_CHECK = { 'metallb.io/healthCheckNodePort': '32000' }
const B_IS_DRAINED = { drained: new Set(['b']) }

type Setup = Readonly<{
  nodes?: readonly string[]
  b?: Partial<Node>
  fields?: ClusterStateFields
  /** The endpoints of a Service with the policy Local. By default, the policy is Cluster. */
  localEndpoints?: readonly Endpoint[]
  annotations?: Readonly<Record<string, string>>
}>

/** Builds a cluster in which `a` has just booted. Otherwise it would win the Layer 2 election by its weight. */
function buildCluster({ nodes = ['a', 'b'], b, fields }: Setup): ClusterState {
  return buildClusterState(
    {
      nodes: nodes.map((name) => buildNode(name, name === 'b' ? b : {})),
      pools: [buildPool('lan', '10.0.0.0/25')],
      l2: [buildL2Advertisement(nodes, { scores: new Map([['a', 1]]) })],
      bgp: [buildBgpAdvertisement(nodes)],
      peers: [buildPeer('tor', nodes)],
    },
    { ignoreExcludeLabel: null, bootDelays: new Map([['a', 0]]), ...fields },
  )
}

/** Returns the nodes that announce on Layer 2, and those that announce with BGP. */
function listAnnouncers(setup: Setup): readonly string[][] {
  const { localEndpoints, annotations = {} } = setup
  const clusterState = buildCluster(setup)
  const service = buildService({ annotations, externalTrafficPolicy: localEndpoints ? 'Local' : 'Cluster' })
  const endpoints = localEndpoints ?? [buildReadyEndpoint('b')]

  return [planL2, planBgp].map((plan) =>
    [...clusterState.speakers].filter((node) => plan(service, endpoints, { clusterState, node }).announce),
  )
}

/** `l2` and `bgp` are the names of the nodes that announce. */
const CASES: readonly (Setup & Readonly<{ name: string; l2: string; bgp: string }>)[] = [
  { name: 'yields to an ordinary node', l2: 'b', bgp: 'b' },
  { name: 'yields to a control-plane node', b: CONTROL_PLANE, l2: 'b', bgp: 'b' },
  { name: 'yields to a drained node', fields: B_IS_DRAINED, l2: 'b', bgp: 'b' },
  { name: 'yields to a drained control-plane node', b: CONTROL_PLANE, fields: B_IS_DRAINED, l2: 'b', bgp: 'b' },
  { name: 'yields to a node that is being deleted', b: { leaving: 'deleted' }, l2: 'b', bgp: 'b' },
  {
    name: 'yields to a node whose own delay ends earlier',
    fields: { bootDelays: new Map(Object.entries({ b: 0, a: 1 })) },
    l2: 'b',
    bgp: 'b',
  },
  { name: 'yields only with BGP beside MetalLB', fields: { hasUpstreamSpeaker: true }, l2: 'a', bgp: 'b' },
  { name: 'announces alone', fields: { speakers: new Set(['a']) }, l2: 'a', bgp: 'a' },
  { name: 'serves the only Pod', localEndpoints: [buildReadyEndpoint('a')], l2: 'a', bgp: 'a' },
  { name: 'beats a node that is not ready', b: { isNotReady: true }, l2: 'a', bgp: 'a' },
  {
    name: 'beats a node that has only terminating Pods',
    localEndpoints: [buildReadyEndpoint('a'), { ...buildReadyEndpoint('b'), isTerminating: true }],
    l2: 'a',
    bgp: 'a',
  },
  {
    name: 'beats a node that fails the health check, even if it is drained itself',
    annotations: HEALTH_CHECK,
    fields: { failingHealthChecks: { get: () => new Set(['b']) }, drained: new Set(['a']) },
    l2: 'a',
    bgp: 'a',
  },
  {
    name: 'keeps its route if the other node has no session',
    fields: { noBgpSession: new Set(['b']) },
    l2: 'b',
    bgp: 'ab',
  },
]

for (const { name, l2, bgp, ...setup } of CASES) {
  test(`planL2 and planBgp: a node that has just booted ${name}`, () => {
    const announcers = listAnnouncers(setup).map((nodes) => nodes.join(''))

    assert.deepEqual(announcers, [l2, bgp])
  })
}

test('planL2 and planBgp choose the node whose delay ends first in a large cluster that has just booted', () => {
  const others = Array.from({ length: 2 * MAX_SPEAKERS_FOR_FULL_ELECTION }, (_, index) => `node-${index}`)
  const nodes = ['b', 'a', ...others]
  const bootDelays = new Map(nodes.map((node, position) => [node, position]))

  assert.deepEqual(listAnnouncers({ nodes, fields: { bootDelays } }), [['b'], ['b']])
})

test('planL2 and planBgp say that a node has just booted', () => {
  const context = { clusterState: buildCluster({}), node: 'a' }

  const skipped = [planL2, planBgp].map((plan) => {
    const result = plan(buildService(), [buildReadyEndpoint('b')], context)
    return result.announce || `${result.reason}: ${result.message}`
  })

  assert.deepEqual(skipped, [
    'notOwner: node b answers for 10.0.0.1, and a has just booted',
    'bootDelay: node a has just booted, and other nodes announce default/web',
  ])
})
