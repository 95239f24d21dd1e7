// SPDX-License-Identifier: Apache-2.0
/** Property-based tests of the planner's invariants, on randomly generated cluster states. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildCommunity,
  buildL2Advertisement,
  buildLabelSelector,
  buildNode,
  buildPeer,
  buildService,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { mergeRoutes } from '../bgp/route.ts'
import type { BgpAdvertisement, L2Advertisement } from '../model/advertisement/advertisement.ts'
import type { Peer } from '../model/peer/peer.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { Service } from '../model/service/service.ts'
import { formatCidr } from '../net/prefix.ts'
import { planBgp } from './bgp.ts'
import { groupEquivalentBgpNodes } from './equivalent-bgp-nodes.ts'
import { planL2, planL2ForAllNodes, runL2Election } from './l2.ts'
import { createAssumption } from './members/known-metadata.ts'
import type { ClusterState } from './planner-input.ts'

const NODES = ['n1', 'n2', 'n3', 'n4', 'n5']
const PEERS = ['p1', 'p2', 'p3']
const INTERFACES = ['eth0', 'eth1']
const rarely = fc.integer({ min: 0, max: 7 }).map((die) => die === 0)
const someNodes = fc.subarray(NODES)
const selectors = fc.constantFrom([], [], [buildLabelSelector('app', 'web')])

const l2Ads: fc.Arbitrary<L2Advertisement> = fc
  .record({
    nodes: someNodes,
    interfaces: fc.subarray(INTERFACES),
    serviceSelectors: selectors,
    weights: fc.array(fc.integer({ min: 0, max: 2 }), { minLength: 5, maxLength: 5 }),
  })
  .map(({ nodes, weights, ...rest }) => {
    return buildL2Advertisement(nodes, { ...rest, scores: new Map(nodes.map((name, at) => [name, weights[at] ?? 0])) })
  })

const bgpAds: fc.Arbitrary<BgpAdvertisement> = fc
  .record({
    nodes: someNodes,
    peers: fc.subarray(PEERS),
    serviceSelectors: selectors,
    aggregationLength: fc.constantFrom(24, 32),
    localPref: fc.constantFrom(null, null, null, 200),
    communities: fc.subarray(['1:1', '1:2', '65000:3', 'large:1:2:3', 'large:10:2:3']),
    med: fc.option(fc.nat(2)),
    asPrepend: fc.option(fc.record({ count: fc.integer({ min: 1, max: 3 }), asn: fc.option(fc.constantFrom(7, 8)) })),
  })
  .map(({ nodes, peers, communities, ...rest }) => {
    return buildBgpAdvertisement(nodes, {
      ...rest,
      peers: new Set(peers),
      communities: communities.map(buildCommunity),
    })
  })

const arbitraryPeer = (name: string): fc.Arbitrary<Peer> =>
  fc
    .record({ nodes: someNodes, dualStackAddressFamily: fc.boolean(), remoteAs: fc.constantFrom(64_500, 64_501) })
    .map(({ nodes, ...rest }) => buildPeer(name, nodes, rest))

const clusterStates: fc.Arbitrary<ClusterState> = fc
  .record({
    nodes: fc.tuple(
      ...NODES.map((name) =>
        fc
          .record({ networkUnavailable: rarely, excluded: rarely, leaving: fc.constantFrom(null, null, 'deleted') })
          .map((state) => buildNode(name, state)),
      ),
    ),
    l2: fc.array(l2Ads, { maxLength: 3 }),
    bgp: fc.array(bgpAds, { maxLength: 3 }),
    peers: fc.tuple(...PEERS.map(arbitraryPeer)),
    speakers: someNodes,
    drained: fc.oneof(fc.constant([]), someNodes),
    upstreamSpeakers: fc.oneof(fc.constant([]), someNodes),
    interfaces: fc.array(fc.tuple(fc.constantFrom(...NODES), fc.subarray(INTERFACES)), { maxLength: 3 }),
    ignoreExcludeLabel: fc.boolean(),
  })
  .map(({ speakers, drained, upstreamSpeakers, interfaces, ignoreExcludeLabel, ...spec }) =>
    buildClusterState(spec, {
      speakers: new Set(speakers),
      drained: new Set(drained),
      upstreamSpeakers: new Set(upstreamSpeakers),
      interfaces: new Map(interfaces.map(([name, names]) => [name, new Set(names)])),
      ignoreExcludeLabel,
    }),
  )

const services: fc.Arbitrary<Service> = fc
  .record({
    ips: fc.subarray(['10.0.0.1', '10.0.0.2', '10.1.0.1', '2001:db8::1'], { minLength: 1 }),
    labels: fc.constantFrom({}, { app: 'web' }),
    annotations: fc.constantFrom({}, {}, { 'metallb.io/allow-shared-ip': 'key' }),
    externalTrafficPolicy: fc.constantFrom('Cluster' as const, 'Local' as const),
  })
  .map(buildService)

const endpointLists: fc.Arbitrary<Endpoint[]> = fc.array(
  fc.record({ nodeName: fc.option(fc.constantFrom(...NODES)), canServe: fc.boolean(), addresses: fc.nat(1) }),
  { maxLength: 5 },
)

const planAllNodes = (svc: Service, endpoints: readonly Endpoint[], clusterState: ClusterState) =>
  NODES.map((name) => {
    const context = { clusterState, node: name }
    return { l2: planL2(svc, endpoints, context), bgp: planBgp(svc, endpoints, context) }
  })

const findL2Announcers = (svc: Service, endpoints: readonly Endpoint[], clusterState: ClusterState) =>
  NODES.filter(
    (name) => clusterState.speakers.has(name) && planL2(svc, endpoints, { clusterState, node: name }).announce,
  )

const withSpeakers = (clusterState: ClusterState, ...names: string[]): ClusterState => ({
  ...clusterState,
  speakers: new Set(names),
})

const undrain = createAssumption({ drained: false })
const replaceUpstreamSpeakers = createAssumption({ isUpstream: false })

const reverseSet = (names: ReadonlySet<string>) => new Set([...names].toReversed())
const reverseMap = <T>(entries: ReadonlyMap<string, T>) => new Map([...entries].toReversed())

/** Returns an equivalent cluster state in which every unordered collection is reversed. */
function reverseUnordered(clusterState: ClusterState): ClusterState {
  const { model } = clusterState
  const l2 = reverseMap(model.l2ByPool)
  for (const [name, ads] of l2) {
    l2.set(
      name,
      ads.map((ad) => ({ ...ad, nodes: reverseSet(ad.nodes), scores: reverseMap(ad.scores) })),
    )
  }
  const bgp = reverseMap(model.bgpByPool)
  for (const [name, ads] of bgp) {
    bgp.set(
      name,
      ads.map((ad) => ({ ...ad, nodes: reverseSet(ad.nodes), peers: reverseSet(ad.peers) })),
    )
  }
  const peers = model.peers.map((each) => ({ ...each, nodes: reverseSet(each.nodes) }))
  return {
    model: { ...model, l2ByPool: l2, bgpByPool: bgp, peers, nodes: reverseMap(model.nodes) },
    speakers: reverseSet(clusterState.speakers),
    metadata: reverseMap(clusterState.metadata),
    rules: clusterState.rules,
    ignoreExcludeLabel: clusterState.ignoreExcludeLabel,
  }
}

test('planL2 and planBgp are deterministic: the order of sets, maps and endpoints and earlier calls do not matter', async () => {
  await fc.assert(
    fc.property(services, endpointLists, clusterStates, (svc, endpoints, clusterState) => {
      const before = planAllNodes(svc, endpoints, clusterState)
      assert.deepEqual(planAllNodes(svc, endpoints.toReversed(), reverseUnordered(clusterState)), before)
      assert.deepEqual(planAllNodes(svc, endpoints, clusterState), before)
    }),
  )
})

test('planL2 announces on exactly one eligible node for any set of live nodes, or on none if none is eligible', async () => {
  await fc.assert(
    fc.property(services, endpointLists, clusterStates, (svc, endpoints, clusterState) => {
      const eligible = [...clusterState.speakers].filter(
        (name) => findL2Announcers(svc, endpoints, withSpeakers(clusterState, name)).length > 0,
      )
      const announcers = findL2Announcers(svc, endpoints, clusterState)
      assert.equal(announcers.length, eligible.length === 0 ? 0 : 1)
      const election = runL2Election(svc, endpoints, clusterState)
      assert.equal(election.owner, announcers[0] ?? null)
      assert.deepEqual(election.order.toSorted(), eligible.toSorted())
    }),
    { numRuns: 300 },
  )
})

test('planL2ForAllNodes agrees with planL2 for every node', async () => {
  await fc.assert(
    fc.property(services, endpointLists, clusterStates, (svc, endpoints, clusterState) => {
      const { announcer, getSkipReason } = planL2ForAllNodes(svc, endpoints, clusterState)
      for (const name of clusterState.speakers) {
        const plan = planL2(svc, endpoints, { clusterState, node: name })
        if (plan.announce) assert.deepEqual(announcer, { node: name, claims: plan.claims })
        else assert.deepEqual([announcer?.node === name, getSkipReason(name)], [false, plan.reason])
      }
    }),
    { numRuns: 300 },
  )
})

test('groupEquivalentBgpNodes groups nodes that have the same BGP plan, apart from local endpoints', async () => {
  await fc.assert(
    fc.property(services, endpointLists, clusterStates, (svc, endpoints, clusterState) => {
      const summarizePlan = (name: string) => {
        const plan = planBgp(svc, endpoints, { clusterState, node: name })
        const endpointNode = endpoints.some(({ nodeName }) => nodeName === name) ? name : ''
        return { endpointNode, plan: plan.announce ? plan.routes : plan.reason }
      }
      const groups = groupEquivalentBgpNodes(clusterState)
      assert.deepEqual(groups.flat().toSorted(), [...clusterState.speakers].toSorted())
      for (const group of groups) {
        const elsewhere = group.map(summarizePlan).filter(({ endpointNode }) => endpointNode === '')
        for (const other of elsewhere) assert.deepEqual(other, elsewhere[0])
      }
    }),
    { numRuns: 300 },
  )
})

test('draining never removes the last announcer and never moves an address to a speaker without drain support', async () => {
  await fc.assert(
    fc.property(services, endpointLists, clusterStates, (svc, endpoints, clusterState) => {
      const { metadata } = clusterState
      const undrained = { ...clusterState, metadata: undrain(metadata) }
      const [before, after] = [undrained, clusterState].map((each) => runL2Election(svc, endpoints, each))
      assert.equal(before?.owner === null, after?.owner === null)
      const successors =
        before?.order.filter((name) => !metadata.get(name)?.drained && !metadata.get(name)?.isUpstream) ?? []
      const hasMoved = before?.owner !== after?.owner
      assert.equal(hasMoved, metadata.get(before?.owner ?? '')?.drained === true && successors.length > 0)
      if (hasMoved) assert.equal(after?.owner, successors[0])
      const findBgpAnnouncers = (each: ClusterState) =>
        NODES.filter(
          (name) => each.speakers.has(name) && planBgp(svc, endpoints, { clusterState: each, node: name }).announce,
        )
      assert.equal(findBgpAnnouncers(clusterState).length === 0, findBgpAnnouncers(undrained).length === 0)
    }),
    { numRuns: 500 },
  )
})

test('runL2Election keeps the owner when another node leaves, and elects the next node in order when the owner leaves', async () => {
  await fc.assert(
    fc.property(services, endpointLists, clusterStates, (svc, endpoints, generated) => {
      const clusterState = { ...generated, metadata: replaceUpstreamSpeakers(generated.metadata) }
      const { owner, order } = runL2Election(svc, endpoints, clusterState)
      for (const removed of clusterState.speakers) {
        const rest = withSpeakers(clusterState, ...[...clusterState.speakers].filter((name) => name !== removed))
        const successor = removed === owner ? (order[1] ?? null) : owner
        assert.equal(runL2Election(svc, endpoints, rest).owner, successor)
      }
    }),
  )
})

test('runL2Election elects the same node for Services that share an address and have the same candidates', async () => {
  await fc.assert(
    fc.property(
      services,
      services,
      endpointLists,
      endpointLists,
      clusterStates,
      (first, second, firstEndpoints, secondEndpoints, clusterState) => {
        const shared = { ...second, ingress: first.ingress, labels: first.labels }
        const a = runL2Election(first, firstEndpoints, clusterState)
        const b = runL2Election(shared, secondEndpoints, clusterState)
        fc.pre(a.order.toSorted().join() === b.order.toSorted().join())
        assert.equal(a.owner, b.owner)
      },
    ),
  )
})

test('planBgp returns at most one route per peer and prefix, and only for peers of the node', async () => {
  await fc.assert(
    fc.property(services, endpointLists, clusterStates, (svc, endpoints, clusterState) => {
      for (const name of NODES) {
        const plan = planBgp(svc, endpoints, { clusterState, node: name })
        if (!plan.announce) continue
        const keys = plan.routes.map(({ peer: to, route: { prefix } }) => `${to} ${prefix.first}/${prefix.prefixBits}`)
        assert.equal(new Set(keys).size, keys.length)
        const here = new Set(clusterState.model.peers.filter(({ nodes }) => nodes.has(name)).map((each) => each.name))
        assert.ok(plan.routes.every(({ peer: to }) => here.has(to)))
      }
    }),
  )
})

test('planBgp for several advertisements equals the merged routes of each advertisement alone', async () => {
  await fc.assert(
    fc.property(services, endpointLists, clusterStates, (svc, endpoints, generated) => {
      const clusterState = { ...generated, metadata: undrain(generated.metadata) }
      // The plan of a leaving node depends on what the other nodes announce.
      fc.pre(!clusterState.model.nodes.get('n1')?.leaving)
      const planRoutes = (ads: readonly BgpAdvertisement[]) => {
        const model = { ...clusterState.model, bgpByPool: new Map([['a', ads]]) }
        const plan = planBgp(svc, endpoints, { clusterState: { ...clusterState, model }, node: 'n1' })
        return plan.announce ? plan.routes : []
      }

      const ads = clusterState.model.bgpByPool.get('a') ?? []
      const together = planRoutes(ads)
      const alone = ads.flatMap((ad) => planRoutes([ad]))

      for (const { peer: to, route } of together) {
        const same = alone.filter(
          (first) => first.peer === to && formatCidr(first.route.prefix) === formatCidr(route.prefix),
        )
        assert.deepEqual(same.map((first) => first.route).reduce(mergeRoutes), route)
      }
    }),
    { numRuns: 300 },
  )
})
