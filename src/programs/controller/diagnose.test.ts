// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgpAd, l2Ad, node, peer, type Sketch, service, world } from '../../../test/plan/sample-world.ts'
import type { MissingInterface } from '../daemon/missing-interface.ts'
import type { SessionsDown } from './announcers.ts'
import { diagnose, unlessHeldBack } from './diagnose.ts'

const NODES = [node('a')]
const running = async () => new Map(['a', 'b'].map((name) => [name, { drainsOnCordon: false }]))

/** The reason that is given for a Service without endpoints, and the requests to the API server. */
async function found(
  sketch: Sketch,
  ofService: SessionsDown['ofService'] = [],
  all: SessionsDown['all'] = ofService,
): Promise<{ reason: string | undefined; asked: readonly unknown[] }> {
  const asked: unknown[] = []
  const api = { request: async (request: unknown) => (asked.push(request), { items: [] }) }
  const speakers = {
    mute: async () => [],
    interfaces: async () => new Map<string, MissingInterface>(),
    running,
  }
  const barred = { obstacle: async () => null }
  const sessions = { all, ofService }
  const why = await diagnose(service(), { api, speakers, barred, sessions, world: world(sketch) })
  return { reason: why?.reason, asked }
}

test('endpoints are asked for where they can be the reason', async () => {
  const { reason, asked } = await found({ nodes: NODES, l2: [l2Ad(['a'])] })
  assert.equal(reason, 'noEndpoints')
  assert.equal(asked.length, 1)
})

test('10,000 Services that nothing advertises cost the API server no search for their endpoints', async () => {
  assert.deepEqual(await found({ nodes: NODES }), { reason: 'noMatchingAdvertisement', asked: [] })
})

test('a router that goes down silences thousands of Services, and none of them costs a search for its endpoints', async () => {
  const down = [{ node: 'a', peer: 'tor', why: 'refused' }]
  assert.deepEqual(await found({ nodes: NODES }, down), { reason: 'noSession', asked: [] })
})

test('endpoints are not asked for either if every session that could carry the routes is down', async () => {
  const both = ['a', 'b']
  const nodes = both.map((name) => node(name))
  const bgp = { nodes, bgp: [bgpAd(both)], peers: [peer('tor', both), peer('other', ['b'])] }
  const down = [
    { node: 'a', peer: 'tor', why: 'refused' },
    { node: 'b', peer: 'tor', why: 'refused' },
    { node: 'b', peer: 'other', why: '' },
  ]
  const rows: [string, Sketch, typeof down, string, number][] = [
    ['all are down', bgp, down, 'noSession', 0],
    ['one is not', bgp, down.slice(1), 'noEndpoints', 1],
    [
      'it does not matter',
      { ...bgp, bgp: [bgpAd(both, { peers: new Set(['tor']) })] },
      down.slice(0, 2),
      'noSession',
      0,
    ],
    ['Layer 2 as well', { ...bgp, l2: [l2Ad(both)] }, down, 'noEndpoints', 1],
    ['no peer at all', { ...bgp, peers: [] }, down, 'noEndpoints', 1],
  ]
  for (const [name, sketch, all, reason, requests] of rows) {
    const why = await found(sketch, [], all)
    assert.deepEqual([why.reason, why.asked.length], [reason, requests], name)
  }
})

test('the message goes on with what the user can do', async () => {
  const api = { request: async () => ({ items: [] }) }
  const around = {
    api,
    speakers: {
      mute: async () => [],
      interfaces: async () => new Map<string, MissingInterface>(),
      running,
    },
    barred: { obstacle: async () => null },
  }
  const sessions = { all: [], ofService: [] }
  const why = await diagnose(service(), { ...around, sessions, world: world({ nodes: NODES }) })
  assert.match(
    why?.message ?? '',
    /is for default\/web and its pool \w+; create an L2Advertisement or a BGPAdvertisement/,
  )
})

test('an interface that no node has is named with what the nodes have instead; one node that has it should answer', async () => {
  const endpoints = [{ addresses: ['10.9.0.1'], conditions: { ready: true }, nodeName: 'a' }]
  const api = { request: async () => ({ items: [{ endpoints }] }) }
  const around = { api, barred: { obstacle: async () => null }, sessions: { all: [], ofService: [] } }
  const given = world({ nodes: [node('a'), node('b')], l2: [l2Ad(['a', 'b'], { name: 'lan', interfaces: ['eth9'] })] })
  const lacking = new Map([['a', { ads: ['lan'], there: 'eth0' }]])
  const speakers = { mute: async () => [], interfaces: async () => lacking, running }
  assert.match((await diagnose(service(), { ...around, speakers, world: given }))?.message ?? '', /^b should answer/)
  lacking.set('b', { ads: ['lan'], there: 'eth0 and eth1' })
  assert.deepEqual(await diagnose(service(), { ...around, speakers, world: given }), {
    reason: 'announceFailed',
    message:
      'no node that could answer for 10.0.0.1 has interface eth9, which L2Advertisement lan asks for; ' +
      'a has eth0; b has eth0 and eth1; correct spec.interfaces of the L2Advertisement',
  })
})

test('a node that lacks the interface of one L2Advertisement may answer for the Services of another', async () => {
  const endpoints = [{ addresses: ['10.9.0.1'], conditions: { ready: true }, nodeName: 'a' }]
  const api = { request: async () => ({ items: [{ endpoints }] }) }
  const around = { api, barred: { obstacle: async () => null }, sessions: { all: [], ofService: [] } }
  const speakers = {
    mute: async () => [],
    interfaces: async () => new Map([['a', { ads: ['dmz'], there: 'eth0' }]]),
    running,
  }
  const lan = l2Ad(['a'], { name: 'lan', interfaces: ['eth0'] })
  const dmz = l2Ad(['a'], { name: 'dmz', interfaces: ['eth9'] })
  for (const [l2, reason] of [
    [[lan], 'speakerSilent'],
    [[lan, dmz], 'speakerSilent'],
    [[dmz], 'announceFailed'],
    [[{ ...dmz, interfaces: ['eth0'] }], 'speakerSilent'], // it was corrected, and the speaker did not say so yet
  ] as const) {
    const why = await diagnose(service(), { ...around, speakers, world: world({ nodes: NODES, l2 }) })
    assert.equal(why?.reason, reason, why?.message)
  }
})

test('where speakers are silent, the nodes that should announce are named for the one who judges it', async () => {
  const endpoints = [{ addresses: ['10.9.0.1'], conditions: { ready: true }, nodeName: 'a' }]
  const api = { request: async () => ({ items: [{ endpoints }] }) }
  const speakers = {
    mute: async () => [],
    interfaces: async () => new Map<string, MissingInterface>(),
    running,
  }
  const around = { api, speakers, barred: { obstacle: async () => null }, sessions: { all: [], ofService: [] } }
  const both = ['a', 'b']
  const given = world({ nodes: both.map((name) => node(name)), bgp: [bgpAd(both)], peers: [peer('tor', both)] })
  const why = await diagnose(service(), { ...around, world: given })
  assert.deepEqual([why?.reason, why?.nodes], ['speakerSilent', both])
  assert.match(why?.message ?? '', /look at the speaker pods$/)
  const none = { ...speakers, running: async () => new Map() }
  const missing = await diagnose(service(), { ...around, speakers: none, world: given })
  assert.match(missing?.message ?? '', /^no speaker runs on a and b, where default\/web should be announced; check the/)
})

test('where an error holds advertisements back, the Service hears of the error, not that there is none', () => {
  const why = { reason: 'noMatchingAdvertisement', message: 'create one' } as const
  const object = { kind: 'BGPPeer', namespace: 'metallb-system', name: 'tor' }
  const field = 'spec.passwordSecret.name'
  const error = {
    severity: 'error',
    object,
    field,
    code: 'unknownSecret',
    message: 'no Secret',
    transient: true,
  } as const
  const held = [{ part: 'bgp', nodes: null, hasStandIn: false }] as const
  const told = unlessHeldBack(why, service(), { held, problems: [error] })
  assert.match(
    told?.message ?? '',
    /^no advertisement or BGPPeer in use is for default\/web, .*: BGPPeer tor .* no Secret/,
  )
  assert.equal(unlessHeldBack(why, service(), { held: [], problems: [error] }), why)
  const other = { ...why, reason: 'noEndpoints' } as const
  assert.equal(unlessHeldBack(other, service(), { held, problems: [error] }), other)
})

test('the node that should answer has no carrier: the message names the cable, and not the Pod', async () => {
  const endpoints = [{ addresses: ['10.9.0.1'], conditions: { ready: true }, nodeName: 'a' }]
  const api = { request: async () => ({ items: [{ endpoints }] }) }
  const around = { api, barred: { obstacle: async () => null }, sessions: { all: [], ofService: [] } }
  const speakers = {
    mute: async () => [],
    interfaces: async () => new Map<string, MissingInterface>(),
    running: async () => new Map([['a', { drainsOnCordon: false, links: { noCarrier: 'check the cable' } }]]),
  }
  const why = await diagnose(service(), { ...around, speakers, world: world({ nodes: NODES, l2: [l2Ad(['a'])] }) })
  assert.equal(why?.message, 'no node answers for default/web; a should, and reports: check the cable')
})
