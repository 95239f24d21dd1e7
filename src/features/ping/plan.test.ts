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
  type ClusterStateSpec,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { SOURCE_RANGES_ANNOTATION } from '../../lib/kube-object.ts'
import { FLEET_ADDRESS_ANNOTATION, FLEET_ROUTE_RANK_ANNOTATION } from '../../model/fleet/fleet-annotations.ts'
import type { Endpoint } from '../../model/service/endpoint-slice.ts'
import { formatCidr } from '../../net/prefix.ts'
import { planBgp } from '../../plan/bgp.ts'
import { planL2 } from '../../plan/l2.ts'
import { listPingSources, planPing } from './plan.ts'

type ServiceFields = Parameters<typeof buildService>[0]

const NODES = ['a', 'b', 'c']
const L2 = { l2: [buildL2Advertisement(NODES)] }
const BGP = { bgp: [buildBgpAdvertisement(NODES)], peers: [buildPeer('tor', NODES)] }
const LOCAL = { externalTrafficPolicy: 'Local' } as const
const WITHDRAWN = {
  ips: ['10.0.0.1'],
  annotations: { [FLEET_ADDRESS_ANNOTATION]: '10.0.0.1', [FLEET_ROUTE_RANK_ANNOTATION]: 'withdrawn' },
}

const PLAN_CASES: readonly Readonly<{
  name: string
  config: ClusterStateSpec
  service?: ServiceFields
  endpoints?: readonly Endpoint[]
  /** The number of addresses that answer, which must be the same on every node. */
  expected: number
}>[] = [
  { name: 'a Layer 2 address', config: L2, expected: 1 },
  { name: 'a BGP address', config: BGP, expected: 1 },
  { name: 'a dual-stack Service', config: L2, service: { ips: ['10.0.0.1', '2001:db8::1'] }, expected: 2 },
  { name: 'Layer 2 with policy Local', config: L2, service: LOCAL, expected: 1 },
  { name: 'BGP with policy Local', config: BGP, service: LOCAL, expected: 1 },
  { name: 'an L2Advertisement for one node', config: { l2: [buildL2Advertisement(['b'])] }, expected: 1 },
  { name: 'a BGPPeer for one node', config: { ...BGP, peers: [buildPeer('tor', ['b'])] }, expected: 1 },
  { name: 'an address that this cluster has withdrawn', config: { ...L2, ...BGP }, service: WITHDRAWN, expected: 0 },
  { name: 'a pool without an advertisement', config: {}, expected: 0 },
  { name: 'an address outside the pools', config: { ...L2, ...BGP }, service: { ips: ['192.0.2.1'] }, expected: 0 },
  { name: 'a Service that is not a LoadBalancer', config: L2, service: { type: 'ClusterIP' }, expected: 0 },
  { name: 'a BGPAdvertisement without a BGPPeer', config: { ...BGP, peers: [] }, expected: 0 },
  {
    name: 'a BGPAdvertisement for a missing BGPPeer',
    config: { ...BGP, bgp: [buildBgpAdvertisement(NODES, { peers: new Set(['spine']) })] },
    expected: 0,
  },
  {
    name: 'a BGPPeer that does not carry the family of the address',
    config: BGP,
    service: { ips: ['2001:db8::1'] },
    expected: 0,
  },
  {
    name: 'policy Local with Pods only on nodes that no advertisement selects',
    config: { ...BGP, l2: [buildL2Advertisement(['b'])], bgp: [buildBgpAdvertisement(['b'])] },
    service: LOCAL,
    expected: 0,
  },
  { name: 'a Service without endpoints', config: { ...L2, ...BGP }, endpoints: [], expected: 0 },
  {
    name: 'an unready endpoint',
    config: L2,
    endpoints: [{ ...buildReadyEndpoint('a'), canServe: false }],
    expected: 0,
  },
  {
    name: 'a terminating endpoint',
    config: L2,
    endpoints: [{ ...buildReadyEndpoint('a'), isTerminating: true }],
    expected: 0,
  },
]

for (const { name, config, service: fields, endpoints = [buildReadyEndpoint('a')], expected } of PLAN_CASES) {
  test(`planPing returns ${expected} addresses on every node for ${name}`, () => {
    const service = buildService(fields)
    const nodes = NODES.map((node) => buildNode(node))
    const clusterState = buildClusterState({ ...config, nodes })
    const counts = NODES.map((node) => {
      const [l2, bgp] = [
        planL2(service, endpoints, { clusterState, node }),
        planBgp(service, endpoints, { clusterState, node }),
      ]
      return planPing(service, endpoints, { l2, bgp, clusterState }).length
    })
    assert.deepEqual(counts, [expected, expected, expected])
  })
}

const annotate = (text: string) => ({ annotations: { [SOURCE_RANGES_ANNOTATION]: text } })
const SOURCE_CASES: readonly Readonly<{ name: string; service: ServiceFields; expected: readonly string[] }>[] = [
  { name: 'admits all clients without ranges', service: {}, expected: ['0.0.0.0/0'] },
  {
    name: 'keeps the ranges of the family',
    service: { sourceRanges: [' 10.1.2.3/15 ', '::/0'] },
    expected: ['10.0.0.0/15'],
  },
  {
    name: 'admits all clients if all ranges are IPv6',
    service: { sourceRanges: ['fd00::/8'] },
    expected: ['0.0.0.0/0'],
  },
  { name: 'admits nobody if the only range is malformed', service: { sourceRanges: ['10.0.0.0'] }, expected: [] },
  {
    name: 'admits nobody if a truncated list shows only IPv6 ranges',
    service: { sourceRanges: ['fd00::/8'], truncated: ['spec.loadBalancerSourceRanges'] },
    expected: [],
  },
  {
    name: 'reads the annotation',
    service: annotate('10.0.0.0/8, 192.0.2.0/24'),
    expected: ['10.0.0.0/8', '192.0.2.0/24'],
  },
  { name: 'ignores an empty annotation', service: annotate(' '), expected: ['0.0.0.0/0'] },
  {
    name: 'prefers the field to the annotation',
    service: { ...annotate('0.0.0.0/0'), sourceRanges: ['10.0.0.0/8'] },
    expected: ['10.0.0.0/8'],
  },
  {
    name: 'ignores the 65th range of the annotation',
    service: annotate(`${'fd00::/8,'.repeat(64)}10.0.0.0/8`),
    expected: [],
  },
]

for (const { name, service, expected } of SOURCE_CASES) {
  test(`for IPv4, listPingSources ${name}`, () => {
    assert.deepEqual(listPingSources(buildService(service), 'ipv4').map(formatCidr), expected)
  })
}
