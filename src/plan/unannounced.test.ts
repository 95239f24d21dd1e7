// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgpAd, l2Ad, labelled, node, peer, ready, type Sketch, service, world } from '../../test/plan/sample-world.ts'
import type { Endpoint } from '../model/endpoint.ts'
import { FLEET_PERMITS, FLEET_RANK } from '../model/fleet.ts'
import type { Service } from '../model/service.ts'
import { NodeNetworks } from './networks.ts'
import { silenceToTell, tellsOf, whyUnadvertised, whyUnannounced, whyUnheard } from './unannounced.ts'
import type { World } from './world.ts'

const NODES = [node('a'), node('b')]
const ON_A: readonly Endpoint[] = [ready('a')]
const NAMES = ['a', 'b']
const SHARED = { annotations: { 'fleet.metallb.io/address': '10.0.0.1' } }

const ROWS: [string, Sketch, Partial<Service>, readonly Endpoint[], RegExp][] = [
  [
    'reports an address that is in no pool',
    {},
    { ingress: [{ ip: '192.0.2.1' }] },
    ON_A,
    /^ipNotAllowed: no single IPAddressPool/,
  ],
  [
    'reports a pool without an advertisement',
    { nodes: NODES },
    {},
    ON_A,
    /^noMatchingAdvertisement: no L2Advertisement or BGPAdvertisement/,
  ],
  ['reports a cluster without Nodes', { l2: [l2Ad(NAMES)] }, {}, ON_A, /^noMatchingAdvertisement: there are no Nodes/],
  [
    'reports that the only advertisement selects other Services',
    { nodes: NODES, l2: [l2Ad(NAMES, { serviceSelectors: [labelled('app', 'x')] })] },
    {},
    ON_A,
    /^noMatchingAdvertisement: no L2Advertisement or BGPAdvertisement/,
  ],
  [
    'reports a Layer 2 Service without endpoints',
    { nodes: NODES, l2: [l2Ad(NAMES)] },
    {},
    [],
    /^noEndpoints: .* no endpoint that can serve/,
  ],
  [
    'reports that all Layer 2 nodes have the exclude label',
    { nodes: [node('a', { excluded: true })], l2: [l2Ad(['a'])] },
    {},
    ON_A,
    /^nodeLabeledExcludeBalancers: no node may announce default\/web: a carries the label/,
  ],
  ['returns null if a node announces on Layer 2', { nodes: NODES, l2: [l2Ad(['b'])] }, {}, ON_A, /^$/],
  [
    'returns null if nodes announce over BGP',
    { nodes: NODES, bgp: [bgpAd(NAMES)], peers: [peer('tor', NAMES)] },
    {},
    ON_A,
    /^$/,
  ],
  ['reports a BGP Service without a peer', { nodes: NODES, bgp: [bgpAd(NAMES)] }, {}, ON_A, /^noPeer: /],
  [
    'reports a BGP Service without endpoints',
    { nodes: NODES, bgp: [bgpAd(NAMES)], peers: [peer('tor', NAMES)] },
    {},
    [],
    /^noEndpoints: /,
  ],
  [
    'reports a Service that other clusters serve',
    { nodes: NODES, bgp: [bgpAd(NAMES)], peers: [peer('tor', NAMES)] },
    { annotations: { 'fleet.metallb.io/rank': 'withdrawn' } },
    [],
    /^clusterWithdrawn: /,
  ],
  [
    'reports a multi-cluster address that is advertised only on Layer 2',
    { nodes: NODES, l2: [l2Ad(NAMES)] },
    SHARED,
    ON_A,
    /^sharedByClusters: /,
  ],
  [
    'prefers the BGP reason for a multi-cluster address',
    { nodes: NODES, l2: [l2Ad(NAMES)], bgp: [bgpAd(NAMES)] },
    SHARED,
    ON_A,
    /^noPeer: /,
  ],
  [
    'prefers a Layer 2 sharing conflict to the BGP reason',
    { nodes: NODES, l2: [l2Ad(NAMES, { serviceSelectors: [labelled('app', 'x')] })], bgp: [bgpAd(NAMES)] },
    { labels: { app: 'x' }, annotations: { 'metallb.io/allow-shared-ip': '' } },
    ON_A,
    /^sharedIPWithServiceSelector: /,
  ],
]
for (const [name, sketch, fields, endpoints, expected] of ROWS) {
  test(`checkAnnounced ${name}`, () => {
    const why = whyUnannounced(service(fields), endpoints, world(sketch))
    assert.match(why ? `${why.reason}: ${why.message}` : '', expected)
    const whatever = whyUnadvertised(service(fields), world(sketch))
    if (whatever) assert.deepEqual(whatever, why)
  })
}

const RING = { networks: new NodeNetworks(new Map()) }
const BGP = { nodes: NODES, bgp: [bgpAd(NAMES)], peers: [peer('tor', NAMES)] }
const ETH9 = { nodes: NODES, l2: [l2Ad(['a'], { name: 'lan', interfaces: ['eth9'] })] }
const strict = (rank: string) => ({ annotations: { [FLEET_PERMITS]: 'x', [FLEET_RANK]: rank } })
const ONLY_A = { ...RING, speakers: new Set(['a']) }

const TOLD: [string, Sketch, Partial<World>, Partial<Service>, RegExp][] = [
  ['reports nothing if a node announces', BGP, RING, {}, /^$/],
  ['leaves a missing advertisement to the leading controller', { nodes: NODES }, RING, {}, /^$/],
  [
    'reports a missing speaker on the only Layer 2 node',
    { nodes: NODES, l2: [l2Ad(['b'])] },
    ONLY_A,
    {},
    /^speakerSilent: no speaker runs on b,/,
  ],
  [
    'reports a missing speaker on the only BGP node',
    { ...BGP, bgp: [bgpAd(['b'])] },
    ONLY_A,
    {},
    /^speakerSilent: no speaker runs on b,/,
  ],
  [
    'reports that no node has the advertised interface',
    ETH9,
    { ...RING, interfaces: new Map([['a', new Set()]]) },
    {},
    /^announceFailed: .* eth9.*; a has eth0$/,
  ],
  ['reports a missing interface without a memberlist', ETH9, {}, {}, /^announceFailed: .* eth9.*; a has eth0$/],
  [
    'reports an unreachable owner without a memberlist',
    { nodes: [node('a'), node('b', { isLost: true })], l2: [l2Ad(['b'])] },
    {},
    {},
    /^speakerSilent: no speaker runs on b,/,
  ],
  ['reports a single-active Service on standby as withdrawn', BGP, RING, strict('withdrawn'), /^clusterWithdrawn: /],
  [
    'reports that a standby cluster could not serve a single-active Service',
    { ...BGP, peers: [] },
    RING,
    strict('withdrawn'),
    /^noPeer: /,
  ],
  [
    'reports a missing permit for a single-active Service that this cluster should serve',
    BGP,
    RING,
    strict('0'),
    /^speakerSilent: the speakers have no permit/,
  ],
  [
    'reports nothing for a single-active Service with a permit',
    BGP,
    { ...RING, permits: new Set(['default/web']) },
    strict('0'),
    /^$/,
  ],
]
for (const [name, sketch, around, fields, expected] of TOLD) {
  test(`getNotAnnouncedReport ${name}`, () => {
    const teller = { world: world(sketch, around), node: 'a', interfaces: new Set(['eth0']), cards: ['eth0'] }
    const why = silenceToTell(service(fields), ON_A, teller)
    assert.match(why ? `${why.reason}: ${why.message}` : '', expected)
  })
}

test('isNotAnnouncedReporter selects one metallb-ts speaker per Service, or every speaker without a memberlist', () => {
  const nodes = ['a', 'b', 'metallb']
  const tellers = (unaware: readonly string[], key: string) => {
    const known = world({}, { speakers: new Set(nodes), unaware: new Set(unaware) })
    return nodes.filter((name) => tellsOf(key, { world: known, node: name })).join()
  }
  const keys = Array.from({ length: 20 }, (_, at) => `default/web-${at}`)
  assert.deepEqual(new Set(keys.map((key) => tellers(['metallb'], key))), new Set(NAMES))
  assert.equal(tellers(nodes, 'default/web'), nodes.join())
})

test('isNotAnnouncedReporter never selects a speaker on an unreachable node, which the leader would ignore', () => {
  const known = world({ nodes: [node('a'), node('b', { isLost: true })] }, { speakers: new Set(NAMES) })
  for (let at = 0; at < 20; at++) assert.ok(tellsOf(`default/web-${at}`, { world: known, node: 'a' }))
})

test('checkAdvertised returns null only if an advertisement of the pool selects a node', () => {
  assert.equal(whyUnadvertised(service(), world({ nodes: NODES }))?.reason, 'noMatchingAdvertisement')
  assert.equal(whyUnadvertised(service(), world({ nodes: NODES, l2: [l2Ad([])] }))?.reason, 'noMatchingAdvertisement')
  assert.equal(whyUnadvertised(service({ ingress: [{ ip: '192.0.2.1' }] }), world({}))?.reason, 'ipNotAllowed')
  assert.equal(whyUnadvertised(service(), world({ nodes: NODES, l2: [l2Ad(['a'])] })), null)
  assert.equal(whyUnadvertised(service(), world({ nodes: NODES, bgp: [bgpAd(['a'])] })), null)
})

test('checkSessionsEstablished names each BGPPeer with its cause and nodes if all sessions are down', () => {
  const peers = [peer('tor', NAMES), peer('spine', ['b'])]
  const sketch = world({ nodes: NODES, bgp: [bgpAd(NAMES)], peers })
  const sessionsDown = [
    { node: 'b', peer: 'tor', why: 'refused' },
    { node: 'a', peer: 'tor', why: 'refused' },
    { node: 'b', peer: 'spine', why: '' },
    { node: 'b', peer: 'unused', why: 'x' },
  ]
  const found = whyUnheard(service(), ON_A, { ...sketch, sessionsDown })
  const message =
    'no router is sent the routes of default/web: a and b have no session with BGPPeer tor: refused; ' +
    'b has no session with BGPPeer spine'
  assert.deepEqual(found, { reason: 'noSession', message })
  const others = sessionsDown.filter(({ peer: name }) => name !== 'spine')
  assert.equal(whyUnheard(service(), ON_A, { ...sketch, sessionsDown: others }), null)
})
