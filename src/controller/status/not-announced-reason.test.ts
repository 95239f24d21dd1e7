// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  buildBgpAdvertisement,
  buildClusterState,
  buildL2Advertisement,
  buildNode,
  buildPeer,
  buildService,
  type ClusterStateSpec,
} from '../../../test/framework/builders/plan/cluster-state-fixture.ts'
import { FLEET_PERMITS_ANNOTATION } from '../../model/fleet-annotations.ts'
import type { Service } from '../../model/service.ts'
import type { NotAnnouncedStatus } from '../../plan/not-announced.ts'
import { attributeToConfigError, findNotAnnouncedReason } from './not-announced-reason.ts'

const BOTH = ['a', 'b']
const nodes = BOTH.map((name) => buildNode(name))
const L2 = { nodes, l2: [buildL2Advertisement(BOTH)] }
const BGP = { nodes, bgp: [buildBgpAdvertisement(BOTH)], peers: [buildPeer('tor', BOTH)] }
const LOCAL = { externalTrafficPolicy: 'Local' } as const
const STRICT = { annotations: { [FLEET_PERMITS_ANNOTATION]: 'x' } }

/**
 * Input of a test case. `down` lists the nodes without a BGP session. The only endpoint is on node a, whose speaker
 * reports the reason `reported`.
 */
type Fixture = Readonly<{
  sketch: ClusterStateSpec
  reported?: NotAnnouncedStatus['reason']
  down?: readonly string[]
  running?: readonly string[]
  fields?: Partial<Service>
}>

const CASES: [name: string, Fixture, expected: RegExp, requests: number][] = [
  ['returns null before any speaker has reported', { sketch: L2 }, /^$/, 0],
  [
    'returns the reason that a speaker reports',
    { sketch: L2, reported: 'noEndpoints' },
    /^noEndpoints from the speaker$/,
    0,
  ],
  [
    'ignores the report of a speaker that no longer runs',
    { sketch: L2, reported: 'noEndpoints', running: ['b'] },
    /^$/,
    0,
  ],
  [
    'reports a missing advertisement',
    { sketch: { nodes }, reported: 'noPeer' },
    /^noMatchingAdvertisement .*; create an L2Adv/,
    0,
  ],
  [
    'reports that no speaker is running',
    { sketch: L2, running: [] },
    /^noSpeakerOnEligibleNodes no speaker runs on a and b, where default\/web/,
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
    { sketch: BGP, reported: 'clusterWithdrawn', down: ['a'], fields: STRICT },
    /^clusterWithdrawn/,
    0,
  ],
  [
    'reports noSession for a standby without BGP sessions',
    { sketch: BGP, reported: 'clusterWithdrawn', down: BOTH, fields: STRICT },
    /^noSession /,
    0,
  ],
]

for (const [name, { sketch, reported, down = [], running = BOTH, fields }, expected, requests] of CASES) {
  test(`findNotAnnouncedReason ${name}`, async () => {
    let requestCount = 0
    const endpoints = [{ addresses: ['10.9.0.1'], conditions: { ready: true }, nodeName: 'a' }]
    const diagnosis = await findNotAnnouncedReason(buildService(fields), {
      api: { request: async () => (requestCount++, { items: [{ endpoints }] }) },
      speakers: { listRunning: async () => new Map(running.map((one) => [one, { drainsOnCordon: false }])) },
      podSecurityCheck: { getCreationFailure: async () => null },
      getReportedReason: (runs) => (reported && runs('a') ? { reason: reported, message: 'from the speaker' } : null),
      sessions: {
        all: down.map((one) => ({ node: one, peer: 'tor', reason: '' })),
        hasOnlyInactiveStatuses: down.length > 0,
      },
      clusterState: buildClusterState(sketch),
    })
    assert.match(diagnosis ? `${diagnosis.reason} ${diagnosis.message}` : '', expected)
    assert.equal(requestCount, requests, 'number of EndpointSlice requests')
  })
}

test('attributeToConfigError reports the blocking configuration error instead of a missing advertisement', () => {
  const diagnosis = { reason: 'noMatchingAdvertisement', message: 'create one' } as const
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
  const held = [{ part: 'bgp', nodes: null, hasFallback: false }] as const
  const reported = attributeToConfigError(diagnosis, buildService(), { staleParts: held, problems: [error] })
  assert.match(
    reported?.message ?? '',
    /^no advertisement or BGPPeer in use is for default\/web, .*: BGPPeer tor .* no Secret/,
  )
  assert.equal(attributeToConfigError(diagnosis, buildService(), { staleParts: [], problems: [error] }), diagnosis)
  const other = { ...diagnosis, reason: 'noEndpoints' } as const
  assert.equal(attributeToConfigError(other, buildService(), { staleParts: held, problems: [error] }), other)
})
