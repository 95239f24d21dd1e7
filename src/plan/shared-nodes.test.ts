// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildLabelSelector,
  buildNode,
  buildPeer,
  buildPool,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { countBalancedEndpoints } from '../features/forwarding/balancing.ts'
import { SharerIndex } from '../ipam/sharer-index.ts'
import type { ServiceWithEndpoints } from '../model/service/service-types.ts'
import { planBgp } from './bgp.ts'
import { isBgpStatusReporter } from './elect-bgp-status-writer.ts'
import { planL2 } from './l2.ts'
import { rankL2Candidates } from './l2-election.ts'
import { checkAnyNodeAnnounces, checkSessionsEstablished, getNotAnnouncedDependencies } from './not-announced-reason.ts'
import type { ClusterState } from './planner-input.ts'

const [V4, V6] = ['10.0.0.1', '2001:db8::1']
/** In the order of the election for V4. */
const NODES = rankL2Candidates({ candidates: ['n1', 'n2', 'n3', 'n4'], ads: [], ip: V4 })
const [A = '', B = '', C = '', D = ''] = NODES
const SHARING_KEY = { 'metallb.io/allow-shared-ip': 'key' }
const OPT_IN = { ...SHARING_KEY, 'metallb.io/allow-different-backends': 'true' }

type SharerSpec = Readonly<{
  pods: readonly string[]
  terminating?: readonly string[]
  isCluster?: boolean
  lacksAnnotation?: boolean
  ips?: readonly string[]
}>

/** Builds the sharers, oldest first. Their names sort the other way round. */
function buildSharers(specs: readonly SharerSpec[]): readonly ServiceWithEndpoints[] {
  return specs.map(({ pods, terminating = [], isCluster, lacksAnnotation, ips = [V4] }, at) => ({
    service: buildService({
      key: `default/s${9 - at}`,
      createdMs: 1 + at,
      annotations: lacksAnnotation ? SHARING_KEY : OPT_IN,
      externalTrafficPolicy: isCluster ? 'Cluster' : 'Local',
      ips,
    }),
    endpoints: [
      ...pods.map(buildReadyEndpoint),
      ...terminating.map((node) => ({ ...buildReadyEndpoint(node), isTerminating: true as const })),
    ],
  }))
}

function buildState(group: readonly ServiceWithEndpoints[], fields: ClusterStateFields = {}): ClusterState {
  const sharers = new SharerIndex()
  for (const sharer of group.toReversed()) sharers.set(sharer.service.key, sharer)
  const peers = [buildPeer('tor', NODES, { dualStackAddressFamily: true })]
  const config = {
    nodes: NODES.map((name) => buildNode(name)),
    l2: [buildL2Advertisement(NODES)],
    bgp: [buildBgpAdvertisement(NODES)],
    peers,
  }
  return buildClusterState(config, { ...fields, sharers })
}

/** Returns the live nodes that announce each sharer. */
function listAnnouncers(
  plan: typeof planL2 | typeof planBgp,
  specs: readonly SharerSpec[],
  fields?: ClusterStateFields,
): string[][] {
  const group = buildSharers(specs)
  const clusterState = buildState(group, fields)
  const live = NODES.filter((node) => clusterState.speakers.has(node))
  return group.map(({ service, endpoints }) =>
    live.filter((node) => plan(service, endpoints, { clusterState, node }).announce),
  )
}

const markLastResort = (node: string, flags: object) => ({
  lastResort: new Map([[node, { isNotReady: false, hasExcludeLabel: false, ...flags }]]),
})

/** `expected` has the BGP announcers of each sharer. The first of them is the Layer 2 owner. */
const CASES: readonly Readonly<{
  name: string
  sharers: readonly SharerSpec[]
  state?: ClusterStateFields
  expected: readonly (readonly string[])[]
}>[] = [
  {
    name: 'use the nodes that have the Pods of both',
    sharers: [{ pods: [A, B, C] }, { pods: [B, C, D] }],
    expected: [
      [B, C],
      [B, C],
    ],
  },
  {
    name: 'follow the Pods of the Local one',
    sharers: [{ pods: [A], isCluster: true }, { pods: [C] }],
    expected: [[C], [C]],
  },
  {
    name: 'leave out the newer one without a common node',
    sharers: [{ pods: [B] }, { pods: [A] }],
    expected: [[B], []],
  },
  {
    name: 'go on narrowing after one that is left out',
    sharers: [{ pods: [B, C] }, { pods: [A] }, { pods: [C, D] }],
    expected: [[C], [], [C]],
  },
  { name: 'ignore an older one without endpoints', sharers: [{ pods: [] }, { pods: [C] }], expected: [[], [C]] },
  {
    name: 'keep the older one when their common node is dead',
    sharers: [{ pods: [A, B] }, { pods: [A, C] }],
    state: { speakers: new Set([B, C, D]) },
    expected: [[B], []],
  },
  {
    name: 'do not move the older one to its terminating Pod',
    sharers: [{ pods: [B], terminating: [A] }, { pods: [A] }],
    expected: [[B], []],
  },
  {
    name: 'leave the terminating Pod of the newer one together',
    sharers: [{ pods: [A, B] }, { pods: [B], terminating: [A] }],
    expected: [[B], [B]],
  },
  {
    name: 'do not move the older one to a node that is not ready',
    sharers: [{ pods: [B, C] }, { pods: [C] }],
    state: markLastResort(C, { isNotReady: true }),
    expected: [[B], []],
  },
  {
    name: 'use a control-plane node if it is their only common one',
    sharers: [{ pods: [A, C] }, { pods: [C] }],
    state: markLastResort(C, { hasExcludeLabel: true }),
    expected: [[C], [C]],
  },
  {
    name: 'stay on a drained node if it is their only common one',
    sharers: [{ pods: [A, B] }, { pods: [A, C] }],
    state: { drained: new Set([A]) },
    expected: [[A], [A]],
  },
  {
    name: 'leave a drained node together',
    sharers: [{ pods: [A, B, C] }, { pods: [A, C] }],
    state: { drained: new Set([A]) },
    expected: [[C], [C]],
  },
  {
    name: 'are linked by a dual-stack Service',
    sharers: [{ pods: [B, C, D] }, { pods: NODES, ips: [V6, V4] }, { pods: [A, C], ips: [V6] }],
    expected: [[C], [C], [C]],
  },
  {
    name: 'take along a Service that needs no annotation to share with one of them',
    sharers: [
      { pods: NODES, isCluster: true, ips: [V4, V6] },
      { pods: NODES, isCluster: true, lacksAnnotation: true },
      { pods: [C], ips: [V6] },
    ],
    expected: [[C], [C], [C]],
  },
  {
    name: 'do not restrict a Service with another address',
    sharers: [{ pods: [B] }, { pods: [A], ips: [V6] }],
    expected: [[B], [A]],
  },
]
for (const { name, sharers, state, expected } of CASES) {
  test(`planL2 and planBgp: sharers with different backends ${name}`, () => {
    assert.deepEqual(listAnnouncers(planBgp, sharers, state), expected)
    assert.deepEqual(
      listAnnouncers(planL2, sharers, state),
      expected.map((nodes) => nodes.slice(0, 1)),
    )
  })
}

test('planBgp does not let a sharer on a node without a session take the routes of another one away', () => {
  const { model } = buildState([])
  const state = { noBgpSession: new Set([B]), model: { ...model, l2ByPool: new Map() } }
  assert.deepEqual(listAnnouncers(planBgp, [{ pods: [A, B] }, { pods: [B] }], state), [[A], []])
  assert.deepEqual(listAnnouncers(planBgp, [{ pods: [B] }, { pods: [A, B] }], state), [[], [A]])
})

test('planBgp sends no route that diverts an older sharer from the node that announces it on Layer 2', () => {
  const sharers = [{ pods: [B] }, { pods: [A], isCluster: true }]
  assert.deepEqual(listAnnouncers(planBgp, sharers, { noBgpSession: new Set([B]) }), [[B], [B]])
  const { model } = buildState([])
  const state = {
    model: { ...model, bgpByPool: new Map(model.pools.map(({ name }) => [name, [buildBgpAdvertisement([A])]])) },
  }
  assert.deepEqual(listAnnouncers(planBgp, sharers, state), [[], []])
  assert.deepEqual(listAnnouncers(planL2, sharers, state), [[B], [B]])
  assert.deepEqual(listAnnouncers(planBgp, sharers.toReversed(), state), [[A], []])
})

test('checkAnyNodeAnnounces suggests Pod affinity to a sharer that is left out, and names no other Service', () => {
  const group = buildSharers([{ pods: [B] }, { pods: [A] }, { pods: [] }])
  const state = buildState(group)
  const statuses = group.map(({ service, endpoints }) => checkAnyNodeAnnounces(service, endpoints, state))
  assert.deepEqual(
    statuses.map((status) => status?.reason),
    [undefined, 'sharedIPOnOtherNodes', 'noEndpoints'],
  )
  assert.match(
    statuses[1]?.message ?? '',
    new RegExp(`^default/s8 is not announced, [^/]* limited to ${B}, [^/]* Use Pod affinity [^/]* same nodes\\.$`),
  )
})

test('countBalancedEndpoints does not balance a Service that allows different backends', () => {
  const pools = [{ ...buildPool('a', '10.0.0.0/8'), loadBalancing: 'DirectServerReturn' as const }]
  const state = buildClusterState({ pools, l2: [buildL2Advertisement(NODES)] })
  const isBalanced = (annotations: Record<string, string>) =>
    countBalancedEndpoints(
      buildService({ annotations, externalTrafficPolicy: 'Local' }),
      NODES.map(buildReadyEndpoint),
      state,
    ) !== null
  assert.deepEqual([isBalanced({}), isBalanced(OPT_IN)], [true, false])
})

for (const plan of [planL2, planBgp]) {
  test(`property: ${plan.name} gives all sharers the same nodes or none, and a new sharer takes no older one down`, async () => {
    const nodes = fc.subarray(NODES)
    const sharer = fc.record({
      pods: nodes,
      terminating: nodes,
      isCluster: fc.boolean(),
      ips: fc.constantFrom([V4], [V4, V6], [V6, V4]),
    })
    const state = fc.record({
      speakers: nodes.map((names) => new Set(names)),
      drained: nodes.map((names) => new Set(names)),
    })

    const property = fc.property(fc.array(sharer, { minLength: 2, maxLength: 4 }), state, (specs, fields) => {
      const announcers = listAnnouncers(plan, specs, fields)
      assert.ok(new Set(announcers.map(String).filter(Boolean)).size <= 1)
      if (plan === planL2) assert.ok(announcers.every(({ length }) => length <= 1))

      const before = listAnnouncers(plan, specs.slice(0, -1), fields)
      assert.deepEqual(
        announcers.slice(0, -1).map(({ length }) => length > 0),
        before.map(({ length }) => length > 0),
      )
    })

    await fc.assert(property, { numRuns: 200 })
  })
}

for (const { name, lacksAnnotation = false, selected, expected } of [
  { name: 'elects a common node', lacksAnnotation: true, selected: [[A, B], [B]], expected: [[B], [B]] },
  { name: 'elects a common node with allow-different-backends', selected: [[A, B], [B]], expected: [[B], [B]] },
  { name: 'ignores an older sharer that no advertisement selects', selected: [null, [B]], expected: [[], [B]] },
]) {
  test(`planL2 for sharers with their own advertisements ${name}`, () => {
    const group = buildSharers(selected.map(() => ({ pods: NODES, lacksAnnotation }))).map((sharer, at) => ({
      ...sharer,
      service: { ...sharer.service, labels: { app: `s${at}` } },
    }))
    const l2 = selected.flatMap((nodes, at) =>
      nodes
        ? buildL2Advertisement(nodes, { name: `s${at}`, serviceSelectors: [buildLabelSelector('app', `s${at}`)] })
        : [],
    )
    const { model } = buildClusterState({ nodes: NODES.map((node) => buildNode(node)), l2 })
    const clusterState = { ...buildState(group), model }
    const announcers = group.map(({ service, endpoints }) =>
      NODES.filter((node) => planL2(service, endpoints, { clusterState, node }).announce),
    )
    assert.deepEqual(announcers, expected)
  })
}

/** Counts how often the endpoints are read while `plan` is called for each of `count` sharers with different Pods. */
function countEndpointReads(count: number, plan: (sharer: ServiceWithEndpoints, state: ClusterState) => unknown) {
  let reads = 0
  const specs = Array.from({ length: count }, (_, index) => ({ pods: [A, B, `other-${index}`] }))
  const group = buildSharers(specs).map(({ service, endpoints }) => {
    const get = (target: typeof endpoints, key: string | symbol): unknown => {
      reads++
      return Reflect.get(target, key)
    }
    return { service, endpoints: new Proxy(endpoints, { get }) }
  })
  const state = { ...buildState(group), metadata: new Map([[A, { noBgpSession: true }]]) }

  for (const sharer of group) plan(sharer, state)
  return reads
}

const PLANNING_STEPS: Readonly<Record<string, Parameters<typeof countEndpointReads>[1]>> = {
  planBgp: ({ service, endpoints }, clusterState) => planBgp(service, endpoints, { clusterState, node: A }),
  isBgpStatusReporter: ({ service, endpoints }, clusterState) =>
    isBgpStatusReporter(service, endpoints, { clusterState, node: B }),
  getNotAnnouncedDependencies: ({ service, endpoints }, state) =>
    getNotAnnouncedDependencies(service, endpoints, state),
}
for (const [name, plan] of Object.entries(PLANNING_STEPS)) {
  test(`${name} is linear in the sharers while a node's BGP session is down`, () => {
    assert.ok(countEndpointReads(40, plan) <= 5 * countEndpointReads(10, plan))
  })
}

test('checkSessionsEstablished indexes the same sessions once for all Services', () => {
  const group = buildSharers([{ pods: [A] }, { pods: [A] }])
  const state = buildClusterState({
    nodes: NODES.map((name) => buildNode(name)),
    bgp: [buildBgpAdvertisement(NODES)],
    peers: [buildPeer('tor', NODES)],
  })
  let passes = 0
  const sessions = NODES.map((node) => ({ node, peer: 'tor', reason: '' }))
  const sessionsDown = Object.assign([...sessions], {
    [Symbol.iterator]() {
      passes++
      return sessions.values()
    },
  })

  const results = group.map(({ service, endpoints }) => ({
    reason: checkSessionsEstablished(service, endpoints, { ...state, sessionsDown })?.reason,
    passes,
  }))

  assert.equal(results[0]?.reason, 'noSession')
  assert.deepEqual(results[1], results[0])
})
