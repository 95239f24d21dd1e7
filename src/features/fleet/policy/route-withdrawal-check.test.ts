// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  checkRouteWithdrawal,
  checkSessionWithdrawalTime,
  findSlowestWithdrawingSessions,
  parseBgpAdvertisementScope,
} from './route-withdrawal-check.ts'

const UP = { node: 'n1', bgpPeer: 'tor', bgpStatus: 'Established', bfdStatus: 'N/A', holdTime: '90s' }
const BFD = { bfdStatus: 'up', bfdDetectionTime: '900ms' }

const SESSIONS: readonly Readonly<{ name: string; status: object; expected: RegExp | null }>[] = [
  {
    name: 'rejects the default timers',
    status: {},
    expected: /^slowWithdrawal: .*BGPPeer tor of node n1 keeps its routes for 90 s.*it has no BFD/,
  },
  { name: 'accepts fast BFD', status: BFD, expected: null },
  { name: 'accepts a hold time of 4 s', status: { holdTime: '4s' }, expected: null },
  {
    name: 'rejects a hold time just over the limit',
    status: { holdTime: '5s' },
    expected: /^slowWithdrawal: every takeover is delayed .*for 5 s/,
  },
  {
    name: 'rejects a hold time of zero',
    status: { holdTime: '0s' },
    expected: /^slowWithdrawal: two clusters may serve at once .*without a time limit/,
  },
  { name: 'accepts a hold time of zero with BFD', status: { ...BFD, holdTime: '0s' }, expected: null },
  {
    name: 'rejects slow BFD',
    status: { ...BFD, bfdDetectionTime: '6000ms' },
    expected: /^slowWithdrawal: .*for 6 s.*BFD is too slow/,
  },
  {
    name: 'accepts slow BFD with a short hold time',
    status: { ...BFD, bfdDetectionTime: '6000ms', holdTime: '3s' },
    expected: null,
  },
  {
    name: 'rejects BFD without a detection time',
    status: { bfdStatus: 'up' },
    expected: /^slowWithdrawal: .*for 90 s/,
  },
  {
    name: 'rejects BFD that is down',
    status: { ...BFD, bfdStatus: 'down' },
    expected: /^slowWithdrawal: .*configured but not up/,
  },
  {
    name: 'rejects graceful restart with BFD',
    status: { ...BFD, gracefulRestartTime: '120s' },
    expected: /for 120.9 s.*4 s: graceful restart is on/,
  },
  {
    name: 'rejects graceful restart without BFD',
    status: { gracefulRestartTime: '120s' },
    expected: /no BFD.*graceful restart is on/,
  },
  {
    name: 'reports an unknown result if the speaker publishes no timers',
    status: { ...BFD, holdTime: '' },
    expected: /^withdrawalUnknown: /,
  },
  { name: 'ignores a session that is down', status: { bgpStatus: 'Active', holdTime: '' }, expected: null },
]
for (const { name, status, expected } of SESSIONS) {
  test(`the check that a BGP session's timers withdraw routes fast enough after a failure ${name}`, () => {
    const { problem } = checkSessionWithdrawalTime({ ...UP, ...status })
    assert.match(problem ? `${problem.code}: ${problem.message}` : 'none', expected ?? /^none$/)
  })
}

const buildMetadata = (name: string, labels = {}, annotations = {}) => ({ name, namespace: '', labels, annotations })

/** Returns the problem code for a Service with the label app=shop in the pool `lan`, which has the label zone=a. */
function findCode(statuses: readonly object[], specs: readonly object[]): string | undefined {
  const service = buildMetadata('shop', { app: 'shop' }, { 'metallb.io/ip-allocated-from-pool': 'lan' })
  return checkRouteWithdrawal(service, {
    advertisements: specs.map((spec) =>
      parseBgpAdvertisementScope({ apiVersion: '', kind: '', metadata: buildMetadata('ad'), spec }),
    ),
    pools: new Map([['lan', { metadata: buildMetadata('lan', { zone: 'a' }) }]]),
    sessions: findSlowestWithdrawingSessions(
      statuses.map((status) => checkSessionWithdrawalTime({ ...UP, ...status })),
    ),
  }).problem?.code
}

const TO_TOR = { peers: ['tor'] }
const select = (matchLabels: object) => [{ matchLabels }]
const ADVERTISEMENTS: readonly Readonly<{ name: string; specs: readonly object[]; reachesSlowPeer: boolean }>[] = [
  { name: 'an advertisement to all peers', specs: [{}], reachesSlowPeer: true },
  { name: 'an advertisement to the fast peer only', specs: [TO_TOR], reachesSlowPeer: false },
  {
    name: 'another pool advertised to all peers',
    specs: [TO_TOR, { ipAddressPools: ['other'] }],
    reachesSlowPeer: false,
  },
  {
    name: "the Service's pool also advertised to the slow peer",
    specs: [TO_TOR, { ipAddressPools: ['lan'], peers: ['slow'] }],
    reachesSlowPeer: true,
  },
  {
    name: "the Service's pool selected by label",
    specs: [TO_TOR, { ipAddressPoolSelectors: select({ zone: 'a' }) }],
    reachesSlowPeer: true,
  },
  {
    name: 'another pool selected by label',
    specs: [TO_TOR, { ipAddressPoolSelectors: select({ zone: 'b' }) }],
    reachesSlowPeer: false,
  },
  {
    name: 'the Service selected by label',
    specs: [TO_TOR, { serviceSelectors: select({ app: 'shop' }) }],
    reachesSlowPeer: true,
  },
  {
    name: 'other Services selected by label',
    specs: [TO_TOR, { serviceSelectors: select({ app: 'blog' }) }],
    reachesSlowPeer: false,
  },
  {
    name: 'an advertisement to a peer that may have been renamed',
    specs: [{ peers: ['tor', 'former'] }],
    reachesSlowPeer: true,
  },
  { name: 'no readable advertisements', specs: [], reachesSlowPeer: true },
]
for (const { name, specs, reachesSlowPeer } of ADVERTISEMENTS) {
  test(`the check for slow BGP route withdrawal considers only the peers that can receive the Service's routes, given ${name}`, () => {
    assert.equal(findCode([BFD, { bgpPeer: 'slow' }], specs), reachesSlowPeer ? 'slowWithdrawal' : undefined)
  })
}

test('checkRouteWithdrawal finds no problem only if a BGP session is established and all such sessions withdraw routes quickly', () => {
  const kinds = { fast: BFD, slow: {}, unknown: { holdTime: '' }, down: { bgpStatus: 'Active' } }
  const session = fc.record({
    kind: fc.constantFrom('fast', 'fast', 'slow', 'unknown', 'down'),
    node: fc.constantFrom('n1', 'n2', 'n3'),
    bgpPeer: fc.constantFrom('tor', 'spine'),
  })
  const property = fc.property(fc.array(session, { maxLength: 5 }), (sessions) => {
    const has = (wanted: string) => sessions.some(({ kind }) => kind === wanted)
    const unlessSlow = has('unknown') || !has('fast') ? 'withdrawalUnknown' : undefined
    const statuses = sessions.map(({ kind, ...location }) => ({ ...kinds[kind], ...location }))
    assert.equal(findCode(statuses, [{}]), has('slow') ? 'slowWithdrawal' : unlessSlow)
  })
  fc.assert(property)
})
