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
  type ClusterStateSpec,
} from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import type { Endpoint } from '../model/endpoint-slice.ts'
import type { Service } from '../model/service.ts'
import { parseIp } from '../net/ip.ts'
import { formatCidr } from '../net/prefix.ts'
import { filterUsablePeers, planBgp } from './bgp.ts'
import type { ClusterState } from './cluster-state.ts'
import { buildSkippedPlan, type SkipReason } from './skip-reason.ts'

const N1 = ['n1']
const BOTH = ['n1', 'n2']
const tor = buildPeer('tor', BOTH)

type Case = {
  service?: Service
  endpoints?: readonly Endpoint[]
  spec?: ClusterStateSpec
  fields?: Partial<ClusterState>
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
const LAST_ANNOUNCER_CASES: [string, ClusterStateSpec][] = [
  ['has no BGP peer', { peers: [buildPeer('tor', ['n1'])] }],
  ['has no advertisement', { bgp: [buildBgpAdvertisement(['n1'])] }],
  ['is NetworkUnavailable', { nodes: [buildNode('n1'), buildNode('n2', { networkUnavailable: true })] }],
  [
    "does not have the peer's sourceAddress",
    { nodes: [buildNode('n1', { addresses: [NODE_ADDRESS] }), buildNode('n2')], peers: [sourceBoundPeer] },
  ],
]
for (const [name, spec] of LAST_ANNOUNCER_CASES) {
  test(`planBgp keeps announcing despite a failed health check if the healthy node ${name}`, () => {
    assert.equal(planCase({ service: healthChecked, fields: failedHere, spec }).announce, true)
  })
}

/** Only n1 passes the health check. */
const passedHere = { failingHealthChecks: new Map([['8080/' as const, new Set(['n2'])]]) }
/** The nodes that announce while n1 is being deleted. */
const LEAVING_CASES: [string, Case, readonly string[]][] = [
  ['n2 stays', {}, ['n2']],
  ['n2 is deleted too', { spec: { nodes: BOTH.map((name) => buildNode(name, { leaving: 'deleted' })) } }, BOTH],
  ['n2 has no BGP session', { fields: { noBgpSession: new Set(['n2']) } }, BOTH],
  ['n2 has no speaker', { fields: { speakers: new Set(N1) } }, N1],
  ['n2 has no BGP peer', { spec: { peers: [buildPeer('tor', N1)] } }, N1],
  ['n2 has no advertisement', { spec: { bgp: [buildBgpAdvertisement(N1)] } }, N1],
  [
    'no advertisement on n2 selects the Service',
    { spec: { bgp: [buildBgpAdvertisement(N1), { ...selective, nodes: new Set(['n2']) }] } },
    N1,
  ],
  [
    'n2 has the exclude label',
    { spec: { nodes: [buildNode('n1', { leaving: 'deleted' }), buildNode('n2', { excluded: true })] } },
    N1,
  ],
  ['the only endpoint of a Local Service is on n1', { service: local, endpoints: [buildReadyEndpoint('n1')] }, N1],
  ['a Local Service has endpoints on both nodes', { service: local, endpoints: BOTH.map(buildReadyEndpoint) }, ['n2']],
  ['the only endpoint of a Local Service is not ready', { service: local, endpoints: [unready] }, []],
  ['n2 fails the health check', { service: healthChecked, fields: passedHere }, N1],
  ['n1 fails the health check', { service: healthChecked, fields: failedHere }, ['n2']],
]
for (const [name, testCase, announcers] of LEAVING_CASES) {
  test(`planBgp when n1 is being deleted and ${name}: ${announcers.join(' and ') || 'no node'} announces`, () => {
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

test('filterUsablePeers removes the routes to unusable peers and keeps the others', () => {
  const result = planCase({ spec: { peers: [buildPeer('core', BOTH), tor] } })
  const reason = 'node n1 does not have the sourceAddress 192.0.2.9'
  const filtered = filterUsablePeers(result, new Map([['core', reason]]))
  assert.ok(result.announce && filtered.announce)
  assert.deepEqual(filtered.routes, result.routes.slice(1))
  const skipped = filterUsablePeers(filtered, new Map([['tor', reason]]))
  assert.deepEqual(skipped, buildSkippedPlan('noPeer', `BGPPeer tor receives no routes from this node: ${reason}`))
  assert.equal(filterUsablePeers(skipped, new Map([['core', reason]])), skipped)
})

const SKIP_CASES: [string, Case, SkipReason, RegExp][] = [
  ['that is not of type LoadBalancer', { service: buildService({ type: 'NodePort' }) }, 'notLoadBalancer', /NodePort/],
  ['that has no address yet', { service: buildService({ ips: [] }) }, 'noIPAllocated', /no address/],
  [
    'whose ingress IP is malformed',
    { service: buildService({ ips: ['web.example.org'] }) },
    'invalidIP',
    /web\.example\.org/,
  ],
  ['whose address is in no pool', { service: buildService({ ips: ['192.0.2.1'] }) }, 'ipNotAllowed', /192\.0\.2\.1/],
  [
    'whose pool has no BGPAdvertisement',
    { spec: { bgp: [] } },
    'notOwner',
    /no BGPAdvertisement for pool a selects node n1/,
  ],
  [
    'if no advertisement selects the local node',
    { spec: { bgp: [buildBgpAdvertisement(['n2'])] } },
    'notOwner',
    /node n1/,
  ],
  [
    'for the node selector before the Service selector is checked',
    { spec: { bgp: [{ ...selective, nodes: new Set(['n2']) }] } },
    'notOwner',
    /n1/,
  ],
  ['that no advertisement selects', { spec: { bgp: [selective] } }, 'noMatchingAdvertisement', /selective/],
  [
    'whose advertisements have different localPref values',
    { spec: { bgp: conflict } },
    'conflictingAdvertisements',
    /low \(localPref 100\) and high \(localPref 200\)/,
  ],
  [
    'for a localPref conflict before NetworkUnavailable is checked',
    { spec: { bgp: conflict, ...withNodeState({ networkUnavailable: true }) } },
    'conflictingAdvertisements',
    /localPref/,
  ],
  [
    'that this cluster has withdrawn',
    { service: buildFleetService('withdrawn') },
    'clusterWithdrawn',
    /^this cluster has withdrawn default\/web.*kubectl -n default get globalservice web/,
  ],
  [
    'on a node with NetworkUnavailable',
    { spec: withNodeState({ networkUnavailable: true, excluded: true }) },
    'nodeNetworkUnavailable',
    /n1/,
  ],
  [
    'on a node with the exclude label',
    { spec: withNodeState({ excluded: true }), endpoints: [] },
    'nodeLabeledExcludeBalancers',
    /n1/,
  ],
  [
    'on a node that is being deleted',
    { spec: withNodeState({ leaving: 'deleted' }) },
    'nodeLeaving',
    /n1 is being deleted/,
  ],
  [
    'on a node that is shutting down',
    { spec: withNodeState({ leaving: 'shuttingDown' }) },
    'nodeLeaving',
    /n1 is shutting down/,
  ],
  ['on a drained node', { fields: { drained: new Set(N1) } }, 'nodeLeaving', /n1 is drained, and others announce/],
  [
    'whose health check fails on the local node',
    { service: healthChecked, fields: { failingHealthChecks: new Map([['8080/' as const, new Set(['n1'])]]) } },
    'healthCheckFailing',
    /n1 fails the health check of default\/web on port 8080/,
  ],
  ['with policy Local and no local endpoint', { service: local }, 'noLocalEndpoints', /Local.*on n1/],
  ['with policy Local and no endpoints', { service: local, endpoints: [] }, 'noLocalEndpoints', /Local/],
  [
    'with policy Local whose local endpoint has no address',
    { service: local, endpoints: [addressless] },
    'noLocalEndpoints',
    /Local/,
  ],
  [
    'with policy Local whose local endpoint cannot serve',
    { service: local, endpoints: [unready, buildReadyEndpoint('n2')] },
    'noLocalEndpoints',
    /Local/,
  ],
  ['without endpoints', { endpoints: [] }, 'noEndpoints', /no endpoint/],
  ['whose endpoints cannot serve', { endpoints: [unready] }, 'noEndpoints', /no endpoint/],
  ['whose endpoints have no address', { endpoints: [addressless] }, 'noEndpoints', /no endpoint/],
  ['if no BGPPeer exists', { spec: { peers: [] } }, 'noPeer', /no BGPPeer selects node n1/],
  [
    'if no BGPPeer selects the local node',
    { spec: { peers: [buildPeer('tor', ['n2'])] } },
    'noPeer',
    /no BGPPeer selects node n1/,
  ],
  [
    'whose advertisement names only other peers',
    { spec: { bgp: [buildBgpAdvertisement(N1, { peers: new Set(['core']) })] } },
    'noPeer',
    /peers core.*with tor/,
  ],
  ['whose address family no session carries', { service: ipv6Service }, 'noPeer', /\(tor\).*dualStackAddressFamily/],
]
for (const [name, testCase, reason, message] of SKIP_CASES) {
  test(`planBgp skips a Service ${name}`, () => {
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

const ROUTE_CASES: [string, Case, string[]][] = [
  ['announces one host route for one address and one peer', {}, ['tor 10.0.0.1/32']],
  [
    'announces to every peer of the local node',
    { spec: { peers: [core, buildPeer('far', ['n2']), tor] } },
    ['core 10.0.0.1/32', 'tor 10.0.0.1/32'],
  ],
  [
    'announces only to the peers that the advertisement names',
    { spec: { peers: [core, tor], bgp: [buildBgpAdvertisement(N1, toPeers('tor'))] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'announces a Service that serviceSelectors match',
    { service: buildService({ labels: { app: 'web' } }), spec: { bgp: [selective] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'announces a Local Service that has a local endpoint',
    { service: local, endpoints: [buildReadyEndpoint('n2'), buildReadyEndpoint('n1')] },
    ['tor 10.0.0.1/32'],
  ],
  [
    'announces a Service with one ready endpoint among unusable ones',
    { endpoints: [unready, addressless, buildReadyEndpoint(null)] },
    ['tor 10.0.0.1/32'],
  ],
  [
    'ignores the exclude label with --ignore-exclude-lb',
    { spec: withNodeState({ excluded: true }), fields: { ignoreExcludeLabel: true } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'keeps announcing on a leaving node during graceful shutdown',
    { spec: withNodeState({ excluded: true, leaving: 'deleted' }), fields: { draining: true } },
    ['tor 10.0.0.1/32'],
  ],
  ['announces regardless of which speakers are alive', { fields: { speakers: new Set() } }, ['tor 10.0.0.1/32']],
  [
    'announces on a node whose speaker has Layer 2 disabled',
    { fields: { l2Disabled: new Set(['n1']) } },
    ['tor 10.0.0.1/32'],
  ],
  // Address families.
  ['sends only IPv4 routes on an IPv4 session', { service: dual }, ['tor 10.0.0.1/32']],
  [
    'sends only IPv6 routes on an IPv6 session',
    { service: dual, spec: { peers: [{ ...tor, ...ipv6PeerAddress }] } },
    ['tor 2001:db8::1/128'],
  ],
  [
    'sends both families with dualStackAddressFamily',
    { service: dual, spec: { peers: [{ ...tor, dualStackAddressFamily: true }] } },
    ['tor 10.0.0.1/32', 'tor 2001:db8::1/128'],
  ],
  [
    'sends both families to an unnumbered peer',
    { service: dual, spec: { peers: [{ ...tor, address: null, interface: 'eth0' }] } },
    ['tor 10.0.0.1/32', 'tor 2001:db8::1/128'],
  ],
  // Route aggregation.
  [
    'aggregates an IPv4 address to aggregationLength',
    {
      service: buildService({ ips: ['10.0.5.77'] }),
      spec: { bgp: [buildBgpAdvertisement(N1, { aggregationLength: 26 })] },
    },
    ['tor 10.0.5.64/26'],
  ],
  [
    'aggregates an IPv6 address to aggregationLengthV6',
    {
      service: ipv6Service,
      spec: { bgp: [buildBgpAdvertisement(N1, { aggregationLengthV6: 64 })], peers: [{ ...tor, ...ipv6PeerAddress }] },
    },
    ['tor 2001:db8::/64'],
  ],
  [
    'announces one aggregate for two addresses that it covers',
    {
      service: buildService({ ips: ['10.0.5.1', '10.0.5.2'] }),
      spec: { bgp: [buildBgpAdvertisement(N1, { aggregationLength: 24 })] },
    },
    ['tor 10.0.5.0/24'],
  ],
  [
    'announces both the host route and the aggregate',
    { spec: { ...ipv4Pools, bgp: [buildLocalPrefAd(100), buildLocalPrefAd(200, { aggregationLength: 24 })] } },
    ['tor 10.0.0.1/32 localPref=100', 'tor 10.0.0.0/24 localPref=200'],
  ],
  // Path attributes.
  [
    'sorts and deduplicates communities',
    {
      spec: {
        bgp: [
          buildBgpAdvertisement(N1, { communities: ['65000:10', '65000:9', '1:1', '65000:9'].map(buildCommunity) }),
        ],
      },
    },
    [`tor 10.0.0.1/32 communities=65537,${65_000 * 65_536 + 9},${65_000 * 65_536 + 10}`],
  ],
  [
    'sorts large communities numerically',
    {
      spec: {
        bgp: [
          buildBgpAdvertisement(N1, { communities: ['large:10:1:1', '65000:1', 'large:9:1:1'].map(buildCommunity) }),
        ],
      },
    },
    [`tor 10.0.0.1/32 communities=${65_000 * 65_536 + 1} large=9:1:1,10:1:1`],
  ],
  [
    'sets localPref regardless of the peer type',
    { spec: { bgp: [buildLocalPrefAd(150)] } },
    ['tor 10.0.0.1/32 localPref=150'],
  ],
  ['sets a MED of 0', { spec: { bgp: [buildBgpAdvertisement(N1, { med: 0 })] } }, ['tor 10.0.0.1/32 med=0']],
  [
    'prepends the local AS number by default',
    { spec: { bgp: [buildPrependAd(2)] } },
    ['tor 10.0.0.1/32 prepend=64500,64500'],
  ],
  [
    'prepends the configured AS number',
    { spec: { bgp: [buildPrependAd(1, 65_010)] } },
    ['tor 10.0.0.1/32 prepend=65010'],
  ],
  [
    'prepends towards a dynamic external peer',
    { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, remoteAs: 'external' }] } },
    ['tor 10.0.0.1/32 prepend=64500'],
  ],
  [
    'does not prepend towards a dynamic internal peer',
    { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, remoteAs: 'internal' }] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'does not prepend towards a peer in the local AS',
    { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, remoteAs: 64_500 }] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'prepends localASN if it is set',
    { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, localAsn: 64_510, remoteAs: 64_500 }] } },
    ['tor 10.0.0.1/32 prepend=64510'],
  ],
  [
    "does not prepend if localASN equals the peer's AS number",
    { spec: { bgp: [buildPrependAd(1)], peers: [{ ...tor, localAsn: 64_501 }] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    "prepends each session's local AS number",
    { spec: { bgp: [buildPrependAd(1)], peers: [core, { ...tor, myAsn: 64_510 }] } },
    ['core 10.0.0.1/32 prepend=64500', 'tor 10.0.0.1/32 prepend=64510'],
  ],
  // Addresses that several clusters share.
  [
    'sets the best attributes for the cluster with rank 0',
    { service: buildFleetService('0') },
    ['tor 10.0.0.1/32 localPref=100 med=0'],
  ],
  [
    'lowers localPref, raises MED and prepends twice for the cluster with rank 2',
    { service: buildFleetService('2') },
    ['tor 10.0.0.1/32 localPref=98 med=2 prepend=64500,64500'],
  ],
  [
    'does not prepend for a cluster rank towards an internal peer',
    { service: buildFleetService('1'), spec: { peers: [{ ...tor, remoteAs: 'internal' }] } },
    ['tor 10.0.0.1/32 localPref=99 med=1'],
  ],
  [
    'prepends localASN for a cluster rank',
    { service: buildFleetService('1'), spec: { peers: [{ ...tor, localAsn: 64_510, remoteAs: 64_500 }] } },
    ['tor 10.0.0.1/32 localPref=99 med=1 prepend=64510'],
  ],
  [
    'lets a cluster rank override localPref, MED and prepend, but not communities',
    {
      service: buildFleetService('1'),
      spec: {
        bgp: [buildLocalPrefAd(7, { med: 9, communities: [buildCommunity('0:1')], asPrepend: { count: 5, asn: 7 } })],
      },
    },
    ['tor 10.0.0.1/32 localPref=99 med=1 communities=1 prepend=64500'],
  ],
  ['ignores a malformed cluster rank', { service: buildFleetService('first') }, ['tor 10.0.0.1/32']],
  [
    'ignores a withdrawn rank while the Service does not have the shared address',
    { service: buildFleetService('withdrawn', '10.0.0.9') },
    ['tor 10.0.0.1/32'],
  ],
  // Several advertisements for one prefix.
  [
    'merges the attributes of several advertisements for one prefix',
    {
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
    ['tor 10.0.0.1/32 med=10 communities=1,2 prepend=7,7,7'],
  ],
  [
    'picks the lower AS number among equally long prepends',
    { spec: { bgp: [buildPrependAd(2, 9), buildPrependAd(2, 7), buildPrependAd(2, 8)] } },
    ['tor 10.0.0.1/32 prepend=7,7'],
  ],
  [
    'merges advertisements separately for each peer',
    {
      spec: {
        peers: [core, tor],
        bgp: [
          buildBgpAdvertisement(N1, { communities: [buildCommunity('0:1')] }),
          buildBgpAdvertisement(N1, { ...toPeers('tor'), communities: [buildCommunity('0:2')] }),
        ],
      },
    },
    ['core 10.0.0.1/32 communities=1', 'tor 10.0.0.1/32 communities=1,2'],
  ],
  // Advertisements conflict if they have the same peers, nodes and prefixes, but different localPref values.
  [
    'accepts advertisements with equal localPref values',
    { spec: { bgp: [buildLocalPrefAd(100), buildLocalPrefAd(100)] } },
    ['tor 10.0.0.1/32 localPref=100'],
  ],
  [
    'reports a conflict between a set and an unset localPref',
    { spec: { bgp: [buildLocalPrefAd(100), buildLocalPrefAd(null)] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'reports a localPref conflict with the third of three advertisements',
    { spec: { bgp: [buildLocalPrefAd(1), buildLocalPrefAd(1), buildLocalPrefAd(2)] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'accepts different localPref values for different peers',
    {
      spec: {
        peers: [core, tor],
        bgp: [buildLocalPrefAd(100, toPeers('core')), buildLocalPrefAd(200, toPeers('tor'))],
      },
    },
    ['core 10.0.0.1/32 localPref=100', 'tor 10.0.0.1/32 localPref=200'],
  ],
  [
    'reports a localPref conflict on one common peer',
    { spec: { bgp: [buildLocalPrefAd(100, toPeers('core', 'tor')), buildLocalPrefAd(200, toPeers('tor'))] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'reports a localPref conflict between a named peer and all peers',
    { spec: { bgp: [buildLocalPrefAd(100, toPeers('tor')), buildLocalPrefAd(200)] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'accepts a different localPref on another node',
    { spec: { bgp: [buildLocalPrefAd(100), buildBgpAdvertisement(['n2'], { localPref: 200 })] } },
    ['tor 10.0.0.1/32 localPref=100'],
  ],
  [
    'accepts a different localPref for other Services',
    { spec: { bgp: [buildLocalPrefAd(100), { ...selective, localPref: 200 }] } },
    ['tor 10.0.0.1/32 localPref=100'],
  ],
  [
    'reports a localPref conflict with an advertisement whose serviceSelectors match',
    {
      service: buildService({ labels: { app: 'web' } }),
      spec: { bgp: [buildLocalPrefAd(100), { ...selective, localPref: 200 }] },
    },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'reports a localPref conflict in a dual-stack pool if only one aggregation length differs',
    { spec: { bgp: [buildLocalPrefAd(100), buildLocalPrefAd(200, { aggregationLength: 24 })] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'accepts different localPref values in a dual-stack pool if both aggregation lengths differ',
    {
      spec: { bgp: [buildLocalPrefAd(100), buildLocalPrefAd(200, { aggregationLength: 24, aggregationLengthV6: 64 })] },
    },
    ['tor 10.0.0.1/32 localPref=100', 'tor 10.0.0.0/24 localPref=200'],
  ],
  [
    'ignores aggregationLengthV6 when checking an IPv4 pool for localPref conflicts',
    { spec: { ...ipv4Pools, bgp: [buildLocalPrefAd(100), buildLocalPrefAd(200, { aggregationLengthV6: 64 })] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'compares only aggregationLengthV6 when checking an IPv6 pool for localPref conflicts',
    {
      service: ipv6Service,
      spec: {
        ...ipv6Pools,
        peers: [{ ...tor, ...ipv6PeerAddress }],
        bgp: [buildLocalPrefAd(1), buildLocalPrefAd(2, { aggregationLengthV6: 64 })],
      },
    },
    ['tor 2001:db8::1/128 localPref=1', 'tor 2001:db8::/64 localPref=2'],
  ],
]
for (const [name, testCase, expected] of ROUTE_CASES) {
  test(`planBgp ${name}`, () => assert.deepEqual(formatRoutes(testCase), expected))
}
