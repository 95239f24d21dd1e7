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
  ['no pool holds it', {}, { ingress: [{ ip: '192.0.2.1' }] }, ON_A, /^ipNotAllowed: no single IPAddressPool/],
  ['no advertisement', { nodes: NODES }, {}, ON_A, /^noMatchingAdvertisement: no L2Advertisement or BGPAdvertisement/],
  ['no nodes', { l2: [l2Ad(NAMES)] }, {}, ON_A, /^noMatchingAdvertisement: there are no Nodes/],
  [
    'an advertisement for other Services',
    { nodes: NODES, l2: [l2Ad(NAMES, { serviceSelectors: [labelled('app', 'x')] })] },
    {},
    ON_A,
    /^noMatchingAdvertisement: no L2Advertisement or BGPAdvertisement/,
  ],
  ['layer 2, no endpoint', { nodes: NODES, l2: [l2Ad(NAMES)] }, {}, [], /^noEndpoints: .* no endpoint that can serve/],
  [
    'layer 2, no node that may',
    { nodes: [node('a', { excluded: true })], l2: [l2Ad(['a'])] },
    {},
    ON_A,
    /^nodeLabeledExcludeBalancers: no node may announce default\/web: a carries the label/,
  ],
  ['layer 2, a node that should', { nodes: NODES, l2: [l2Ad(['b'])] }, {}, ON_A, /^$/],
  ['BGP, nodes that should', { nodes: NODES, bgp: [bgpAd(NAMES)], peers: [peer('tor', NAMES)] }, {}, ON_A, /^$/],
  ['BGP, no peer', { nodes: NODES, bgp: [bgpAd(NAMES)] }, {}, ON_A, /^noPeer: /],
  ['BGP, no endpoint', { nodes: NODES, bgp: [bgpAd(NAMES)], peers: [peer('tor', NAMES)] }, {}, [], /^noEndpoints: /],
  [
    'other clusters serve it',
    { nodes: NODES, bgp: [bgpAd(NAMES)], peers: [peer('tor', NAMES)] },
    { annotations: { 'fleet.metallb.io/rank': 'withdrawn' } },
    [],
    /^clusterWithdrawn: /,
  ],
  [
    'shared with other clusters, layer 2 only',
    { nodes: NODES, l2: [l2Ad(NAMES)] },
    SHARED,
    ON_A,
    /^sharedByClusters: /,
  ],
  [
    'shared with other clusters, both, BGP without a peer',
    { nodes: NODES, l2: [l2Ad(NAMES)], bgp: [bgpAd(NAMES)] },
    SHARED,
    ON_A,
    /^noPeer: /,
  ],
  [
    'both, layer 2 forbidden by sharing',
    { nodes: NODES, l2: [l2Ad(NAMES, { serviceSelectors: [labelled('app', 'x')] })], bgp: [bgpAd(NAMES)] },
    { labels: { app: 'x' }, annotations: { 'metallb.io/allow-shared-ip': '' } },
    ON_A,
    /^sharedIPWithServiceSelector: /,
  ],
]
for (const [name, sketch, fields, endpoints, expected] of ROWS) {
  test(`nobody announces: ${name}`, () => {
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
  ['a node announces', BGP, RING, {}, /^$/],
  ['the leader knows that nothing advertises it', { nodes: NODES }, RING, {}, /^$/],
  ['its node has no speaker', { nodes: NODES, l2: [l2Ad(['b'])] }, ONLY_A, {}, /^speakerSilent: no speaker runs on b,/],
  ['the same for BGP', { ...BGP, bgp: [bgpAd(['b'])] }, ONLY_A, {}, /^speakerSilent: no speaker runs on b,/],
  [
    'no node has the interface',
    ETH9,
    { ...RING, interfaces: new Map([['a', new Set()]]) },
    {},
    /^announceFailed: .* eth9.*; a has eth0$/,
  ],
  ['the same without a member list', ETH9, {}, {}, /^announceFailed: .* eth9.*; a has eth0$/],
  [
    'without a member list, its node is lost',
    { nodes: [node('a'), node('b', { isLost: true })], l2: [l2Ad(['b'])] },
    {},
    {},
    /^speakerSilent: no speaker runs on b,/,
  ],
  ['a strict Service stands by', BGP, RING, strict('withdrawn'), /^clusterWithdrawn: /],
  ['it could not serve', { ...BGP, peers: [] }, RING, strict('withdrawn'), /^noPeer: /],
  ['it should serve, and has no permit', BGP, RING, strict('0'), /^speakerSilent: the speakers have no permit/],
  ['it has the permit', BGP, { ...RING, permits: new Set(['default/web']) }, strict('0'), /^$/],
]
for (const [name, sketch, around, fields, expected] of TOLD) {
  test(`what a speaker tells: ${name}`, () => {
    const teller = { world: world(sketch, around), node: 'a', interfaces: new Set(['eth0']), cards: ['eth0'] }
    const why = silenceToTell(service(fields), ON_A, teller)
    assert.match(why ? `${why.reason}: ${why.message}` : '', expected)
  })
}

test('one speaker of ours tells of each Service; without a member list, each does', () => {
  const nodes = ['a', 'b', 'metallb']
  const tellers = (unaware: readonly string[], key: string) => {
    const known = world({}, { speakers: new Set(nodes), unaware: new Set(unaware) })
    return nodes.filter((name) => tellsOf(key, { world: known, node: name })).join()
  }
  const keys = Array.from({ length: 20 }, (_, at) => `default/web-${at}`)
  assert.deepEqual(new Set(keys.map((key) => tellers(['metallb'], key))), new Set(NAMES))
  assert.equal(tellers(nodes, 'default/web'), nodes.join())
})

test('a speaker on a lost node tells of no Service, because the leader would not listen', () => {
  const known = world({ nodes: [node('a'), node('b', { isLost: true })] }, { speakers: new Set(NAMES) })
  for (let at = 0; at < 20; at++) assert.ok(tellsOf(`default/web-${at}`, { world: known, node: 'a' }))
})

test('endpoints are worth a look only where an advertisement has nodes', () => {
  assert.equal(whyUnadvertised(service(), world({ nodes: NODES }))?.reason, 'noMatchingAdvertisement')
  assert.equal(whyUnadvertised(service(), world({ nodes: NODES, l2: [l2Ad([])] }))?.reason, 'noMatchingAdvertisement')
  assert.equal(whyUnadvertised(service({ ingress: [{ ip: '192.0.2.1' }] }), world({}))?.reason, 'ipNotAllowed')
  assert.equal(whyUnadvertised(service(), world({ nodes: NODES, l2: [l2Ad(['a'])] })), null)
  assert.equal(whyUnadvertised(service(), world({ nodes: NODES, bgp: [bgpAd(['a'])] })), null)
})

test('nodes would send the routes, but have no session: each BGPPeer is named with the cause and its nodes', () => {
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
