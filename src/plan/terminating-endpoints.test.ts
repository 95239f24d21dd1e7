// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
  type ClusterStateSpec,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { Service } from '../model/service/service.ts'
import { parseCidr } from '../net/prefix.ts'
import { planBgp } from './bgp.ts'
import { planL2 } from './l2.ts'
import { NodeSubnetIndex } from './node-subnet-index.ts'

// The hash of 10.0.0.1 ranks node-b first, then node-a, then node-c.
const [A, B, C] = ['node-a', 'node-b', 'node-c'] as const
const NODES = [A, B, C]
const buildTerminatingEndpoint = (nodeName: string): Endpoint => ({
  ...buildReadyEndpoint(nodeName),
  isTerminating: true,
})
const OUTSIDE = new NodeSubnetIndex(new Map([[C, [parseCidr('192.0.2.0/24') ?? assert.fail()]]]))

type Case = Readonly<{
  name: string
  /** By default, a terminating endpoint on node-b and a ready one on node-c. */
  endpoints?: readonly Endpoint[]
  service?: Partial<Service> & Readonly<{ ips?: readonly string[] }>
  spec?: ClusterStateSpec
  cluster?: ClusterStateFields
  layer2: string
  bgp: readonly string[]
}>

const CASES: readonly Case[] = [
  { name: 'prefer a ready endpoint to a terminating one', layer2: C, bgp: [C] },
  {
    name: 'move both addresses of a dual-stack Service off a terminating endpoint',
    service: { ips: ['10.0.0.1', '2001:db8::1'] },
    layer2: C,
    bgp: [C],
  },
  {
    name: 'keep announcing if all endpoints are terminating',
    endpoints: [buildTerminatingEndpoint(B), buildTerminatingEndpoint(C)],
    layer2: B,
    bgp: [B, C],
  },
  {
    name: 'treat a node with a ready and a terminating endpoint as ready',
    endpoints: [buildTerminatingEndpoint(B), buildReadyEndpoint(B), buildReadyEndpoint(C)],
    layer2: B,
    bgp: [B, C],
  },
  {
    name: "keep the terminating endpoint's node if the ready endpoint has no node",
    endpoints: [buildTerminatingEndpoint(B), buildReadyEndpoint(null)],
    layer2: B,
    bgp: [B],
  },
  {
    name: 'ignore terminating endpoints with policy Cluster',
    service: { externalTrafficPolicy: 'Cluster' },
    layer2: B,
    bgp: NODES,
  },
  {
    name: 'treat terminating endpoints as ready in MetalLB compatibility mode',
    cluster: { prefersReady: false },
    layer2: B,
    bgp: [B, C],
  },
  {
    name: "keep the terminating endpoint's node if the ready node has no speaker",
    cluster: { speakers: new Set([A, B]) },
    layer2: B,
    bgp: [B],
  },
  {
    name: "keep the terminating endpoint's node if the ready node is not selected",
    spec: { l2: [buildL2Advertisement([B])], bgp: [buildBgpAdvertisement([B])] },
    layer2: B,
    bgp: [B],
  },
  {
    name: "keep the terminating endpoint's node if the ready node is excluded",
    spec: { nodes: [buildNode(B), buildNode(C, { excluded: true })] },
    layer2: B,
    bgp: [B],
  },
  {
    name: "keep only BGP on the terminating endpoint's node if the ready node has no BGP peer",
    spec: { peers: [buildPeer('tor', [B])] },
    layer2: C,
    bgp: [B],
  },
  {
    name: "keep BGP on the terminating endpoint's node if the ready node has no BGP session",
    cluster: { noBgpSession: new Set([C]) },
    layer2: C,
    bgp: [B, C],
  },
  {
    name: "keep only Layer 2 on the terminating endpoint's node if the ready node is outside the subnet",
    cluster: { networks: OUTSIDE },
    layer2: B,
    bgp: [C],
  },
  {
    name: 'prefer a drained node with a ready endpoint to a terminating one',
    cluster: { drained: new Set([C]) },
    layer2: C,
    bgp: [C],
  },
  {
    name: 'prefer a ready endpoint that does not pass the health check yet to a terminating one',
    service: { annotations: { 'metallb.io/healthCheckNodePort': '8080' } },
    cluster: { failingHealthChecks: new Map([['8080/', new Set([C])]]) },
    layer2: C,
    bgp: [C],
  },
  {
    name: 'prefer a ready endpoint to a terminating one on a preferred node',
    spec: { l2: [buildL2Advertisement(NODES, { scores: new Map([[B, 100]]) })] },
    layer2: C,
    bgp: [C],
  },
]

function planAll({
  endpoints = [buildTerminatingEndpoint(B), buildReadyEndpoint(C)],
  ...given
}: Omit<Case, 'name' | 'layer2' | 'bgp'>) {
  const configuration = {
    l2: [buildL2Advertisement(NODES)],
    bgp: [buildBgpAdvertisement(NODES)],
    peers: [buildPeer('tor', NODES)],
  }
  const cluster = buildClusterState(
    { nodes: NODES.map((name) => buildNode(name)), ...configuration, ...given.spec },
    given.cluster,
  )
  const web = buildService({ externalTrafficPolicy: 'Local', ...given.service })
  return [...cluster.speakers].map((name) => {
    const context = { clusterState: cluster, node: name }
    return { name, layer2: planL2(web, endpoints, context), bgp: planBgp(web, endpoints, context) }
  })
}

for (const { name, layer2, bgp, ...given } of CASES) {
  test(`for a Service with terminating endpoints, the Layer 2 and BGP plans ${name}`, () => {
    const plans = planAll(given)
    const listAnnouncers = (protocol: 'layer2' | 'bgp') =>
      plans.flatMap((item) => (item[protocol].announce ? item.name : []))
    assert.deepEqual({ layer2: listAnnouncers('layer2'), bgp: listAnnouncers('bgp') }, { layer2: [layer2], bgp })
  })
}

test('planL2 and planBgp report that a node has only terminating endpoints', () => {
  const { layer2, bgp } = planAll({})[1] ?? assert.fail()
  for (const plan of [layer2, bgp]) {
    assert.match(plan.announce ? '' : plan.message, /node-b has only terminating endpoints/)
  }
})
