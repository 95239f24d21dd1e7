// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { bgpAd, l2Ad, node, peer, type Sketch, service, world } from '../../../test/plan/sample-world.ts'
import { FLEET_PERMITS } from '../../model/fleet.ts'
import type { Service } from '../../model/service.ts'
import type { Unannounced } from '../../plan/unannounced.ts'
import { diagnose, unlessHeldBack } from './diagnose.ts'

const BOTH = ['a', 'b']
const nodes = BOTH.map((name) => node(name))
const L2 = { nodes, l2: [l2Ad(BOTH)] }
const BGP = { nodes, bgp: [bgpAd(BOTH)], peers: [peer('tor', BOTH)] }
const LOCAL = { externalTrafficPolicy: 'Local' } as const
const STRICT = { annotations: { [FLEET_PERMITS]: 'x' } }

/**
 * Input of a test case. `down` lists the nodes without a BGP session. The only endpoint is on node a, whose speaker
 * reports the reason `reported`.
 */
type Scene = Readonly<{
  sketch: Sketch
  told?: Unannounced['reason']
  down?: readonly string[]
  running?: readonly string[]
  fields?: Partial<Service>
}>

const ROWS: [name: string, Scene, expected: RegExp, requests: number][] = [
  ['returns null before any speaker has reported', { sketch: L2 }, /^$/, 0],
  ['returns the reason that a speaker reports', { sketch: L2, told: 'noEndpoints' }, /^noEndpoints told$/, 0],
  ['ignores the report of a speaker that no longer runs', { sketch: L2, told: 'noEndpoints', running: ['b'] }, /^$/, 0],
  [
    'reports a missing advertisement',
    { sketch: { nodes }, told: 'noPeer' },
    /^noMatchingAdvertisement .*; create an L2Adv/,
    0,
  ],
  [
    'reports that no speaker is running',
    { sketch: L2, running: [] },
    /^speakerSilent no speaker runs on a and b, where default\/web/,
    0,
  ],
  [
    'reports noSession when all BGP sessions are down',
    { sketch: BGP, down: BOTH },
    /^noSession .* a and b have no session .*; check the BGPPeer/,
    0,
  ],
  ['returns null while one BGP session is up', { sketch: BGP, down: ['a'] }, /^$/, 0],
  [
    'reports noSession when the only node with a speaker has no session',
    { sketch: BGP, down: ['a'], running: ['a'] },
    /^noSession .* a has no/,
    0,
  ],
  ['ignores down BGP sessions if Layer 2 announces the Service', { sketch: { ...BGP, ...L2 }, down: BOTH }, /^$/, 0],
  [
    'reports noSession when the node with the local endpoint has no session',
    { sketch: BGP, down: ['a'], fields: LOCAL },
    /^noSession /,
    1,
  ],
  ['ignores a down session on a node without a local endpoint', { sketch: BGP, down: ['b'], fields: LOCAL }, /^$/, 1],
  [
    'keeps clusterWithdrawn for a standby that has a BGP session',
    { sketch: BGP, told: 'clusterWithdrawn', down: ['a'], fields: STRICT },
    /^clusterWithdrawn/,
    0,
  ],
  [
    'reports noSession for a standby without BGP sessions',
    { sketch: BGP, told: 'clusterWithdrawn', down: BOTH, fields: STRICT },
    /^noSession /,
    0,
  ],
]

for (const [name, { sketch, told, down = [], running = BOTH, fields }, expected, requests] of ROWS) {
  test(`findNotAnnouncedReason ${name}`, async () => {
    let asked = 0
    const endpoints = [{ addresses: ['10.9.0.1'], conditions: { ready: true }, nodeName: 'a' }]
    const why = await diagnose(service(fields), {
      api: { request: async () => (asked++, { items: [{ endpoints }] }) },
      speakers: { running: async () => new Map(running.map((one) => [one, { drainsOnCordon: false }])) },
      barred: { obstacle: async () => null },
      told: (runs) => (told && runs('a') ? { reason: told, message: 'told' } : null),
      sessions: { all: down.map((one) => ({ node: one, peer: 'tor', why: '' })), isUnheard: down.length > 0 },
      world: world(sketch),
    })
    assert.match(why ? `${why.reason} ${why.message}` : '', expected)
    assert.equal(asked, requests, 'number of EndpointSlice requests')
  })
}

test('attributeToConfigError reports the blocking configuration error instead of a missing advertisement', () => {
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
