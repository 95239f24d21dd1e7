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

/** `down`: nodes without a session. The only endpoint is on node a, whose speaker has `told` a reason. */
type Scene = Readonly<{
  sketch: Sketch
  told?: Unannounced['reason']
  down?: readonly string[]
  running?: readonly string[]
  fields?: Partial<Service>
}>

const ROWS: [name: string, Scene, expected: RegExp, requests: number][] = [
  ['no speaker has said anything yet', { sketch: L2 }, /^$/, 0],
  ['a speaker says why', { sketch: L2, told: 'noEndpoints' }, /^noEndpoints told$/, 0],
  ['a speaker that is gone has left its reason', { sketch: L2, told: 'noEndpoints', running: ['b'] }, /^$/, 0],
  ['nothing advertises it', { sketch: { nodes }, told: 'noPeer' }, /^noMatchingAdvertisement .*; create an L2Adv/, 0],
  ['no speaker runs', { sketch: L2, running: [] }, /^speakerSilent no speaker runs on a and b, where default\/web/, 0],
  [
    'all sessions are down',
    { sketch: BGP, down: BOTH },
    /^noSession .* a and b have no session .*; check the BGPPeer/,
    0,
  ],
  ['one session is up', { sketch: BGP, down: ['a'] }, /^$/, 0],
  ['the other node has no speaker', { sketch: BGP, down: ['a'], running: ['a'] }, /^noSession .* a has no/, 0],
  ['Layer 2 needs no session', { sketch: { ...BGP, ...L2 }, down: BOTH }, /^$/, 0],
  ['the node with the endpoint has no session', { sketch: BGP, down: ['a'], fields: LOCAL }, /^noSession /, 1],
  ['another node has no session', { sketch: BGP, down: ['b'], fields: LOCAL }, /^$/, 1],
  [
    'a standby could serve',
    { sketch: BGP, told: 'clusterWithdrawn', down: ['a'], fields: STRICT },
    /^clusterWithdrawn/,
    0,
  ],
  ['a standby could not', { sketch: BGP, told: 'clusterWithdrawn', down: BOTH, fields: STRICT }, /^noSession /, 0],
]

for (const [name, { sketch, told, down = [], running = BOTH, fields }, expected, requests] of ROWS) {
  test(`why nobody announces: ${name}`, async () => {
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
    assert.equal(asked, requests, 'searches for endpoints')
  })
}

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
