// SPDX-License-Identifier: Apache-2.0
/** Tests the last-route rule for a BGPPeer with `dynamicAddress`, which stands for the routers of all racks. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
  changeClusterState,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Peer } from '../model/peer/peer.ts'
import { planBgp } from './bgp.ts'
import { PlanDependencyIndex } from './dependency-index.ts'
import { groupEquivalentBgpNodes } from './equivalent-bgp-nodes.ts'
import { computeSessionId } from './last-routes.ts'
import { assumeMetadata } from './members/known-metadata.ts'
import type { ClusterState } from './planner-input.ts'

const NODES = ['a', 'b', 'c']
const SERVICE = buildService({ ips: ['10.0.0.1', '2001:db8::1'] })
const ENDPOINTS = NODES.map(buildReadyEndpoint)
const DRAINED = { drained: new Set(['a']) }

/** `gateways` has those of each node, by their last octet. A minus sign marks one whose session is down. */
type Racks = Readonly<{ gateways: readonly (readonly number[])[]; fields?: ClusterStateFields; peer?: Partial<Peer> }>

const formatGateway = (octet: number) => `192.0.2.${Math.abs(octet)}`

function buildState({ gateways, fields = DRAINED, peer }: Racks): ClusterState {
  const empty = buildClusterState({
    nodes: NODES.map((name) => buildNode(name)),
    bgp: [buildBgpAdvertisement(NODES)],
    peers: [buildPeer('rack', NODES, { address: null, dynamicAddress: 'IPv4DefaultGateway', ...peer })],
  })
  const state = changeClusterState(empty, fields)

  const published = gateways.map((octets, index) => {
    const live = octets.filter((octet) => octet > 0).map(formatGateway)
    const ids = live.flatMap((ip) => [computeSessionId('rack', 'ipv4'), computeSessionId('rack', 'ipv4', ip)])
    const bgpGateways = new Set(octets.map(formatGateway))
    return [NODES[index] ?? '', { bgpGateways, liveBgpSessions: new Set(ids), noBgpSession: ids.length === 0 }] as const
  })
  return { ...state, metadata: assumeMetadata(state.metadata, published) }
}

/** Returns what a node does with the IPv4 route. `held` is a route that it has ready, but does not report. */
function describePlan(node: string, clusterState: ClusterState): string {
  const plan = planBgp(SERVICE, ENDPOINTS, { clusterState, node })
  if (!plan.announce) return plan.lastRoutes ? 'held' : 'none'

  return plan.routes
    .map(({ route }) => (route.prepend.length > 0 || route.localPref === 0 ? 'backup' : 'normal'))
    .join()
}

const BOOTED = {
  bootDelays: new Map([
    ['a', 0],
    ['b', 1],
  ]),
}
const CASES: readonly (Racks & Readonly<{ name: string; expected: string }>)[] = [
  { name: 'a drained node has a neighbor in its rack', gateways: [[1], [1], [2]], expected: 'none normal normal' },
  { name: 'the last node of a rack is drained', gateways: [[1], [2], [2]], expected: 'backup normal normal' },
  {
    name: 'the last node of an iBGP rack is drained',
    gateways: [[1], [2], [2]],
    peer: { remoteAs: 'internal' },
    expected: 'backup normal normal',
  },
  { name: "a drained node's neighbor has no session", gateways: [[1], [-1], [2]], expected: 'backup normal normal' },
  {
    name: "a drained node has closed its sessions, and its neighbor's goes down",
    gateways: [[-1], [-1], [2]],
    expected: 'held normal normal',
  },
  {
    name: 'two nodes each reach one gateway of a drained node',
    gateways: [[1, 2], [1], [2]],
    expected: 'none normal normal',
  },
  {
    name: 'only the drained node reaches the second gateway',
    gateways: [[1, 2], [1, -2], [1]],
    expected: 'backup normal normal',
  },
  {
    name: 'the second gateway is down for all nodes',
    gateways: [[1, -2], [1, -2], [1]],
    expected: 'held normal normal',
  },
  { name: 'no other node has a session', gateways: [[1], [-2], [-2]], expected: 'normal normal normal' },
  {
    name: 'all nodes of a rack have just booted',
    gateways: [[1], [1], [2]],
    fields: BOOTED,
    expected: 'backup none normal',
  },
  {
    name: 'the last node of a rack is not ready',
    gateways: [[1], [2], [2]],
    fields: { lastResort: new Map([['a', { isNotReady: true, hasExcludeLabel: false }]]) },
    expected: 'none normal normal',
  },
  { name: 'no node has published its gateways', gateways: [], expected: 'none normal normal' },
]
for (const { name, expected, ...racks } of CASES) {
  test(`planBgp plans the routes "${expected}" for dynamicAddress if ${name}`, () => {
    const state = buildState(racks)

    assert.equal(NODES.map((node) => describePlan(node, state)).join(' '), expected)
  })
}

test("PlanDependencyIndex replans a drained node's Service when its successor's session with one gateway changes", () => {
  const up = buildState({ gateways: [[1, 2], [1, 2], [1]] })
  const down = buildState({ gateways: [[1, 2], [1, -2], [1]] })

  for (const [before, now] of [
    [up, down],
    [down, up],
  ] as const) {
    const index = new PlanDependencyIndex('a')
    planBgp(SERVICE, ENDPOINTS, index.createContext(SERVICE.key, before))

    assert.deepEqual(index.findAffected(new Set(), before, now), [SERVICE.key])
  }
})

test('groupEquivalentBgpNodes separates the nodes of different gateways', () => {
  assert.deepEqual(groupEquivalentBgpNodes(buildState({ gateways: [[1], [2], [1]], fields: {} })), [['a', 'c'], ['b']])
})
