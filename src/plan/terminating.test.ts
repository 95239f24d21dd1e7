// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgpAd, l2Ad, node, peer, ready, type Sketch, service, world } from '../../test/plan/sample-world.ts'
import { parseCidr } from '../lib/prefix.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { Service } from '../model/service.ts'
import { planBgp } from './bgp.ts'
import { planL2 } from './l2.ts'
import { NodeNetworks } from './networks.ts'
import type { World } from './world.ts'

// The hash of 10.0.0.1 ranks node-b first, then node-a, then node-c.
const [A, B, C] = ['node-a', 'node-b', 'node-c'] as const
const NODES = [A, B, C]
const terminating = (nodeName: string): Endpoint => ({ ...ready(nodeName), isTerminating: true })
const OUTSIDE = new NodeNetworks(new Map([[C, [parseCidr('192.0.2.0/24') ?? assert.fail()]]]))

type Case = Readonly<{
  name: string
  /** By default, a terminating endpoint on node-b and a ready one on node-c. */
  endpoints?: readonly Endpoint[]
  service?: Partial<Service> & Readonly<{ ips?: readonly string[] }>
  sketch?: Sketch
  cluster?: Partial<World>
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
    endpoints: [terminating(B), terminating(C)],
    layer2: B,
    bgp: [B, C],
  },
  {
    name: 'treat a node with a ready and a terminating endpoint as ready',
    endpoints: [terminating(B), ready(B), ready(C)],
    layer2: B,
    bgp: [B, C],
  },
  {
    name: "keep the terminating endpoint's node if the ready endpoint has no node",
    endpoints: [terminating(B), ready(null)],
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
    cluster: { treatsTerminatingAsReady: true },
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
    sketch: { l2: [l2Ad([B])], bgp: [bgpAd([B])] },
    layer2: B,
    bgp: [B],
  },
  {
    name: "keep the terminating endpoint's node if the ready node is excluded",
    sketch: { nodes: [node(B), node(C, { excluded: true })] },
    layer2: B,
    bgp: [B],
  },
  {
    name: "keep only BGP on the terminating endpoint's node if the ready node has no BGP peer",
    sketch: { peers: [peer('tor', [B])] },
    layer2: C,
    bgp: [B],
  },
  {
    name: "keep BGP on the terminating endpoint's node if the ready node has no BGP session",
    cluster: { unheard: new Set([C]) },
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
    cluster: { failing: new Map([['8080/', new Set([C])]]) },
    layer2: C,
    bgp: [C],
  },
  {
    name: 'prefer a ready endpoint to a terminating one on a preferred node',
    sketch: { l2: [l2Ad(NODES, { scores: new Map([[B, 100]]) })] },
    layer2: C,
    bgp: [C],
  },
]

function planAll({ endpoints = [terminating(B), ready(C)], ...given }: Omit<Case, 'name' | 'layer2' | 'bgp'>) {
  const configuration = { l2: [l2Ad(NODES)], bgp: [bgpAd(NODES)], peers: [peer('tor', NODES)] }
  const cluster = world({ nodes: NODES.map((name) => node(name)), ...configuration, ...given.sketch }, given.cluster)
  const web = service({ externalTrafficPolicy: 'Local', ...given.service })
  return [...cluster.speakers].map((name) => {
    const site = { world: cluster, node: name }
    return { name, layer2: planL2(web, endpoints, site), bgp: planBgp(web, endpoints, site) }
  })
}

for (const { name, layer2, bgp, ...given } of CASES) {
  test(`planL2 and planBgp ${name}`, () => {
    const plans = planAll(given)
    const listAnnouncers = (protocol: 'layer2' | 'bgp') =>
      plans.flatMap((one) => (one[protocol].announce ? one.name : []))
    assert.deepEqual({ layer2: listAnnouncers('layer2'), bgp: listAnnouncers('bgp') }, { layer2: [layer2], bgp })
  })
}

test('planL2 and planBgp report that a node has only terminating endpoints', () => {
  const { layer2, bgp } = planAll({})[1] ?? assert.fail()
  for (const plan of [layer2, bgp])
    assert.match(plan.announce ? '' : plan.message, /node-b has only terminating endpoints/)
})
