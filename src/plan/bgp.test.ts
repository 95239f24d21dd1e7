// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  bgpAd,
  community,
  labelled,
  node,
  peer,
  pool,
  ready,
  type Sketch,
  service,
  world,
} from '../../test/plan/sample-world.ts'
import { parseIp } from '../lib/ip.ts'
import { formatCidr } from '../lib/prefix.ts'
import type { Endpoint } from '../model/endpoint.ts'
import type { Service } from '../model/service.ts'
import { heardBgp, planBgp } from './bgp.ts'
import { type SilenceReason, silence } from './silence.ts'
import type { World } from './world.ts'

const N1 = ['n1']
const BOTH = ['n1', 'n2']
const tor = peer('tor', BOTH)

type Case = {
  service?: Service
  endpoints?: readonly Endpoint[]
  sketch?: Sketch
  fields?: Partial<World>
}
const plan = ({ service: asked = service(), endpoints = [ready('n2')], sketch = {}, fields = {} }: Case) => {
  const nodes = BOTH.map((name) => node(name))
  return planBgp(asked, endpoints, {
    world: world({ nodes, bgp: [bgpAd(BOTH)], peers: [tor], ...sketch }, fields),
    node: 'n1',
  })
}

const local = service({ externalTrafficPolicy: 'Local' })
const selective = bgpAd(BOTH, { name: 'selective', serviceSelectors: [labelled('app', 'web')] })
const unwell = (fields: Parameters<typeof node>[1]) => ({ nodes: [node('n1', fields), node('n2')] })
const shared = (rank: string, address = '10.0.0.1') =>
  service({ annotations: { 'fleet.metallb.io/address': address, 'fleet.metallb.io/rank': rank } })
const unready = { nodeName: 'n1', canServe: false, addresses: 1 }
const homeless = { nodeName: 'n1', canServe: true, addresses: 0 }
const conflict = [bgpAd(BOTH, { name: 'low', localPref: 100 }), bgpAd(BOTH, { name: 'high', localPref: 200 })]
const gated = service({ annotations: { 'metallb.io/healthCheckNodePort': '8080' } })
const six = service({ ips: ['2001:db8::1'] })
const failedHere = { failing: new Map([['8080/' as const, new Set(['n1'])]]) }
const OURS = parseIp('192.168.1.10') ?? assert.fail()
const fromOurs = peer('tor', BOTH, { sourceAddress: OURS })
const LAST: [string, Sketch][] = [
  ['has no BGP peer', { peers: [peer('tor', ['n1'])] }],
  ['has no advertisement', { bgp: [bgpAd(['n1'])] }],
  ['is NetworkUnavailable', { nodes: [node('n1'), node('n2', { networkUnavailable: true })] }],
  [
    "does not have the peer's sourceAddress",
    { nodes: [node('n1', { addresses: [OURS] }), node('n2')], peers: [fromOurs] },
  ],
]
for (const [name, sketch] of LAST) {
  test(`planBgp keeps announcing despite a failed health check if the healthy node ${name}`, () => {
    assert.equal(plan({ service: gated, fields: failedHere, sketch }).announce, true)
  })
}

/** Only n1 passes the health check. */
const passedHere = { failing: new Map([['8080/' as const, new Set(['n2'])]]) }
/** The nodes that announce while n1 is being deleted. */
const LEAVING: [string, Case, readonly string[]][] = [
  ['n2 stays', {}, ['n2']],
  ['n2 is deleted too', { sketch: { nodes: BOTH.map((name) => node(name, { leaving: 'deleted' })) } }, BOTH],
  ['n2 has no BGP session', { fields: { unheard: new Set(['n2']) } }, BOTH],
  ['n2 has no speaker', { fields: { speakers: new Set(N1) } }, N1],
  ['n2 has no BGP peer', { sketch: { peers: [peer('tor', N1)] } }, N1],
  ['n2 has no advertisement', { sketch: { bgp: [bgpAd(N1)] } }, N1],
  [
    'no advertisement on n2 selects the Service',
    { sketch: { bgp: [bgpAd(N1), { ...selective, nodes: new Set(['n2']) }] } },
    N1,
  ],
  [
    'n2 has the exclude label',
    { sketch: { nodes: [node('n1', { leaving: 'deleted' }), node('n2', { excluded: true })] } },
    N1,
  ],
  ['the only endpoint of a Local Service is on n1', { service: local, endpoints: [ready('n1')] }, N1],
  ['a Local Service has endpoints on both nodes', { service: local, endpoints: BOTH.map(ready) }, ['n2']],
  ['the only endpoint of a Local Service is not ready', { service: local, endpoints: [unready] }, []],
  ['n2 fails the health check', { service: gated, fields: passedHere }, N1],
  ['n1 fails the health check', { service: gated, fields: failedHere }, ['n2']],
]
for (const [name, given, announcers] of LEAVING) {
  test(`planBgp when n1 is being deleted and ${name}: ${announcers.join(' and ') || 'nobody'} announces`, () => {
    const { sketch, fields, endpoints = [ready('n2')], service: asked = service() } = given
    const nodes = [node('n1', { leaving: 'deleted' }), node('n2')]
    const around = world({ nodes, bgp: [bgpAd(BOTH)], peers: [tor], ...sketch }, fields)
    const all = BOTH.filter((each) => around.speakers.has(each))
    assert.deepEqual(
      all.filter((each) => planBgp(asked, endpoints, { world: around, node: each }).announce),
      announcers,
    )
  })
}

test('filterUsablePeers removes the routes to unusable peers and keeps the others', () => {
  const answer = plan({ sketch: { peers: [peer('core', BOTH), tor] } })
  const why = 'node n1 does not have the sourceAddress 192.0.2.9'
  const heard = heardBgp(answer, new Map([['core', why]]))
  assert.ok(answer.announce && heard.announce)
  assert.deepEqual(heard.routes, answer.routes.slice(1))
  const unheard = heardBgp(heard, new Map([['tor', why]]))
  assert.deepEqual(unheard, silence('noPeer', `BGPPeer tor hears nothing from here: ${why}`))
  assert.equal(heardBgp(unheard, new Map([['core', why]])), unheard)
})

const SILENT: [string, Case, SilenceReason, RegExp][] = [
  ['that is not of type LoadBalancer', { service: service({ type: 'NodePort' }) }, 'notLoadBalancer', /NodePort/],
  ['that has no address yet', { service: service({ ips: [] }) }, 'noIPAllocated', /no address/],
  [
    'whose ingress IP is malformed',
    { service: service({ ips: ['web.example.org'] }) },
    'invalidIP',
    /web\.example\.org/,
  ],
  ['whose address is in no pool', { service: service({ ips: ['192.0.2.1'] }) }, 'ipNotAllowed', /192\.0\.2\.1/],
  [
    'whose pool has no BGPAdvertisement',
    { sketch: { bgp: [] } },
    'notOwner',
    /no BGPAdvertisement for pool a selects node n1/,
  ],
  ['if no advertisement selects the local node', { sketch: { bgp: [bgpAd(['n2'])] } }, 'notOwner', /node n1/],
  [
    'for the node selector before the Service selector is checked',
    { sketch: { bgp: [{ ...selective, nodes: new Set(['n2']) }] } },
    'notOwner',
    /n1/,
  ],
  ['that no advertisement selects', { sketch: { bgp: [selective] } }, 'noMatchingAdvertisement', /selective/],
  [
    'whose advertisements have different localPref values',
    { sketch: { bgp: conflict } },
    'conflictingAdvertisements',
    /low \(localPref 100\) and high \(localPref 200\)/,
  ],
  [
    'for a localPref conflict before NetworkUnavailable is checked',
    { sketch: { bgp: conflict, ...unwell({ networkUnavailable: true }) } },
    'conflictingAdvertisements',
    /localPref/,
  ],
  [
    'that this cluster has withdrawn',
    { service: shared('withdrawn') },
    'clusterWithdrawn',
    /^this cluster has withdrawn default\/web.*kubectl -n default get globalservice web/,
  ],
  [
    'on a node with NetworkUnavailable',
    { sketch: unwell({ networkUnavailable: true, excluded: true }) },
    'nodeNetworkUnavailable',
    /n1/,
  ],
  [
    'on a node with the exclude label',
    { sketch: unwell({ excluded: true }), endpoints: [] },
    'nodeLabeledExcludeBalancers',
    /n1/,
  ],
  ['on a node that is being deleted', { sketch: unwell({ leaving: 'deleted' }) }, 'nodeLeaving', /n1 is being deleted/],
  [
    'on a node that is shutting down',
    { sketch: unwell({ leaving: 'shuttingDown' }) },
    'nodeLeaving',
    /n1 is shutting down/,
  ],
  ['on a drained node', { fields: { drained: new Set(N1) } }, 'nodeLeaving', /n1 is drained, and others announce/],
  [
    'whose health check fails on the local node',
    { service: gated, fields: { failing: new Map([['8080/' as const, new Set(['n1'])]]) } },
    'healthCheckFailing',
    /n1 fails the health check of default\/web on port 8080/,
  ],
  ['with policy Local and no local endpoint', { service: local }, 'noLocalEndpoints', /Local.*on n1/],
  ['with policy Local and no endpoints', { service: local, endpoints: [] }, 'noLocalEndpoints', /Local/],
  [
    'with policy Local whose local endpoint has no address',
    { service: local, endpoints: [homeless] },
    'noLocalEndpoints',
    /Local/,
  ],
  [
    'with policy Local whose local endpoint cannot serve',
    { service: local, endpoints: [unready, ready('n2')] },
    'noLocalEndpoints',
    /Local/,
  ],
  ['without endpoints', { endpoints: [] }, 'noEndpoints', /no endpoint/],
  ['whose endpoints cannot serve', { endpoints: [unready] }, 'noEndpoints', /no endpoint/],
  ['whose endpoints have no address', { endpoints: [homeless] }, 'noEndpoints', /no endpoint/],
  ['if no BGPPeer exists', { sketch: { peers: [] } }, 'noPeer', /no BGPPeer selects node n1/],
  [
    'if no BGPPeer selects the local node',
    { sketch: { peers: [peer('tor', ['n2'])] } },
    'noPeer',
    /no BGPPeer selects node n1/,
  ],
  [
    'whose advertisement names only other peers',
    { sketch: { bgp: [bgpAd(N1, { peers: new Set(['core']) })] } },
    'noPeer',
    /peers core.*with tor/,
  ],
  ['whose address family no session carries', { service: six }, 'noPeer', /\(tor\).*dualStackAddressFamily/],
]
for (const [name, given, reason, message] of SILENT) {
  test(`planBgp skips a Service ${name}`, () => {
    const answer = plan(given)
    assert.equal(answer.announce, false)
    assert.equal(answer.reason, reason)
    assert.match(answer.message, message)
  })
}

/** Formats each planned route as `peer prefix`, followed by the attributes that are set. */
function rows(given: Case): string[] {
  const answer = plan(given)
  if (!answer.announce) return [`silent: ${answer.reason}`]
  return answer.routes.map(({ peer: name, route }) => {
    const { prefix, prepend, communities, largeCommunities, localPref, med } = route
    const set = {
      localPref,
      med,
      communities: communities.join(),
      large: largeCommunities.join(),
      prepend: prepend.join(),
    }
    const words = Object.entries(set).flatMap(([key, value]) =>
      value === null || value === '' ? [] : [`${key}=${value}`],
    )
    return [name, formatCidr(prefix), ...words].join(' ')
  })
}

const core = peer('core', BOTH)
const overSix = { address: parseIp('2001:db8:1::1') ?? null }
const dual = service({ ips: ['10.0.0.1', '2001:db8::1'] })
const to = (...names: string[]) => ({ peers: new Set(names) })
const prepending = (count: number, asn: number | null = null) => bgpAd(N1, { asPrepend: { count, asn } })
const onlyFour = { pools: [pool('a', '10.0.0.0/24')] }
const onlySix = { pools: [pool('a', '2001:db8::/64')] }
const by = (localPref: number | null, fields: Parameters<typeof bgpAd>[1] = {}) => bgpAd(N1, { localPref, ...fields })

const ROUTES: [string, Case, string[]][] = [
  ['announces one host route for one address and one peer', {}, ['tor 10.0.0.1/32']],
  [
    'announces to every peer of the local node',
    { sketch: { peers: [core, peer('far', ['n2']), tor] } },
    ['core 10.0.0.1/32', 'tor 10.0.0.1/32'],
  ],
  [
    'announces only to the peers that the advertisement names',
    { sketch: { peers: [core, tor], bgp: [bgpAd(N1, to('tor'))] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'announces a Service that serviceSelectors match',
    { service: service({ labels: { app: 'web' } }), sketch: { bgp: [selective] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'announces a Local Service that has a local endpoint',
    { service: local, endpoints: [ready('n2'), ready('n1')] },
    ['tor 10.0.0.1/32'],
  ],
  [
    'announces a Service with one ready endpoint among unusable ones',
    { endpoints: [unready, homeless, ready(null)] },
    ['tor 10.0.0.1/32'],
  ],
  [
    'ignores the exclude label with --ignore-exclude-lb',
    { sketch: unwell({ excluded: true }), fields: { ignoreExcludeLabel: true } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'keeps announcing on a leaving node during graceful shutdown',
    { sketch: unwell({ excluded: true, leaving: 'deleted' }), fields: { draining: true } },
    ['tor 10.0.0.1/32'],
  ],
  ['announces regardless of which speakers are alive', { fields: { speakers: new Set() } }, ['tor 10.0.0.1/32']],
  [
    'announces on a node whose speaker has Layer 2 disabled',
    { fields: { mute: new Set(['n1']) } },
    ['tor 10.0.0.1/32'],
  ],
  // Address families.
  ['sends only IPv4 routes on an IPv4 session', { service: dual }, ['tor 10.0.0.1/32']],
  [
    'sends only IPv6 routes on an IPv6 session',
    { service: dual, sketch: { peers: [{ ...tor, ...overSix }] } },
    ['tor 2001:db8::1/128'],
  ],
  [
    'sends both families with dualStackAddressFamily',
    { service: dual, sketch: { peers: [{ ...tor, dualStackAddressFamily: true }] } },
    ['tor 10.0.0.1/32', 'tor 2001:db8::1/128'],
  ],
  [
    'sends both families to an unnumbered peer',
    { service: dual, sketch: { peers: [{ ...tor, address: null, interface: 'eth0' }] } },
    ['tor 10.0.0.1/32', 'tor 2001:db8::1/128'],
  ],
  // Route aggregation.
  [
    'aggregates',
    { service: service({ ips: ['10.0.5.77'] }), sketch: { bgp: [bgpAd(N1, { aggregationLength: 26 })] } },
    ['tor 10.0.5.64/26'],
  ],
  [
    'aggregates an IPv6 address to aggregationLengthV6',
    { service: six, sketch: { bgp: [bgpAd(N1, { aggregationLengthV6: 64 })], peers: [{ ...tor, ...overSix }] } },
    ['tor 2001:db8::/64'],
  ],
  [
    'announces one aggregate for two addresses that it covers',
    { service: service({ ips: ['10.0.5.1', '10.0.5.2'] }), sketch: { bgp: [bgpAd(N1, { aggregationLength: 24 })] } },
    ['tor 10.0.5.0/24'],
  ],
  [
    'announces both the host route and the aggregate',
    { sketch: { ...onlyFour, bgp: [by(100), by(200, { aggregationLength: 24 })] } },
    ['tor 10.0.0.1/32 localPref=100', 'tor 10.0.0.0/24 localPref=200'],
  ],
  // Path attributes.
  [
    'sorts and deduplicates communities',
    { sketch: { bgp: [bgpAd(N1, { communities: ['65000:10', '65000:9', '1:1', '65000:9'].map(community) })] } },
    [`tor 10.0.0.1/32 communities=65537,${65_000 * 65_536 + 9},${65_000 * 65_536 + 10}`],
  ],
  [
    'sorts large communities numerically',
    { sketch: { bgp: [bgpAd(N1, { communities: ['large:10:1:1', '65000:1', 'large:9:1:1'].map(community) })] } },
    [`tor 10.0.0.1/32 communities=${65_000 * 65_536 + 1} large=9:1:1,10:1:1`],
  ],
  ['sets localPref regardless of the peer type', { sketch: { bgp: [by(150)] } }, ['tor 10.0.0.1/32 localPref=150']],
  ['sets a MED of 0', { sketch: { bgp: [bgpAd(N1, { med: 0 })] } }, ['tor 10.0.0.1/32 med=0']],
  [
    'prepends the local AS number by default',
    { sketch: { bgp: [prepending(2)] } },
    ['tor 10.0.0.1/32 prepend=64500,64500'],
  ],
  [
    'prepends the configured AS number',
    { sketch: { bgp: [prepending(1, 65_010)] } },
    ['tor 10.0.0.1/32 prepend=65010'],
  ],
  [
    'prepends towards a dynamic external peer',
    { sketch: { bgp: [prepending(1)], peers: [{ ...tor, remoteAs: 'external' }] } },
    ['tor 10.0.0.1/32 prepend=64500'],
  ],
  [
    'does not prepend towards a dynamic internal peer',
    { sketch: { bgp: [prepending(1)], peers: [{ ...tor, remoteAs: 'internal' }] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'does not prepend towards a peer in the local AS',
    { sketch: { bgp: [prepending(1)], peers: [{ ...tor, remoteAs: 64_500 }] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    'prepends localASN if it is set',
    { sketch: { bgp: [prepending(1)], peers: [{ ...tor, localAsn: 64_510, remoteAs: 64_500 }] } },
    ['tor 10.0.0.1/32 prepend=64510'],
  ],
  [
    "does not prepend if localASN equals the peer's AS number",
    { sketch: { bgp: [prepending(1)], peers: [{ ...tor, localAsn: 64_501 }] } },
    ['tor 10.0.0.1/32'],
  ],
  [
    "prepends each session's local AS number",
    { sketch: { bgp: [prepending(1)], peers: [core, { ...tor, myAsn: 64_510 }] } },
    ['core 10.0.0.1/32 prepend=64500', 'tor 10.0.0.1/32 prepend=64510'],
  ],
  // Addresses that several clusters share.
  [
    'sets the best attributes for the cluster with rank 0',
    { service: shared('0') },
    ['tor 10.0.0.1/32 localPref=100 med=0'],
  ],
  [
    'lowers localPref, raises MED and prepends twice for the cluster with rank 2',
    { service: shared('2') },
    ['tor 10.0.0.1/32 localPref=98 med=2 prepend=64500,64500'],
  ],
  [
    'does not prepend for a cluster rank towards an internal peer',
    { service: shared('1'), sketch: { peers: [{ ...tor, remoteAs: 'internal' }] } },
    ['tor 10.0.0.1/32 localPref=99 med=1'],
  ],
  [
    'prepends localASN for a cluster rank',
    { service: shared('1'), sketch: { peers: [{ ...tor, localAsn: 64_510, remoteAs: 64_500 }] } },
    ['tor 10.0.0.1/32 localPref=99 med=1 prepend=64510'],
  ],
  [
    'lets a cluster rank override localPref, MED and prepend, but not communities',
    {
      service: shared('1'),
      sketch: {
        bgp: [by(7, { med: 9, communities: [community('0:1')], asPrepend: { count: 5, asn: 7 } })],
      },
    },
    ['tor 10.0.0.1/32 localPref=99 med=1 communities=1 prepend=64500'],
  ],
  ['ignores a malformed cluster rank', { service: shared('first') }, ['tor 10.0.0.1/32']],
  [
    'ignores a withdrawn rank while the Service does not have the shared address',
    { service: shared('withdrawn', '10.0.0.9') },
    ['tor 10.0.0.1/32'],
  ],
  // Several advertisements for one prefix.
  [
    'merges the attributes of several advertisements for one prefix',
    {
      sketch: {
        bgp: [
          bgpAd(N1, { communities: [community('0:2')], med: 20, asPrepend: { count: 1, asn: null } }),
          bgpAd(N1, { communities: [community('0:1'), community('0:2')], med: 10, asPrepend: { count: 3, asn: 7 } }),
          bgpAd(N1),
        ],
      },
    },
    ['tor 10.0.0.1/32 med=10 communities=1,2 prepend=7,7,7'],
  ],
  [
    'picks the lower AS number among equally long prepends',
    { sketch: { bgp: [prepending(2, 9), prepending(2, 7), prepending(2, 8)] } },
    ['tor 10.0.0.1/32 prepend=7,7'],
  ],
  [
    'merges advertisements separately for each peer',
    {
      sketch: {
        peers: [core, tor],
        bgp: [
          bgpAd(N1, { communities: [community('0:1')] }),
          bgpAd(N1, { ...to('tor'), communities: [community('0:2')] }),
        ],
      },
    },
    ['core 10.0.0.1/32 communities=1', 'tor 10.0.0.1/32 communities=1,2'],
  ],
  // Advertisements conflict if they have the same peers, nodes and prefixes, but different localPref values.
  [
    'accepts advertisements with equal localPref values',
    { sketch: { bgp: [by(100), by(100)] } },
    ['tor 10.0.0.1/32 localPref=100'],
  ],
  [
    'reports a conflict between a set and an unset localPref',
    { sketch: { bgp: [by(100), by(null)] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'reports a localPref conflict with the third of three advertisements',
    { sketch: { bgp: [by(1), by(1), by(2)] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'accepts different localPref values for different peers',
    { sketch: { peers: [core, tor], bgp: [by(100, to('core')), by(200, to('tor'))] } },
    ['core 10.0.0.1/32 localPref=100', 'tor 10.0.0.1/32 localPref=200'],
  ],
  [
    'reports a localPref conflict on one common peer',
    { sketch: { bgp: [by(100, to('core', 'tor')), by(200, to('tor'))] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'reports a localPref conflict between a named peer and all peers',
    { sketch: { bgp: [by(100, to('tor')), by(200)] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'accepts a different localPref on another node',
    { sketch: { bgp: [by(100), bgpAd(['n2'], { localPref: 200 })] } },
    ['tor 10.0.0.1/32 localPref=100'],
  ],
  [
    'accepts a different localPref for other Services',
    { sketch: { bgp: [by(100), { ...selective, localPref: 200 }] } },
    ['tor 10.0.0.1/32 localPref=100'],
  ],
  [
    'reports a localPref conflict with an advertisement whose serviceSelectors match',
    { service: service({ labels: { app: 'web' } }), sketch: { bgp: [by(100), { ...selective, localPref: 200 }] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'reports a localPref conflict in a dual-stack pool if only one aggregation length differs',
    { sketch: { bgp: [by(100), by(200, { aggregationLength: 24 })] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'accepts different localPref values in a dual-stack pool if both aggregation lengths differ',
    { sketch: { bgp: [by(100), by(200, { aggregationLength: 24, aggregationLengthV6: 64 })] } },
    ['tor 10.0.0.1/32 localPref=100', 'tor 10.0.0.0/24 localPref=200'],
  ],
  [
    'ignores aggregationLengthV6 when checking an IPv4 pool for localPref conflicts',
    { sketch: { ...onlyFour, bgp: [by(100), by(200, { aggregationLengthV6: 64 })] } },
    ['silent: conflictingAdvertisements'],
  ],
  [
    'compares only aggregationLengthV6 when checking an IPv6 pool for localPref conflicts',
    {
      service: six,
      sketch: { ...onlySix, peers: [{ ...tor, ...overSix }], bgp: [by(1), by(2, { aggregationLengthV6: 64 })] },
    },
    ['tor 2001:db8::1/128 localPref=1', 'tor 2001:db8::/64 localPref=2'],
  ],
]
for (const [name, given, expected] of ROUTES) {
  test(`planBgp ${name}`, () => assert.deepEqual(rows(given), expected))
}
