// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildCommunity,
  buildLabelSelector,
  buildNode,
  buildPeer,
  buildPool,
  buildReadyEndpoint,
  buildService,
  type ClusterStateFields,
  type ClusterStateSpec,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Endpoint } from '../model/service/endpoint-slice.ts'
import type { Service } from '../model/service/service.ts'
import { parseIp } from '../net/ip.ts'
import { formatCidr } from '../net/prefix.ts'
import { planBgp, removeRoutesToUnusablePeers } from './bgp.ts'
import { buildSkippedPlan, type SkipReason } from './skip-reason.ts'

const N1 = ['n1']
const BOTH = ['n1', 'n2']
const tor = buildPeer('tor', BOTH)

type Case = {
  service?: Service
  endpoints?: readonly Endpoint[]
  spec?: ClusterStateSpec
  fields?: ClusterStateFields
}
const planCase = ({
  service: svc = buildService(),
  endpoints = [buildReadyEndpoint('n2')],
  spec = {},
  fields = {},
}: Case) => {
  const nodes = BOTH.map((name) => buildNode(name))
  return planBgp(svc, endpoints, {
    clusterState: buildClusterState({ nodes, bgp: [buildBgpAdvertisement(BOTH)], peers: [tor], ...spec }, fields),
    node: 'n1',
  })
}

const local = buildService({ externalTrafficPolicy: 'Local' })
const selective = buildBgpAdvertisement(BOTH, {
  name: 'selective',
  serviceSelectors: [buildLabelSelector('app', 'web')],
})
const withNodeState = (fields: Parameters<typeof buildNode>[1]) => ({
  nodes: [buildNode('n1', fields), buildNode('n2')],
})
const buildFleetService = (rank: string, address = '10.0.0.1') =>
  buildService({ annotations: { 'fleet.metallb.io/address': address, 'fleet.metallb.io/rank': rank } })
const unready = { nodeName: 'n1', canServe: false, addresses: 1 }
const addressless = { nodeName: 'n1', canServe: true, addresses: 0 }
const conflict = [
  buildBgpAdvertisement(BOTH, { name: 'low', localPref: 100 }),
  buildBgpAdvertisement(BOTH, { name: 'high', localPref: 200 }),
]
const healthChecked = buildService({ annotations: { 'metallb.io/healthCheckNodePort': '8080' } })
const ipv6Service = buildService({ ips: ['2001:db8::1'] })
const failedHere = { failingHealthChecks: new Map([['8080/' as const, new Set(['n1'])]]) }
const NODE_ADDRESS = parseIp('192.168.1.10') ?? assert.fail()
const sourceBoundPeer = buildPeer('tor', BOTH, { sourceAddress: NODE_ADDRESS })
const LAST_ANNOUNCER_CASES: Readonly<{ name: string; spec: ClusterStateSpec }>[] = [
  { name: 'has no BGP peer', spec: { peers: [buildPeer('tor', ['n1'])] } },
  { name: 'has no advertisement', spec: { bgp: [buildBgpAdvertisement(['n1'])] } },
  { name: 'is NetworkUnavailable', spec: { nodes: [buildNode('n1'), buildNode('n2', { networkUnavailable: true })] } },
  {
    name: "does not have the peer's sourceAddress",
    spec: { nodes: [buildNode('n1', { addresses: [NODE_ADDRESS] }), buildNode('n2')], peers: [sourceBoundPeer] },
  },
]
for (const { name, spec } of LAST_ANNOUNCER_CASES) {
  test(`planBgp keeps announcing despite a failed health check if the healthy node ${name}`, () => {
    assert.equal(planCase({ service: healthChecked, fields: failedHere, spec }).announce, true)
  })
}

/** Only n1 passes the health check. */
const passedHere = { failingHealthChecks: new Map([['8080/' as const, new Set(['n2'])]]) }
/** The nodes that announce while n1 is being deleted. */
const LEAVING_CASES: Readonly<{ name: string; testCase: Case; announcers: readonly string[] }>[] = [
  { name: 'n2 stays', testCase: {}, announcers: ['n2'] },
  {
    name: 'n2 is deleted too',
    testCase: { spec: { nodes: BOTH.map((name) => buildNode(name, { leaving: 'deleted' })) } },
    announcers: BOTH,
  },
  { name: 'n2 has no BGP session', testCase: { fields: { noBgpSession: new Set(['n2']) } }, announcers: BOTH },
  { name: 'n2 has no speaker', testCase: { fields: { speakers: new Set(N1) } }, announcers: N1 },
  { name: 'n2 has no BGP peer', testCase: { spec: { peers: [buildPeer('tor', N1)] } }, announcers: N1 },
  { name: 'n2 has no advertisement', testCase: { spec: { bgp: [buildBgpAdvertisement(N1)] } }, announcers: N1 },
  {
    name: 'no advertisement on n2 selects the Service',
    testCase: { spec: { bgp: [buildBgpAdvertisement(N1), { ...selective, nodes: new Set(['n2']) }] } },
    announcers: N1,
  },
  {
    name: 'n2 has the exclude label',
    testCase: { spec: { nodes: [buildNode('n1', { leaving: 'deleted' }), buildNode('n2', { excluded: true })] } },
    announcers: N1,
  },
  {
    name: 'the only endpoint of a Local Service is on n1',
    testCase: { service: local, endpoints: [buildReadyEndpoint('n1')] },
    announcers: N1,
  },
  {
    name: 'a Local Service has endpoints on both nodes',
    testCase: { service: local, endpoints: BOTH.map(buildReadyEndpoint) },
    announcers: ['n2'],
  },
  {
    name: 'the only endpoint of a Local Service is not ready',
    testCase: { service: local, endpoints: [unready] },
    announcers: [],
  },
  { name: 'n2 fails the health check', testCase: { service: healthChecked, fields: passedHere }, announcers: N1 },
  { name: 'n1 fails the health check', testCase: { service: healthChecked, fields: failedHere }, announcers: ['n2'] },
]
for (const { name, testCase, announcers } of LEAVING_CASES) {
  test(`when node n1 is being deleted and ${name}, ${announcers.join(' and ') || 'no node'} announces over BGP`, () => {
    const { spec, fields, endpoints = [buildReadyEndpoint('n2')], service: svc = buildService() } = testCase
    const nodes = [buildNode('n1', { leaving: 'deleted' }), buildNode('n2')]
    const clusterState = buildClusterState({ nodes, bgp: [buildBgpAdvertisement(BOTH)], peers: [tor], ...spec }, fields)
    const all = BOTH.filter((each) => clusterState.speakers.has(each))
    assert.deepEqual(
      all.filter((each) => planBgp(svc, endpoints, { clusterState, node: each }).announce),
      announcers,
    )
  })
}

test("removeRoutesToUnusablePeers removes a Service's routes for unusable BGP peers and keeps the routes for usable peers", () => {
  const result = planCase({ spec: { peers: [buildPeer('core', BOTH), tor] } })
  const reason = 'node n1 does not have the sourceAddress 192.0.2.9'
  const filtered = removeRoutesToUnusablePeers(result, new Map([['core', reason]]))
  assert.ok(result.announce && filtered.announce)
  assert.deepEqual(filtered.routes, result.routes.slice(1))
  const skipped = removeRoutesToUnusablePeers(filtered, new Map([['tor', reason]]))
  assert.deepEqual(skipped, buildSkippedPlan('noPeer', `BGPPeer tor receives no routes from this node: ${reason}`))
  assert.equal(removeRoutesToUnusablePeers(skipped, new Map([['core', reason]])), skipped)
})

const SKIP_CASES: Readonly<{ name: string; testCase: Case; reason: SkipReason; message: RegExp }>[] = [
  {
    name: 'that is not of type LoadBalancer',
    testCase: { service: buildService({ type: 'NodePort' }) },
    reason: 'notLoadBalancer',
    message: /NodePort/,
  },
  {
    name: 'that has no address yet',
    testCase: { service: buildService({ ips: [] }) },
    reason: 'noIPAllocated',
    message: /no address/,
  },
  {
    name: 'whose ingress IP is malformed',
    testCase: { service: buildService({ ips: ['web.example.org'] }) },
    reason: 'invalidIP',
    message: /web\.example\.org/,
  },
  {
    name: 'whose address is in no pool',
    testCase: { service: buildService({ ips: ['192.0.2.1'] }) },
    reason: 'ipNotAllowed',
    message: /192\.0\.2\.1/,
  },
  {
    name: 'whose pool has no BGPAdvertisement',
    testCase: { spec: { bgp: [] } },
    reason: 'notOwner',
    message: /no BGPAdvertisement for pool a selects node n1/,
  },
  {
    name: 'if no advertisement selects the local node',
    testCase: { spec: { bgp: [buildBgpAdvertisement(['n2'])] } },
    reason: 'notOwner',
    message: /node n1/,
  },
  {
    name: 'for the node selector before the Service selector is checked',
    testCase: { spec: { bgp: [{ ...selective, nodes: new Set(['n2']) }] } },
    reason: 'notOwner',
    message: /n1/,
  },
  {
    name: 'that no advertisement selects',
    testCase: { spec: { bgp: [selective] } },
    reason: 'noMatchingAdvertisement',
    message: /selective/,
  },
  {
    name: 'whose advertisements have different localPref values',
    testCase: { spec: { bgp: conflict } },
    reason: 'conflictingAdvertisements',
    message: /low \(localPref 100\) and high \(localPref 200\)/,
  },
  {
    name: 'for a localPref conflict before NetworkUnavailable is checked',
    testCase: { spec: { bgp: conflict, ...withNodeState({ networkUnavailable: true }) } },
    reason: 'conflictingAdvertisements',
    message: /localPref/,
  },
  {
    name: 'that this cluster has withdrawn',
    testCase: { service: buildFleetService('withdrawn') },
    reason: 'clusterWithdrawn',
    message: /^This cluster has withdrawn default\/web.*kubectl -n default get globalservice web/,
  },
  {
    name: 'on a node with NetworkUnavailable',
    testCase: { spec: withNodeState({ networkUnavailable: true, excluded: true }) },
    reason: 'nodeNetworkUnavailable',
    message: /n1/,
  },
  {
    name: 'on a node with the exclude label',
    testCase: { spec: withNodeState({ excluded: true }), endpoints: [] },
    reason: 'nodeLabeledExcludeBalancers',
    message: /n1/,
  },
  {
    name: 'on a node that is being deleted',
    testCase: { spec: withNodeState({ leaving: 'deleted' }) },
    reason: 'nodeLeaving',
    message: /n1 is being deleted/,
  },
  {
    name: 'on a node that is shutting down',
    testCase: { spec: withNodeState({ leaving: 'shuttingDown' }) },
    reason: 'nodeLeaving',
    message: /n1 is shutting down/,
  },
  {
    name: 'on a drained node',
    testCase: { fields: { drained: new Set(N1) } },
    reason: 'nodeLeaving',
    message: /n1 is drained, and other nodes announce/,
  },
  {
    name: 'whose health check fails on the local node',
    testCase: {
      service: healthChecked,
      fields: { failingHealthChecks: new Map([['8080/' as const, new Set(['n1'])]]) },
    },
    reason: 'healthCheckFailing',
    message: /n1 fails the health check on port 8080/,
  },
  {
    name: 'with policy Local and no local endpoint',
    testCase: { service: local },
    reason: 'noLocalEndpoints',
    message: /Local.*on n1/,
  },
  {
    name: 'with policy Local and no endpoints',
    testCase: { service: local, endpoints: [] },
    reason: 'noLocalEndpoints',
    message: /Local/,
  },
  {
    name: 'with policy Local whose local endpoint has no address',
    testCase: { service: local, endpoints: [addressless] },
    reason: 'noLocalEndpoints',
    message: /Local/,
  },
  {
    name: 'with policy Local whose local endpoint cannot serve',
    testCase: { service: local, endpoints: [unready, buildReadyEndpoint('n2')] },
    reason: 'noLocalEndpoints',
    message: /Local/,
  },
  {
    name: 'without endpoints',
    testCase: { endpoints: [] },
    reason: 'noEndpoints',
    message: /has no ready endpoint\.$/,
  },
  {
    name: 'whose endpoints cannot serve',
    testCase: { endpoints: [unready] },
    reason: 'noEndpoints',
    message: /no ready endpoint/,
  },
  {
    name: 'whose endpoints have no address',
    testCase: { endpoints: [addressless] },
    reason: 'noEndpoints',
    message: /no ready endpoint/,
  },
  {
    name: 'if no BGPPeer exists',
    testCase: { spec: { peers: [] } },
    reason: 'noPeer',
    message: /No BGPPeer selects node n1/,
  },
  {
    name: 'if no BGPPeer selects the local node',
    testCase: { spec: { peers: [buildPeer('tor', ['n2'])] } },
    reason: 'noPeer',
    message: /No BGPPeer selects node n1/,
  },
  {
    name: 'whose advertisement names only other peers',
    testCase: { spec: { bgp: [buildBgpAdvertisement(N1, { peers: new Set(['core']) })] } },
    reason: 'noPeer',
    message: /peer core.*with tor/,
  },
  {
    name: 'whose address family no session carries',
    testCase: { service: ipv6Service },
    reason: 'noPeer',
    message: /\(tor\).*dualStackAddressFamily/,
  },
]
for (const { name, testCase, reason, message } of SKIP_CASES) {
  test(`planBgp advertises no BGP routes for a Service ${name}`, () => {
    const result = planCase(testCase)
    assert.equal(result.announce, false)
    assert.equal(result.reason, reason)
    assert.match(result.message, message)
  })
}

/** Formats each planned route as `peer prefix`, followed by the attributes that are set. */
function formatRoutes(testCase: Case): string[] {
  const result = planCase(testCase)
  if (!result.announce) return [`silent: ${result.reason}`]
  return result.routes.map(({ peer: name, route }) => {
    const { prefix, prepend, communities, largeCommunities, localPref, med } = route
    const set = {
      localPref,
      med,
      communities: communities.join(),
      large: largeCommunities.join(),
      prepend: prepend.join(),
    }
    const attributes = Object.entries(set).flatMap(([key, value]) =>
      value === null || value === '' ? [] : [`${key}=${value}`],
    )
    return [name, formatCidr(prefix), ...attributes].join(' ')
  })
}

const core = buildPeer('core', BOTH)
const ipv6PeerAddress = { address: parseIp('2001:db8:1::1') ?? null }
const dual = buildService({ ips: ['10.0.0.1', '2001:db8::1'] })
const toPeers = (...names: string[]) => ({ peers: new Set(names) })
const buildPrependAd = (count: number, asn: number | null = null) =>
  buildBgpAdvertisement(N1, { asPrepend: { count, asn } })
const ipv4Pools = { pools: [buildPool('a', '10.0.0.0/24')] }
const ipv6Pools = { pools: [buildPool('a', '2001:db8::/64')] }
const buildLocalPrefAd = (localPref: number | null, fields: Parameters<typeof buildBgpAdvertisement>[1] = {}) =>
  buildBgpAdvertisement(N1, { localPref, ...fields })

const ROUTE_CASES: Readonly<{ name: string; testCase: Case; expected: string[] }>[] = [
  { name: 'announces one host route for one address and one peer', testCase: {}, expected: ['tor 10.0.0.1/32'] },
  {
    name: 'announces to every peer of the local node',
    testCase: { spec: { peers: [core, buildPeer('far', ['n2']), tor] } },
    expected: ['core 10.0.0.1/32', 'tor 10.0.0.1/32'],
  },
  {
    name: 'announces only to the peers that the advertisement names',
    testCase: { spec: { peers: [core, tor], bgp: [buildBgpAdvertisement(N1, toPeers('tor'))] } },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'announces a Service that serviceSelectors match',
    testCase: { service: buildService({ labels: { app: 'web' } }), spec: { bgp: [selective] } },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'announces a Local Service that has a local endpoint',
    testCase: { service: local, endpoints: [buildReadyEndpoint('n2'), buildReadyEndpoint('n1')] },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'announces a Service with one ready endpoint among unusable ones',
    testCase: { endpoints: [unready, addressless, buildReadyEndpoint(null)] },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'ignores the exclude label with --ignore-exclude-lb',
    testCase: { spec: withNodeState({ excluded: true }), fields: { ignoreExcludeLabel: true } },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'keeps announcing on a leaving node during graceful shutdown',
    testCase: { spec: withNodeState({ excluded: true, leaving: 'deleted' }), fields: { draining: true } },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'announces regardless of which speakers are alive',
    testCase: { fields: { speakers: new Set() } },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'announces on a node whose speaker has Layer 2 disabled',
    testCase: { fields: { l2Disabled: new Set(['n1']) } },
    expected: ['tor 10.0.0.1/32'],
  },
  // Address families.
  { name: 'sends only IPv4 routes on an IPv4 session', testCase: { service: dual }, expected: ['tor 10.0.0.1/32'] },
  {
    name: 'sends only IPv6 routes on an IPv6 session',
    testCase: { service: dual, spec: { peers: [{ ...tor, ...ipv6PeerAddress }] } },
    expected: ['tor 2001:db8::1/128'],
  },
  {
    name: 'sends both families with dualStackAddressFamily',
    testCase: { service: dual, spec: { peers: [{ ...tor, dualStackAddressFamily: true }] } },
    expected: ['tor 10.0.0.1/32', 'tor 2001:db8::1/128'],
  },
  {
    name: 'sends both families to an unnumbered peer',
    testCase: { service: dual, spec: { peers: [{ ...tor, address: null, interface: 'eth0' }] } },
    expected: ['tor 10.0.0.1/32', 'tor 2001:db8::1/128'],
  },
  // Route aggregation.
  {
    name: 'aggregates an IPv4 address to aggregationLength',
    testCase: {
      service: buildService({ ips: ['10.0.5.77'] }),
      spec: { bgp: [buildBgpAdvertisement(N1, { aggregationLength: 26 })] },
    },
    expected: ['tor 10.0.5.64/26'],
  },
  {
    name: 'aggregates an IPv6 address to aggregationLengthV6',
    testCase: {
      service: ipv6Service,
      spec: { bgp: [buildBgpAdvertisement(N1, { aggregationLengthV6: 64 })], peers: [{ ...tor, ...ipv6PeerAddress }] },
    },
    expected: ['tor 2001:db8::/64'],
  },
  {
    name: 'announces one aggregate for two addresses that it covers',
    testCase: {
      service: buildService({ ips: ['10.0.5.1', '10.0.5.2'] }),
      spec: { bgp: [buildBgpAdvertisement(N1, { aggregationLength: 24 })] },
    },
    expected: ['tor 10.0.5.0/24'],
  },
  {
    name: 'announces both the host route and the aggregate',
    testCase: {
      spec: { ...ipv4Pools, bgp: [buildLocalPrefAd(100), buildLocalPrefAd(200, { aggregationLength: 24 })] },
    },
    expected: ['tor 10.0.0.1/32 localPref=100', 'tor 10.0.0.0/24 localPref=200'],
  },
  // Path attributes.
  {
    name: 'sorts and deduplicates communities',
    testCase: {
      spec: {
        bgp: [
          buildBgpAdvertisement(N1, { communities: ['65000:10', '65000:9', '1:1', '65000:9'].map(buildCommunity) }),
        ],
      },
    },
    expected: [`tor 10.0.0.1/32 communities=65537,${65_000 * 65_536 + 9},${65_000 * 65_536 + 10}`],
  },
  {
    name: 'sorts large communities numerically',
    testCase: {
      spec: {
        bgp: [
          buildBgpAdvertisement(N1, { communities: ['large:10:1:1', '65000:1', 'large:9:1:1'].map(buildCommunity) }),
        ],
      },
    },
    expected: [`tor 10.0.0.1/32 communities=${65_000 * 65_536 + 1} large=9:1:1,10:1:1`],
  },
  {
    name: 'sets localPref regardless of the peer type',
    testCase: { spec: { bgp: [buildLocalPrefAd(150)] } },
    expected: ['tor 10.0.0.1/32 localPref=150'],
  },
  {
    name: 'sets a MED of 0',
    testCase: { spec: { bgp: [buildBgpAdvertisement(N1, { med: 0 })] } },
    expected: ['tor 10.0.0.1/32 med=0'],
  },
  {
    name: 'prepends the local AS number by default',
    testCase: { spec: { bgp: [buildPrependAd(2)] } },
    expected: ['tor 10.0.0.1/32 prepend=64500,64500'],
  },
  {
    name: 'prepends the configured AS number',
    testCase: { spec: { bgp: [buildPrependAd(1, 65_010)] } },
    expected: ['tor 10.0.0.1/32 prepend=65010'],
  },
  {
    name: 'prepends towards a dynamic external peer',
    testCase: { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, remoteAs: 'external' }] } },
    expected: ['tor 10.0.0.1/32 prepend=64500'],
  },
  {
    name: 'does not prepend towards a dynamic internal peer',
    testCase: { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, remoteAs: 'internal' }] } },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'does not prepend towards a peer in the local AS',
    testCase: { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, remoteAs: 64_500 }] } },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'prepends localASN if it is set',
    testCase: { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, localAsn: 64_510, remoteAs: 64_500 }] } },
    expected: ['tor 10.0.0.1/32 prepend=64510'],
  },
  {
    name: "does not prepend if localASN equals the peer's AS number",
    testCase: { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, localAsn: 64_501 }] } },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: "prepends each session's local AS number",
    testCase: { spec: { bgp: [buildPrependAd(1)], peers: [core, { ...tor, myAsn: 64_510 }] } },
    expected: ['core 10.0.0.1/32 prepend=64500', 'tor 10.0.0.1/32 prepend=64510'],
  },
  // Addresses that several clusters share.
  {
    name: 'sets the best attributes for the cluster with rank 0',
    testCase: { service: buildFleetService('0') },
    expected: ['tor 10.0.0.1/32 localPref=100 med=0'],
  },
  {
    name: 'lowers localPref, raises MED and prepends twice for the cluster with rank 2',
    testCase: { service: buildFleetService('2') },
    expected: ['tor 10.0.0.1/32 localPref=98 med=2 prepend=64500,64500'],
  },
  {
    name: 'does not prepend for a cluster rank towards an internal peer',
    testCase: { service: buildFleetService('1'), spec: { peers: [{ ...tor, remoteAs: 'internal' }] } },
    expected: ['tor 10.0.0.1/32 localPref=99 med=1'],
  },
  {
    name: 'prepends localASN for a cluster rank',
    testCase: { service: buildFleetService('1'), spec: { peers: [{ ...tor, localAsn: 64_510, remoteAs: 64_500 }] } },
    expected: ['tor 10.0.0.1/32 localPref=99 med=1 prepend=64510'],
  },
  {
    name: 'lets a cluster rank override localPref, MED and prepend, but not communities',
    testCase: {
      service: buildFleetService('1'),
      spec: {
        bgp: [buildLocalPrefAd(7, { med: 9, communities: [buildCommunity('0:1')], asPrepend: { count: 5, asn: 7 } })],
      },
    },
    expected: ['tor 10.0.0.1/32 localPref=99 med=1 communities=1 prepend=64500'],
  },
  {
    name: 'ignores a malformed cluster rank',
    testCase: { service: buildFleetService('first') },
    expected: ['tor 10.0.0.1/32'],
  },
  {
    name: 'ignores a withdrawn rank while the Service does not have the shared address',
    testCase: { service: buildFleetService('withdrawn', '10.0.0.9') },
    expected: ['tor 10.0.0.1/32'],
  },
  // Several advertisements for one prefix.
  {
    name: 'merges the attributes of several advertisements for one prefix',
    testCase: {
      spec: {
        bgp: [
          buildBgpAdvertisement(N1, {
            communities: [buildCommunity('0:2')],
            med: 20,
            asPrepend: { count: 1, asn: null },
          }),
          buildBgpAdvertisement(N1, {
            communities: [buildCommunity('0:1'), buildCommunity('0:2')],
            med: 10,
            asPrepend: { count: 3, asn: 7 },
          }),
          buildBgpAdvertisement(N1),
        ],
      },
    },
    expected: ['tor 10.0.0.1/32 med=10 communities=1,2 prepend=7,7,7'],
  },
  {
    name: 'picks the lower AS number among equally long prepends',
    testCase: { spec: { bgp: [buildPrependAd(2, 9), buildPrependAd(2, 7), buildPrependAd(2, 8)] } },
    expected: ['tor 10.0.0.1/32 prepend=7,7'],
  },
  {
    name: 'merges advertisements separately for each peer',
    testCase: {
      spec: {
        peers: [core, tor],
        bgp: [
          buildBgpAdvertisement(N1, { communities: [buildCommunity('0:1')] }),
          buildBgpAdvertisement(N1, { ...toPeers('tor'), communities: [buildCommunity('0:2')] }),
        ],
      },
    },
    expected: ['core 10.0.0.1/32 communities=1', 'tor 10.0.0.1/32 communities=1,2'],
  },
  // Advertisements conflict if they have the same peers, nodes and prefixes, but different localPref values.
  {
    name: 'accepts advertisements with equal localPref values',
    testCase: { spec: { bgp: [buildLocalPrefAd(100), buildLocalPrefAd(100)] } },
    expected: ['tor 10.0.0.1/32 localPref=100'],
  },
  {
    name: 'reports a conflict between a set and an unset localPref',
    testCase: { spec: { bgp: [buildLocalPrefAd(100), buildLocalPrefAd(null)] } },
    expected: ['silent: conflictingAdvertisements'],
  },
  {
    name: 'reports a localPref conflict with the third of three advertisements',
    testCase: { spec: { bgp: [buildLocalPrefAd(1), buildLocalPrefAd(1), buildLocalPrefAd(2)] } },
    expected: ['silent: conflictingAdvertisements'],
  },
  {
    name: 'accepts different localPref values for different peers',
    testCase: {
      spec: {
        peers: [core, tor],
        bgp: [buildLocalPrefAd(100, toPeers('core')), buildLocalPrefAd(200, toPeers('tor'))],
      },
    },
    expected: ['core 10.0.0.1/32 localPref=100', 'tor 10.0.0.1/32 localPref=200'],
  },
  {
    name: 'reports a localPref conflict on one common peer',
    testCase: { spec: { bgp: [buildLocalPrefAd(100, toPeers('core', 'tor')), buildLocalPrefAd(200, toPeers('tor'))] } },
    expected: ['silent: conflictingAdvertisements'],
  },
  {
    name: 'reports a localPref conflict between a named peer and all peers',
    testCase: { spec: { bgp: [buildLocalPrefAd(100, toPeers('tor')), buildLocalPrefAd(200)] } },
    expected: ['silent: conflictingAdvertisements'],
  },
  {
    name: 'accepts a different localPref on another node',
    testCase: { spec: { bgp: [buildLocalPrefAd(100), buildBgpAdvertisement(['n2'], { localPref: 200 })] } },
    expected: ['tor 10.0.0.1/32 localPref=100'],
  },
  {
    name: 'accepts a different localPref for other Services',
    testCase: { spec: { bgp: [buildLocalPrefAd(100), { ...selective, localPref: 200 }] } },
    expected: ['tor 10.0.0.1/32 localPref=100'],
  },
  {
    name: 'reports a localPref conflict with an advertisement whose serviceSelectors match',
    testCase: {
      service: buildService({ labels: { app: 'web' } }),
      spec: { bgp: [buildLocalPrefAd(100), { ...selective, localPref: 200 }] },
    },
    expected: ['silent: conflictingAdvertisements'],
  },
  {
    name: 'reports a localPref conflict in a dual-stack pool if only one aggregation length differs',
    testCase: { spec: { bgp: [buildLocalPrefAd(100), buildLocalPrefAd(200, { aggregationLength: 24 })] } },
    expected: ['silent: conflictingAdvertisements'],
  },
  {
    name: 'accepts different localPref values in a dual-stack pool if both aggregation lengths differ',
    testCase: {
      spec: { bgp: [buildLocalPrefAd(100), buildLocalPrefAd(200, { aggregationLength: 24, aggregationLengthV6: 64 })] },
    },
    expected: ['tor 10.0.0.1/32 localPref=100', 'tor 10.0.0.0/24 localPref=200'],
  },
  {
    name: 'ignores aggregationLengthV6 when checking an IPv4 pool for localPref conflicts',
    testCase: {
      spec: { ...ipv4Pools, bgp: [buildLocalPrefAd(100), buildLocalPrefAd(200, { aggregationLengthV6: 64 })] },
    },
    expected: ['silent: conflictingAdvertisements'],
  },
  {
    name: 'compares only aggregationLengthV6 when checking an IPv6 pool for localPref conflicts',
    testCase: {
      service: ipv6Service,
      spec: {
        ...ipv6Pools,
        peers: [{ ...tor, ...ipv6PeerAddress }],
        bgp: [buildLocalPrefAd(1), buildLocalPrefAd(2, { aggregationLengthV6: 64 })],
      },
    },
    expected: ['tor 2001:db8::1/128 localPref=1', 'tor 2001:db8::/64 localPref=2'],
  },
]
for (const { name, testCase, expected } of ROUTE_CASES) {
  test(`when planning the BGP routes of a Service, planBgp ${name}`, () =>
    assert.deepEqual(formatRoutes(testCase), expected))
}
