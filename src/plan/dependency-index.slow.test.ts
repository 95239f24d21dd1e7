// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies that replanning only the Services that a change affects gives the same results as replanning all Services.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildReadyEndpoint,
  buildService,
  type ClusterStateSpec,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { buildMembershipView } from '../../test/framework/builders/speaker/membership-view-fixture.ts'
import { planConnectionForwarding } from '../features/forwarding/plan.ts'
import { assignProbeTargets } from '../features/l2-probe/plan.ts'
import { parseIp } from '../net/ip.ts'
import { parseCidr } from '../net/prefix.ts'
import { createNotAnnouncedQuery } from '../speaker/read-only-state-view.ts'
import type { CachedService } from '../speaker/service-cache.ts'
import { planBgp } from './bgp.ts'
import { PlanDependencyIndex } from './dependency-index.ts'
import { isBgpStatusReporter } from './elect-bgp-status-writer.ts'
import { planL2 } from './l2.ts'
import { computeSessionId } from './last-routes.ts'
import { HealthCheckAggregator } from './members/health-check-aggregator.ts'
import { diffMembershipViews, type LiveMember, LiveMemberMetadataIndex } from './members/member-view.ts'
import { decodeSpeakerMetadata, type SpeakerMetadata } from './members/node-meta.ts'
import { OnLinkNodeSet } from './on-link-nodes.ts'
import type { ClusterState, PlanContext } from './planner-input.ts'

const NETWORK = parseCidr('10.0.0.0/16') ?? assert.fail()
const EMPTY_METADATA = decodeSpeakerMetadata(Uint8Array.of(0x4d, 0x62, 1)) ?? assert.fail()
const DEFAULT_METADATA: SpeakerMetadata = { ...EMPTY_METADATA, announces: true, networks: [NETWORK] }
const buildNodeNames = (length: number) => Array.from({ length }, (_, at) => `n${at}`)

/**
 * The queries that speaker components run after a plan. Each gets a separate dependency index, so that one query cannot
 * mask a missing dependency of another.
 */
const QUERIES: Readonly<Record<string, (cached: CachedService, context: PlanContext) => unknown>> = {
  layer2({ service: target, endpoints }, context) {
    const plan = planL2(target, endpoints, context)
    return plan.announce ? plan : plan.reason
  },
  bgp: ({ service: target, endpoints }, context) => planBgp(target, endpoints, context),
  probeTargets: ({ service: target, endpoints }, context) => assignProbeTargets(target, endpoints, context),
  reports: ({ service: target, endpoints }, context) => isBgpStatusReporter(target, endpoints, context),
  skipReason: ({ service: target, endpoints }, context) =>
    createNotAnnouncedQuery({ interfaces: new Set(), arpInterfaces: [] })(target, endpoints, context),
  forwarding({ service: target, endpoints }, context) {
    const [answers, segment] = [planL2(target, endpoints, context).announce, getSegment(context.clusterState)]
    return planConnectionForwarding(target, endpoints, {
      ...context,
      isL2Owner: answers,
      owners: [],
      segments: { ipv4: segment, ipv6: segment },
    })
  },
}

const segments = new WeakMap<ClusterState, OnLinkNodeSet>()

function getSegment(cluster: ClusterState): OnLinkNodeSet {
  const all = () =>
    [...cluster.model.nodes.keys()].map((name, at) => ({ name, address: buildIp(at), canForward: true }))
  const segment = segments.get(cluster) ?? new OnLinkNodeSet(all(), (name) => !cluster.speakers.has(name))
  segments.set(cluster, segment)
  return segment
}

function buildIp(last: number) {
  return { family: 'ipv4', bits: BigInt(0xc0a8_0001 + last) } as const
}

/**
 * Builds a mix of Services: plain ones, ones with a health check, and ones with Pods on a few nodes, many nodes or
 * none.
 */
function buildServices(names: readonly string[], count: number): CachedService[] {
  return Array.from({ length: count }, (_, at) => {
    const pods = [null, null, null, names.slice(at % 5, (at % 5) + 3), names.slice(2), []][at % 6]
    const annotations = at % 6 === 1 ? { 'metallb.io/healthCheckNodePort': '8080' } : {}
    const fields = { key: `default/web-${at}`, ips: [`10.0.${at >> 8}.${at & 255}`], annotations }
    const target = buildService({ ...fields, externalTrafficPolicy: pods ? 'Local' : 'Cluster' })
    return { service: target, uid: '', endpoints: (pods ?? ['n0']).map(buildReadyEndpoint) }
  })
}

/**
 * Simulates the speaker on n0 running one query. It replans incrementally on membership changes, as ../speaker/reconciler.ts does.
 */
function createIncrementalPlanner(
  query: (cached: CachedService, context: PlanContext) => unknown,
  services: readonly CachedService[],
  sketch: ClusterStateSpec,
) {
  const [dependencies, healthResults, results] = [
    new PlanDependencyIndex('n0'),
    new HealthCheckAggregator(),
    new Map<string, unknown>(),
  ]
  const [fixed, memberIndex] = [buildClusterState(sketch), new LiveMemberMetadataIndex()]
  let before: Readonly<{ view: ReturnType<typeof buildMembershipView>; cluster: ClusterState }> | null = null
  return (members: readonly LiveMember[]) => {
    for (const name of fixed.speakers.difference(new Set(members.map((member) => member.name)))) {
      memberIndex.delete(name)
    }
    for (const member of members) memberIndex.set(member)
    const view = memberIndex.buildView(healthResults)
    const now = { ...fixed, ...view }
    const { nodes, rulesChanged } = diffMembershipViews(before?.view ?? null, view)
    const affected = before && !rulesChanged ? dependencies.findAffected(nodes, before.cluster, now) : null
    const isRechecked = healthResults.takeChanged().length > 0
    before = { view, cluster: now }
    const due = services.filter(({ service: { key, annotations } }) => {
      return !affected || affected.includes(key) || (isRechecked && Object.keys(annotations).length > 0)
    })
    for (const cached of due) {
      dependencies.forget(cached.service.key)
      results.set(cached.service.key, query(cached, dependencies.createContext(cached.service.key, now)))
    }
    const freshCluster = { ...fixed, ...buildMembershipView(members, new HealthCheckAggregator()) }
    const planFromScratch = () => services.map((cached) => query(cached, { clusterState: freshCluster, node: 'n0' }))
    return { replanned: due.length, results: [...results.values()], fresh: planFromScratch }
  }
}

/** The metadata fields in which a member differs from the default, or a dead or upstream MetalLB member. */
type MemberState = Partial<SpeakerMetadata> | 'dead' | 'metallb'

const withHealthCheck = (state: 'passing' | 'failing') => ({ healthChecks: new Map([['8080/', state]] as const) })
const withSession = (peer: string) => ({ liveBgpSessions: new Set([computeSessionId(peer, 'ipv4')]) })
const buildTwoPeers = (names: readonly string[]) => [
  buildPeer('router', names),
  buildPeer('second', names, { address: parseIp('192.168.1.2') ?? null }),
]
const withFailback = (epoch: number, holdDown: boolean) => ({ failback: { epoch, holdDown } })

/**
 * Groups of member states. Each group is small, so that states that interact are likely to occur together. The first
 * state applies to the members that never change.
 */
const STATE_GROUPS: readonly (readonly [Partial<SpeakerMetadata>, ...MemberState[]])[] = [
  [{}, {}, 'dead', { announces: false }],
  [{ l2Disabled: true }, {}, {}, 'dead', { networks: [] }, { missingInterfaces: new Set(['eth1']) }],
  [{ l2Disabled: true }, { drained: true }, { drained: true }, { noBgpSession: true }, {}, 'dead'],
  [
    withSession('router'),
    { bootDelayEndMs: 1 },
    { bootDelayEndMs: 1, ...withSession('router') },
    withSession('second'),
    {},
  ],
  [{ l2Disabled: true }, { drained: true }, {}, 'metallb', 'metallb', 'dead'],
  [
    { l2Disabled: true, ...withFailback(9, false) },
    withFailback(0, false),
    withFailback(1, true),
    withFailback(2, false),
    withFailback(2, true),
    'dead',
  ],
  [{ networks: [] }, withHealthCheck('passing'), withHealthCheck('failing'), { drained: true }, 'dead'],
]

/**
 * Generates histories in which a few nodes change state. Advertisements select all nodes, the changing nodes, or two of
 * them other than n0.
 */
function generateHistories(names: readonly string[], varyingNodes: readonly string[], states: readonly MemberState[]) {
  const state = fc.constantFrom(...states)
  const change = fc.tuple(fc.constantFrom(...varyingNodes), state)
  return fc.record({
    first: fc.tuple(...varyingNodes.map((one) => fc.tuple(fc.constant(one), state))),
    steps: fc.array(fc.array(change, { minLength: 1, maxLength: 2 }), { minLength: 10, maxLength: 10 }),
    preferred: fc.subarray(varyingNodes.slice(0, 3), { maxLength: 1 }),
    selected: fc.constantFrom(names, varyingNodes, varyingNodes, varyingNodes.slice(1, 3)),
    isRouted: fc.constantFrom(false, false, true),
  })
}

/** Converts member states to memberlist members. The local node n0 is always alive. */
function buildMembers(states: ReadonlyMap<string, MemberState>): LiveMember[] {
  return [...states].flatMap(([name, state]): LiveMember[] => {
    if (typeof state !== 'string') {
      return [{ name, metadata: { ...DEFAULT_METADATA, ...state, ...(name === 'n0' && { announces: true }) } }]
    }
    if (name === 'n0') return [{ name, metadata: { ...DEFAULT_METADATA, ...withFailback(2, false) } }]
    return state === 'dead' ? [] : [{ name, metadata: null }]
  })
}

for (const [name, query] of Object.entries(QUERIES)) {
  const needsRoutes = name === 'bgp' || name === 'reports'

  test(`replanning only the Services affected by membership changes gives the same results as a full replan (kind of plan: ${name})`, async () => {
    // Connection forwarding has a shortcut above 64 nodes, which looks for eight nodes that outrank the local one.
    const [names, varyingNodes] =
      name === 'forwarding' ? [buildNodeNames(78), buildNodeNames(13)] : [buildNodeNames(23), buildNodeNames(6)]
    const services = buildServices(names, 18)

    for (const group of STATE_GROUPS) {
      const property = fc.property(fc.noBias(generateHistories(names, varyingNodes, group)), (history) => {
        const { first, steps, preferred, selected, isRouted } = history
        const routed = { bgp: [buildBgpAdvertisement(selected)], peers: buildTwoPeers(names) }
        const l2 = [
          buildL2Advertisement(selected, { scores: new Map(preferred.map((one) => [one, 1])), interfaces: ['eth1'] }),
        ]
        const ads = isRouted || needsRoutes ? routed : { l2 }
        const applyMembers = createIncrementalPlanner(query, services, {
          nodes: names.map((one) => buildNode(one)),
          ...ads,
        })

        const states = new Map<string, MemberState>(names.map((one) => [one, group[0]]))
        for (const step of [first, ...steps]) {
          for (const [one, state] of step) states.set(one, state)
          const { results, fresh: planFromScratch } = applyMembers(buildMembers(states))
          assert.deepEqual(results, planFromScratch())
        }
      })

      await fc.assert(property, { numRuns: name === 'layer2' ? 20 : name === 'forwarding' ? 3 : 6 })
    }
  })

  test(`PlanDependencyIndex replans only a few Services when one of 200 speakers leaves and rejoins (kind of plan: ${name})`, () => {
    const names = buildNodeNames(200)
    const services = buildServices(names, 300).filter(({ endpoints }) => endpoints.length === 1)
    const ads = needsRoutes
      ? { bgp: [buildBgpAdvertisement(names)], peers: [buildPeer('router', names)] }
      : { l2: [buildL2Advertisement(names)] }
    const applyMembers = createIncrementalPlanner(query, services, {
      nodes: names.map((one) => buildNode(one)),
      ...ads,
    })
    const all = names.map((one) => ({ name: one, metadata: DEFAULT_METADATA }))
    const [first, ...later] = [all, all.toSpliced(1, 1), all].map((members) => applyMembers(members).replanned)
    assert.equal(first, services.length)
    for (const target of later) assert.ok(target < services.length / 8, `${target} Services were replanned`)
  })
}

test('a node that is being deleted advertises its routes again when the only other node loses its BGP sessions', () => {
  const names = buildNodeNames(20)
  const nodes = names.map((one) => ({ ...buildNode(one), leaving: one === 'n0' ? ('deleted' as const) : null }))
  const sketch = { nodes, bgp: [buildBgpAdvertisement(['n0', 'n1'])], peers: [buildPeer('router', names)] }
  const applyMembers = createIncrementalPlanner(
    (one, context) => planBgp(one.service, one.endpoints, context).announce,
    buildServices(names, 1),
    sketch,
  )
  for (const noBgpSession of [false, true, false]) {
    const members = names.map((one) => ({
      name: one,
      metadata: { ...DEFAULT_METADATA, noBgpSession: noBgpSession && one === 'n1' },
    }))
    assert.deepEqual(applyMembers(members).results, [noBgpSession])
  }
})

const FLAP_CASES = [
  { name: 'a healthy node', self: {}, others: {}, maxReplanned: 0 },
  { name: 'a waiting node', self: { bootDelayEndMs: 1 }, others: {}, maxReplanned: 10 },
  {
    name: 'a waiting node, while the second router is down',
    self: { bootDelayEndMs: 1, ...withSession('router') },
    others: withSession('router'),
    maxReplanned: 10,
  },
]
for (const { name, self, others, maxReplanned } of FLAP_CASES) {
  test(`a session that flaps on one of 200 speakers replans at most ${maxReplanned} of 150 Services on ${name}`, () => {
    const names = buildNodeNames(200)
    const services = buildServices(names, 300).filter(({ endpoints }) => endpoints.length === 1)
    const applyMembers = createIncrementalPlanner(QUERIES['bgp'] ?? assert.fail(), services, {
      nodes: names.map((one) => buildNode(one)),
      bgp: [buildBgpAdvertisement(names)],
      peers: buildTwoPeers(names),
    })
    const states = new Map<string, MemberState>(names.map((one) => [one, one === 'n0' ? self : others]))
    applyMembers(buildMembers(states))

    for (const state of [{ noBgpSession: true }, withSession('router'), others]) {
      states.set('n1', state)
      const { replanned } = applyMembers(buildMembers(states))
      assert.ok(replanned <= maxReplanned, `${replanned} Services were replanned`)
    }
  })
}
