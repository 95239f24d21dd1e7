// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { mustParseIp } from '../../test/framework/builders/must-parse-ip.ts'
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
import { findBalancingTargets } from '../features/forwarding/balancing.ts'
import type { Peer } from '../model/peer/peer.ts'
import { planBgp } from './bgp.ts'
import { PlanDependencyIndex } from './dependency-index.ts'
import { isBgpStatusReporter } from './elect-bgp-status-writer.ts'
import { assumeSessionsDown, computeSessionId } from './last-routes.ts'
import { checkSessionsEstablished } from './not-announced-reason.ts'
import type { ClusterState } from './planner-input.ts'

const NODES = ['a', 'b', 'c']
const SERVICE = buildService({
  ips: ['10.0.0.1', '2001:db8::1'],
  externalTrafficPolicy: 'Local',
  annotations: { 'metallb.io/healthCheckNodePort': '8080' },
})
const ENDPOINTS = NODES.map(buildReadyEndpoint)
const DRAINED = { drained: new Set(['a']) }

type Topology = Readonly<{
  /** The nodes of each BGPPeer, one letter for each. A peer whose name ends with 6 has an IPv6 address. */
  peers: Readonly<Record<string, string>>
  peerFields?: Readonly<Record<string, Partial<Peer>>>
  advertisedTo?: readonly string[]
  /** The sessions that are down, as `NODE PEER`. */
  down?: readonly string[]
  fields?: ClusterStateFields
}>

function parseSessions(sessions: readonly string[]) {
  return sessions.map((text) => ({ node: text.slice(0, 1), peer: text.slice(2), reason: '' }))
}

function buildState({ peers, peerFields, advertisedTo, down = [], fields }: Topology): ClusterState {
  const state = buildClusterState({
    nodes: NODES.map((name, index) => buildNode(name, { addresses: [mustParseIp(`192.168.0.${index + 1}`)] })),
    bgp: [buildBgpAdvertisement(NODES, { peers: new Set(advertisedTo) })],
    peers: Object.entries(peers).map(([name, nodes], index) => {
      const address = mustParseIp(name.endsWith('6') ? `fd00::${index + 1}` : `192.168.1.${index + 1}`)
      return buildPeer(name, nodes, { address, ...peerFields?.[name] })
    }),
  })
  return changeClusterState(assumeSessionsDown(state, parseSessions(down)), fields)
}

function listPeers(node: string, clusterState: ClusterState, endpoints = ENDPOINTS): string[] {
  const plan = planBgp(SERVICE, endpoints, { clusterState, node })
  return plan.announce ? plan.routes.map(({ peer }) => peer) : []
}

const EDGE = { peers: { inner: 'abc', upstream: 'a' } }
const UNSELECTED_RACKS = { peers: { t1: 'abc', t2: 'abc' }, down: ['a t2', 'b t1', 'c t1'] }
const SAME_ROUTER = { address: mustParseIp('192.168.9.9') }

const TOPOLOGY_CASES: readonly (Topology & Readonly<{ name: string; expected: readonly string[] }>)[] = [
  { name: 'the other nodes have the same routers', peers: { r1: 'abc', r2: 'abc' }, expected: [] },
  { name: 'the other nodes have more routers', peers: { inner: 'abc', upstream: 'bc' }, expected: [] },
  { name: 'two other nodes each have one of its routers', peers: { r1: 'ab', r2: 'ac' }, expected: [] },
  { name: 'it is the only edge node', ...EDGE, expected: ['upstream'] },
  { name: 'there is a second edge node', peers: { inner: 'abc', upstream: 'ab' }, expected: [] },
  {
    name: 'the second edge node is off',
    peers: { inner: 'abc', upstream: 'ab' },
    fields: { speakers: new Set(['a', 'c']) },
    expected: ['upstream'],
  },
  {
    name: 'it is the edge node of one of two racks',
    peers: { t1: 'ab', t2: 'c', upstream: 'a' },
    expected: ['upstream'],
  },
  {
    name: 'it is the edge node of one of two racks, and its neighbor is off',
    peers: { t1: 'ab', t2: 'c', upstream: 'a' },
    fields: { speakers: new Set(['a', 'c']) },
    expected: ['upstream'],
  },
  {
    name: 'it is the edge node of one of two racks, and its neighbor has no session',
    peers: { t1: 'ab', t2: 'c', upstream: 'a' },
    down: ['b t1'],
    expected: ['upstream'],
  },
  { name: 'all nodes try both routers, and only their own answers', ...UNSELECTED_RACKS, expected: [] },
  {
    name: 'all nodes try all routers, and two answer it',
    peers: { t1: 'ab', t2: 'ab', upstream: 'ab' },
    down: ['a t2', 'b t1', 'b upstream'],
    expected: ['t1', 'upstream'],
  },
  {
    name: 'it has lost the inner router, and the other edge node has lost the upstream one',
    peers: { inner: 'abc', upstream: 'ab' },
    down: ['a inner', 'b upstream'],
    expected: ['upstream'],
  },
  {
    name: 'it is the edge node, and the inner router has a BGPPeer for each node',
    peers: { innerA: 'a', innerB: 'b', upstream: 'a' },
    peerFields: { innerA: SAME_ROUTER, innerB: SAME_ROUTER },
    expected: ['upstream'],
  },
  { name: 'each rack has one router', peers: { t1: 'a', t2: 'bc' }, expected: [] },
  { name: 'its rack has two routers, and the other has one', peers: { t1: 'a', t2: 'a', t3: 'bc' }, expected: [] },
  { name: 'the racks also have a common router', peers: { t1: 'a', t2: 'bc', spine: 'abc' }, expected: [] },
  { name: 'its neighbor in the rack has no session', peers: { t1: 'ab', t2: 'c' }, down: ['b t1'], expected: [] },
  {
    name: 'a sourceAddress ties each router to one node',
    peers: { t1: 'abc', t2: 'abc' },
    peerFields: {
      t1: { sourceAddress: mustParseIp('192.168.0.1') },
      t2: { sourceAddress: mustParseIp('192.168.0.2') },
    },
    expected: [],
  },
  { name: 'the other rack has no session', peers: { t1: 'a', t2: 'b' }, down: ['b t2'], expected: ['t1'] },
  {
    name: 'the other rack has lost the common router',
    peers: { t1: 'a', t2: 'b', spine: 'ab' },
    down: ['b spine'],
    expected: ['spine'],
  },
  {
    name: 'the other node has a session only with a router that gets no route',
    peers: { inner: 'ab', outer: 'ab' },
    advertisedTo: ['outer'],
    down: ['b outer'],
    expected: ['outer'],
  },
  { name: 'the other node has lost one router', peers: { r1: 'ab', r2: 'ab' }, down: ['b r2'], expected: ['r2'] },
  { name: 'one router is down for all nodes', peers: { r1: 'ab', r2: 'ab' }, down: ['a r2', 'b r2'], expected: [] },
  { name: 'the other node has lost its IPv6 session', peers: { r4: 'ab', r6: 'ab' }, down: ['b r6'], expected: ['r6'] },
  { name: 'the other rack has no IPv6 session', peers: { t1: 'a', r6: 'a', t2: 'b' }, expected: ['r6'] },
  {
    name: "the other node's dual-stack session carries only IPv4",
    peers: { tor: 'ab' },
    peerFields: { tor: { dualStackAddressFamily: true } },
    fields: { liveBgpSessions: new Map([['b', new Set([computeSessionId('tor', 'ipv4')])]]) },
    expected: ['tor'],
  },
]
for (const { name, expected, ...topology } of TOPOLOGY_CASES) {
  test(`planBgp keeps ${expected.length} of the routes of a drained node if ${name}`, () => {
    assert.deepEqual(listPeers('a', changeClusterState(buildState(topology), DRAINED)), expected)
  })
}

const publishForA = (isNotReady: boolean, hasExcludeLabel: boolean) => ({
  lastResort: new Map([['a', { isNotReady, hasExcludeLabel }]]),
})
const REASON_CASES = [
  { name: 'is drained', fields: DRAINED },
  { name: 'has just booted', fields: { bootDelays: new Map([['a', 0]]) } },
  { name: 'is a control-plane node', fields: publishForA(false, true) },
  { name: 'is not ready', fields: publishForA(true, false) },
  { name: 'fails the health check', fields: { failingHealthChecks: new Map([['8080/' as const, new Set(['a'])]]) } },
  {
    name: 'has only a terminating Pod',
    endpoints: ENDPOINTS.with(0, { ...buildReadyEndpoint('a'), isTerminating: true }),
  },
]
for (const { name, fields, endpoints = ENDPOINTS } of REASON_CASES) {
  test(`planBgp keeps only the upstream route of an edge node that ${name}`, () => {
    assert.deepEqual(listPeers('a', changeClusterState(buildState(EDGE), fields), endpoints), ['upstream'])
  })

  test(`planBgp keeps only the upstream route of a shared address on an edge node that ${name}`, () => {
    const sharer = { service: buildService({ key: 'default/other' }), endpoints: ENDPOINTS }
    const sharers = new Map([[SERVICE.key, [{ service: SERVICE, endpoints }, sharer]]])

    assert.deepEqual(listPeers('a', changeClusterState(buildState(EDGE), { ...fields, sharers }), endpoints), [
      'upstream',
    ])
  })

  test(`PlanDependencyIndex replans a Service on a node that ${name} when one session of its successor changes`, () => {
    const peers = { r4: 'ab', r6: 'ab' }
    const [up, down] = [[], ['b r6']].map((sessions) =>
      changeClusterState(buildState({ peers, down: sessions }), fields),
    )
    assert.ok(up && down)
    const index = new PlanDependencyIndex('a')

    planBgp(SERVICE, endpoints, index.createContext(SERVICE.key, up))
    assert.deepEqual(index.findAffected(new Set(), up, down), [SERVICE.key])
    assert.deepEqual(index.findAffected(new Set(), up, changeClusterState(up, { noBgpSession: new Set(['b']) })), [
      SERVICE.key,
    ])

    index.forget(SERVICE.key)
    planBgp(SERVICE, endpoints, index.createContext(SERVICE.key, down))
    assert.deepEqual(index.findAffected(new Set(), down, up), [SERVICE.key])
  })
}

test('planBgp keeps no last route of a shared address on a node that cannot serve the other Service', () => {
  const other = buildService({ key: 'default/other', externalTrafficPolicy: 'Local' })
  const group = [
    { service: SERVICE, endpoints: ENDPOINTS },
    { service: other, endpoints: [buildReadyEndpoint('b')] },
  ]

  assert.deepEqual(listPeers('a', { ...buildState(EDGE), sharers: new Map([[SERVICE.key, group]]) }), [])
})

test('planBgp gives a drained node that has closed its sessions the last route of one IP family', () => {
  const state = buildState({ peers: { r4: 'ab', r6: 'ab' }, down: ['b r6'] })
  const clusterState = changeClusterState(state, { ...DRAINED, noBgpSession: new Set(['a']) })

  const { announce, lastRoutes } = planBgp(SERVICE, ENDPOINTS, { clusterState, node: 'a' })

  assert.deepEqual([announce, lastRoutes?.map(({ peer }) => peer)], [false, ['r6']])
})

test('planBgp keeps the sessions of a drained node open if only they show that it is in another rack', () => {
  const clusterState = buildState({ ...UNSELECTED_RACKS, fields: DRAINED })

  const { announce, lastRoutes } = planBgp(SERVICE, ENDPOINTS, { clusterState, node: 'a' })

  assert.deepEqual([announce, lastRoutes?.map(({ peer }) => peer)], [false, ['t2']])
})

const RESTART_CASES = [
  { name: 'has no session yet', fields: { noBgpSession: new Set(['a']) }, expected: ['outer'] },
  { name: 'has only a session that gets no route', down: ['a outer'], expected: ['outer'] },
  { name: 'has no session and is drained', fields: { noBgpSession: new Set(['a']), ...DRAINED }, expected: undefined },
]
for (const { name, expected, ...topology } of RESTART_CASES) {
  test(`planBgp holds ${expected?.length ?? 0} routes of a shared address ready on a node that ${name}`, () => {
    const state = buildState({ peers: { inner: 'ab', outer: 'ab' }, advertisedTo: ['outer'], ...topology })
    const other = { service: buildService({ key: 'default/other' }), endpoints: ENDPOINTS }
    const sharers = new Map([[SERVICE.key, [{ service: SERVICE, endpoints: ENDPOINTS }, other]]])

    const { announce, lastRoutes } = planBgp(SERVICE, ENDPOINTS, { clusterState: { ...state, sharers }, node: 'a' })

    assert.deepEqual([announce, lastRoutes?.map(({ peer }) => peer)], [false, expected])
  })
}

test('a node that keeps only a last route gets no share of a balanced address', () => {
  const state = buildState({ ...EDGE, fields: publishForA(true, false) })

  assert.deepEqual(findBalancingTargets(SERVICE, ENDPOINTS, state), new Set(['b', 'c']))
})

test('no node leaves the status of a Service to a node that keeps only a last route', () => {
  const clusterState = buildState({ ...EDGE, fields: DRAINED })

  for (let index = 0; index < 10; index++) {
    const service = { ...SERVICE, key: `default/web-${index}` }
    assert.ok(['b', 'c'].some((node) => isBgpStatusReporter(service, ENDPOINTS, { clusterState, node })))
  }
})

test('checkSessionsEstablished finds no problem while a drained node keeps the last route', () => {
  const state = buildState({ peers: { inner: 'ab', outer: 'ab' }, advertisedTo: ['outer'], fields: DRAINED })
  const sessionsDown = parseSessions(['b outer'])

  assert.equal(checkSessionsEstablished(SERVICE, ENDPOINTS, { ...state, sessionsDown }), null)
})

test('planBgp leaves a route at each router that any node reaches, if no node has routers of its own', async () => {
  // The peers of each node include those of the next, so there are no racks.
  const peers = { r1: 'abc', r2: 'ab', r3: 'a', r6: 'abc' }
  const sessions = Object.entries(peers).flatMap(([peer, nodes]) => nodes.split('').map((node) => `${node} ${peer}`))
  const someNodes = fc.subarray(NODES)

  const property = fc.property(fc.subarray(sessions), someNodes, someNodes, someNodes, (down, drained, booted, ill) => {
    const fields = {
      drained: new Set(drained),
      bootDelays: new Map(booted.map((node, position) => [node, position])),
      failingHealthChecks: new Map([['8080/' as const, new Set(ill)]]),
    }
    const state = buildState({ peers, down, fields })
    const live = parseSessions(sessions.filter((session) => !down.includes(session)))

    const delivered = live.filter(({ node, peer }) => listPeers(node, state).includes(peer))
    assert.deepEqual(new Set(delivered.map(({ peer }) => peer)), new Set(live.map(({ peer }) => peer)))
  })
  await fc.assert(property, { numRuns: 100 })
})
