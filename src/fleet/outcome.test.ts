// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseIp } from '../lib/ip.ts'
import { conclude } from './outcome.ts'
import type { FleetSituation } from './outcome-types.ts'
import type { OwnMember } from './problems.ts'
import { type FleetStatus, reportOf } from './report.ts'
import type { Seen } from './sighting.ts'

const ADDRESS = parseIp('203.0.113.10')
assert.ok(ADDRESS)
const UP = { health: 'up', sinceMs: 0, why: '' } as const
const MEMBER: OwnMember = {
  type: 'LoadBalancer',
  ips: [ADDRESS],
  refusal: null,
  silence: null,
  probeAt: [],
  ports: [80],
}
const OWN = { member: MEMBER, endpoints: 1, isDrained: false }
const SERVICE = {
  namespace: 'default',
  name: 'demo',
  createdMs: 0,
  address: ADDRESS,
  clusters: null,
  hostnames: [],
  ttlSeconds: 10,
  weights: new Map(),
  policy: 'failover',
  healthCheck: null,
  failbackMs: 0,
  isStrict: false,
} as const

/** Returns remote statuses that contain only the status of cluster b, with these fields overridden. */
function saidByB(fields: object): ReadonlyMap<string, FleetStatus> {
  const members = ['a', 'b'].map((cluster) => ({ cluster, health: 'Up' }))
  const status = { cluster: 'b', endpoints: 1, announces: true, rank: 2, connected: true, traffic: 'b', members }
  const read = reportOf({ ...status, ...fields })
  return new Map(read ? [['b', read]] : [])
}

const LATER = { route: { announces: true, rank: 1 }, fineSinceMs: new Map() } as const
const LOST = { code: 'clusterUnreachable', message: 'cluster b cannot be reached: timeout' } as const

const ONLY_A = new Map<string, Seen>([
  ['a', UP],
  ['b', { ...UP, health: 'unknown' }],
])

const DOWN = { health: 'down', sinceMs: 0, why: 'status 500' } as const
const B_FAILS = { rank: 8, members: [{ cluster: 'b', health: 'Down' }] }
const SEES_A_FAIL = { members: [{ cluster: 'a', health: 'Down' }] }
const CUT_OFF_AND_FAILING = { said: new Map(), sightings: new Map([...ONLY_A, ['a', DOWN]]) }

const SITUATION: FleetSituation = {
  service: SERVICE,
  self: 'a',
  members: ['a', 'b'],
  own: OWN,
  said: saidByB({}),
  problems: new Map(),
  sightings: new Map([
    ['a', UP],
    ['b', UP],
  ]),
  addresses: new Map([
    ['a', [ADDRESS]],
    ['b', [ADDRESS]],
  ]),
  isConnected: true,
  hasWitness: false,
  before: LATER,
  nowMs: 1000,
}

/**
 * Each case has a name, input overrides, the rank of cluster a in its route and in its status (`-` for none), and the
 * status message.
 */
const CASES: readonly (readonly [string, Partial<FleetSituation>, string, string])[] = [
  ['both clusters are healthy', {}, '1 1', 'a serves; b stands by'],
  [
    'the policy is all',
    { service: { ...SERVICE, policy: 'all' }, said: saidByB({ rank: 0 }) },
    'null 0',
    'a and b serve',
  ],
  ['the local cluster is drained', { own: { ...OWN, isDrained: true } }, '5 5', 'b serves; a is drained'],
  [
    'no local node announces the address',
    { own: { ...OWN, member: { ...MEMBER, silence: 'no session is up' } } },
    '1 -',
    'b serves; a has no node that announces it',
  ],
  [
    'the remote cluster is unreachable',
    { said: new Map(), sightings: ONLY_A, problems: new Map([['b', LOST]]) },
    '1 1',
    'a serves; b cannot be reached and may still announce',
  ],
  [
    'the clusters have separate addresses and the local one is drained',
    { service: { ...SERVICE, address: null }, own: { ...OWN, isDrained: true } },
    '5 5',
    'b serves; a is drained',
  ],
  [
    'the local cluster is drained and the remote one has no endpoints',
    { own: { ...OWN, isDrained: true }, said: saidByB({ endpoints: 0 }) },
    '5 5',
    'a serves; b has no endpoints',
  ],
  // Speakers announce as soon as there are endpoints, so the route is set in advance.
  ['the local Service has no endpoints', { own: { ...OWN, endpoints: 0 } }, '1 1', 'b serves; a has no endpoints'],
  [
    'the local Service does not have the address',
    { own: { ...OWN, member: { ...MEMBER, ips: [] } } },
    '1 -',
    'b serves; a does not have the address',
  ],
  ['the local Service is missing', { own: { ...OWN, member: null } }, '1 -', 'b serves; a has no such Service'],
  [
    'all clusters fail the health check',
    { said: saidByB(B_FAILS), sightings: new Map(['a', 'b'].map((name) => [name, DOWN])) },
    '7 7',
    'no cluster is known to serve; a gets traffic, but fails the health check (status 500); b fails the health check (status 500)',
  ],
  [
    'the local cluster is isolated and failing, with a shared address',
    CUT_OFF_AND_FAILING,
    '7 7',
    'no cluster is known to serve; a fails the health check (status 500); b cannot be reached and may still announce',
  ],
  [
    'the local cluster is isolated and failing, with separate addresses',
    { ...CUT_OFF_AND_FAILING, service: { ...SERVICE, address: null } },
    '7 7',
    'no cluster is known to serve; a fails the health check (status 500); b gets traffic, but cannot be reached',
  ],
  [
    'b overrides the routes of the failing cluster c',
    {
      members: ['c', 'b', 'a'],
      said: saidByB({ rank: 0, members: [{ cluster: 'c', health: 'Down' }] }),
      sightings: new Map([...SITUATION.sightings, ['c', DOWN]]),
    },
    '3 3',
    'b serves; c fails the health check (status 500); a stands by',
  ],
  [
    'the overridden cluster b is readable again but still failing',
    {
      members: ['b', 'a'],
      said: saidByB({ ...B_FAILS, rank: 7 }),
      sightings: new Map([...SITUATION.sightings, ['b', DOWN]]),
      before: { ...LATER, route: { announces: true, rank: 0 } },
    },
    '0 0',
    'a serves; b fails the health check (status 500)',
  ],
  [
    'the local cluster is not a member and cannot read the members',
    { members: ['b'], said: new Map(), before: { ...LATER, route: { announces: false } } },
    '- -',
    'no cluster is known to serve; b cannot be reached and may still announce; a is not one of its clusters',
  ],
  [
    'only the remote cluster observes the local one as down',
    { said: saidByB(SEES_A_FAIL) },
    '1 1',
    'a serves; b stands by',
  ],
  [
    'the first probe after a restart confirms that the local cluster is down',
    { said: saidByB(SEES_A_FAIL), sightings: new Map([...SITUATION.sightings, ['a', { ...DOWN, health: 'unknown' }]]) },
    '7 7',
    'b serves; a fails the health check (status 500)',
  ],
  ['the local cluster is not a member', { members: ['b'] }, '- -', 'b serves; a is not one of its clusters'],
]

test('evaluateGlobalService annotates the Service of a non-member cluster only while it has the shared address', () => {
  const leftOut = { ...SITUATION, members: ['b'] }
  assert.equal(conclude(leftOut).hasService, true)
  const other = { ...OWN, member: { ...MEMBER, ips: [] } }
  assert.equal(conclude({ ...leftOut, own: other }).hasService, false)
  assert.deepEqual(conclude({ ...leftOut, said: new Map() }).route, { announces: true, rank: 5 })
})

for (const [name, fields, expected, message] of CASES) {
  test(`evaluateGlobalService reports "${message}" when ${name}`, () => {
    const { route, status } = conclude({ ...SITUATION, ...fields })
    assert.equal(status.message, message)
    assert.equal(`${route.announces ? route.rank : '-'} ${status.report.rank ?? '-'}`, expected)
  })
}
