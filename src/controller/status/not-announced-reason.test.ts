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
import type { Service } from '../../model/service/service.ts'
import type { NotAnnouncedStatus } from '../../plan/not-announced-reason.ts'
import { attributeToConfigError, findNotAnnouncedReason } from './not-announced-reason.ts'

const BOTH = ['a', 'b']
const nodes = BOTH.map((name) => buildNode(name))
const L2 = { nodes, l2: [buildL2Advertisement(BOTH)] }
const BGP = { nodes, bgp: [buildBgpAdvertisement(BOTH)], peers: [buildPeer('tor', BOTH)] }
const LOCAL = { externalTrafficPolicy: 'Local' } as const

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

const CASES: Readonly<{ name: string; fixture: Fixture; expected: RegExp; requests: number }>[] = [
  { name: 'returns null before any speaker has reported', fixture: { sketch: L2 }, expected: /^$/, requests: 0 },
  {
    name: 'returns the reason that a speaker reports',
    fixture: { sketch: L2, reported: 'noEndpoints' },
    expected: /^noEndpoints from the speaker$/,
    requests: 0,
  },
  {
    name: 'ignores the report of a speaker that no longer runs',
    fixture: { sketch: L2, reported: 'noEndpoints', running: ['b'] },
    expected: /^$/,
    requests: 0,
  },
  {
    name: 'reports a missing advertisement',
    fixture: { sketch: { nodes }, reported: 'noPeer' },
    expected: /^noMatchingAdvertisement .*\. Create an L2Adv/,
    requests: 0,
  },
  {
    name: 'reports that no speaker is running',
    fixture: { sketch: L2, running: [] },
    expected: /^noSpeakerOnEligibleNodes No speaker runs on a and b, where default\/web/,
    requests: 0,
  },
  {
    name: 'reports noSession when all BGP sessions are down',
    fixture: { sketch: BGP, down: BOTH },
    expected: /^noSession .* a and b have no session .*\. Check that the BGPPeer/,
    requests: 0,
  },
  {
    name: 'returns null while one BGP session is up',
    fixture: { sketch: BGP, down: ['a'] },
    expected: /^$/,
    requests: 0,
  },
  {
    name: 'reports noSession when the only node with a speaker has no session',
    fixture: { sketch: BGP, down: ['a'], running: ['a'] },
    expected: /^noSession .* a has no/,
    requests: 0,
  },
  {
    name: 'ignores down BGP sessions if Layer 2 announces the Service',
    fixture: { sketch: { ...BGP, ...L2 }, down: BOTH },
    expected: /^$/,
    requests: 0,
  },
  {
    name: 'reports noSession when the node with the local endpoint has no session',
    fixture: { sketch: BGP, down: ['a'], fields: LOCAL },
    expected: /^noSession /,
    requests: 1,
  },
  {
    name: 'ignores a down session on a node without a local endpoint',
    fixture: { sketch: BGP, down: ['b'], fields: LOCAL },
    expected: /^$/,
    requests: 1,
  },
]

for (const {
  name,
  fixture: { sketch, reported, down = [], running = BOTH, fields },
  expected,
  requests,
} of CASES) {
  test(`when finding out why a Service is not announced, findNotAnnouncedReason ${name}`, async () => {
    let requestCount = 0
    const endpoints = [{ addresses: ['10.9.0.1'], conditions: { ready: true }, nodeName: 'a' }]
    const diagnosis = await findNotAnnouncedReason(buildService(fields), {
      api: { request: async () => (requestCount++, { items: [{ endpoints }] }) },
      speakers: { listRunning: async () => new Set(running) },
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

test('the reason for an unannounced Service names the missing advertisement, and a configuration error that may block it', () => {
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

  const reported = attributeToConfigError(diagnosis, { staleParts: held, problems: [error] })
  assert.ok(reported?.message.startsWith(diagnosis.message), 'the error may be unrelated')
  assert.match(reported?.message ?? '', /blocks changes to the BGP configuration: BGPPeer tor .* no Secret/)

  // The reason stays unchanged if the error cannot be its cause.
  const noPeer = { ...diagnosis, reason: 'noPeer' } as const
  const layer2 = [{ part: 'layer2', nodes: null, hasFallback: false }] as const
  assert.equal(attributeToConfigError(noPeer, { staleParts: layer2, problems: [error] }), noPeer)
  assert.equal(attributeToConfigError(diagnosis, { staleParts: [], problems: [error] }), diagnosis)
  const other = { ...diagnosis, reason: 'noEndpoints' } as const
  assert.equal(attributeToConfigError(other, { staleParts: held, problems: [error] }), other)
})
