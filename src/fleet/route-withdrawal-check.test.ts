// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  checkSessionWithdrawalTime,
  findWithdrawalProblem,
  findWorstSessions,
  parseAdvertisementScope,
} from './route-withdrawal-check.ts'

const UP = { node: 'n1', bgpPeer: 'tor', bgpStatus: 'Established', bfdStatus: 'N/A', holdTime: '90s' }
const BFD = { bfdStatus: 'up', bfdDetectionTime: '900ms' }

const SESSIONS: readonly (readonly [name: string, status: object, expected: RegExp | null])[] = [
  [
    'rejects the default timers',
    {},
    /^slowWithdrawal: .*BGPPeer tor of node n1 keeps its routes for 90 s.*it has no BFD/,
  ],
  ['accepts fast BFD', BFD, null],
  ['accepts a hold time of 4 s', { holdTime: '4s' }, null],
  ['rejects a hold time just over the limit', { holdTime: '5s' }, /^slowWithdrawal: .*for 5 s/],
  ['rejects a hold time of zero', { holdTime: '0s' }, /^slowWithdrawal: .*without a time limit/],
  ['accepts a hold time of zero with BFD', { ...BFD, holdTime: '0s' }, null],
  ['rejects slow BFD', { ...BFD, bfdDetectionTime: '6000ms' }, /^slowWithdrawal: .*for 6 s.*BFD is too slow/],
  ['accepts slow BFD with a short hold time', { ...BFD, bfdDetectionTime: '6000ms', holdTime: '3s' }, null],
  ['rejects BFD without a detection time', { bfdStatus: 'up' }, /^slowWithdrawal: .*for 90 s/],
  ['rejects BFD that is down', { ...BFD, bfdStatus: 'down' }, /^slowWithdrawal: .*configured but not up/],
  [
    'rejects graceful restart with BFD',
    { ...BFD, gracefulRestartTime: '120s' },
    /for 120.9 s.*4 s: graceful restart is on/,
  ],
  ['rejects graceful restart without BFD', { gracefulRestartTime: '120s' }, /no BFD.*graceful restart is on/],
  ['reports an unknown result if the speaker publishes no timers', { ...BFD, holdTime: '' }, /^withdrawalUnknown: /],
  ['ignores a session that is down', { bgpStatus: 'Active', holdTime: '' }, null],
]
for (const [name, status, expected] of SESSIONS) {
  test(`checkSessionWithdrawalTime ${name}`, () => {
    const { problem } = checkSessionWithdrawalTime({ ...UP, ...status })
    assert.match(problem ? `${problem.code}: ${problem.message}` : 'none', expected ?? /^none$/)
  })
}

const buildMetadata = (name: string, labels = {}, annotations = {}) => ({ name, namespace: '', labels, annotations })

/** Returns the problem code for a Service with the label app=shop in the pool `lan`, which has the label zone=a. */
function findCode(statuses: readonly object[], specs: readonly object[]): string | undefined {
  const service = buildMetadata('shop', { app: 'shop' }, { 'metallb.io/ip-allocated-from-pool': 'lan' })
  return findWithdrawalProblem(service, {
    advertisements: specs.map((spec) =>
      parseAdvertisementScope({ apiVersion: '', kind: '', metadata: buildMetadata('ad'), spec }),
    ),
    pools: new Map([['lan', { metadata: buildMetadata('lan', { zone: 'a' }) }]]),
    sessions: findWorstSessions(statuses.map((status) => checkSessionWithdrawalTime({ ...UP, ...status }))),
  })?.code
}

const TO_TOR = { peers: ['tor'] }
const select = (matchLabels: object) => [{ matchLabels }]
const ADVERTISEMENTS: readonly (readonly [name: string, specs: readonly object[], reachesSlowPeer: boolean])[] = [
  ['an advertisement to all peers', [{}], true],
  ['an advertisement to the fast peer only', [TO_TOR], false],
  ['another pool advertised to all peers', [TO_TOR, { ipAddressPools: ['other'] }], false],
  ["the Service's pool also advertised to the slow peer", [TO_TOR, { ipAddressPools: ['lan'], peers: ['slow'] }], true],
  ["the Service's pool selected by label", [TO_TOR, { ipAddressPoolSelectors: select({ zone: 'a' }) }], true],
  ['another pool selected by label', [TO_TOR, { ipAddressPoolSelectors: select({ zone: 'b' }) }], false],
  ['the Service selected by label', [TO_TOR, { serviceSelectors: select({ app: 'shop' }) }], true],
  ['other Services selected by label', [TO_TOR, { serviceSelectors: select({ app: 'blog' }) }], false],
  ['an advertisement to a peer that may have been renamed', [{ peers: ['tor', 'former'] }], true],
  ['no readable advertisements', [], true],
]
for (const [name, specs, reachesSlowPeer] of ADVERTISEMENTS) {
  test(`findWithdrawalProblem checks only the peers that can receive the Service's routes, given ${name}`, () => {
    assert.equal(findCode([BFD, { bgpPeer: 'slow' }], specs), reachesSlowPeer ? 'slowWithdrawal' : undefined)
  })
}

test('findWithdrawalProblem returns null only if a session is established and all established sessions are known to be fast', () => {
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
