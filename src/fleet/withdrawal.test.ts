// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { checkSession, findWithdrawalProblem, findWorstSessions, parseAdvertisementScope } from './withdrawal.ts'

const UP = { node: 'n1', bgpPeer: 'tor', bgpStatus: 'Established', bfdStatus: 'N/A', holdTime: '90s' }
const BFD = { bfdStatus: 'up', bfdDetectionTime: '900ms' }

const SESSIONS: readonly (readonly [name: string, status: object, expected: RegExp | null])[] = [
  ['the defaults', {}, /^slowWithdrawal: .*BGPPeer tor of node n1 keeps its routes for 90 s.*it has no BFD/],
  ['fast BFD', BFD, null],
  ['a short hold time', { holdTime: '4s' }, null],
  ['a hold time just over the limit', { holdTime: '5s' }, /^slowWithdrawal: .*for 5 s/],
  ['a hold time of zero', { holdTime: '0s' }, /^slowWithdrawal: .*without a time limit/],
  ['a hold time of zero with BFD', { ...BFD, holdTime: '0s' }, null],
  ['slow BFD', { ...BFD, bfdDetectionTime: '6000ms' }, /^slowWithdrawal: .*for 6 s.*BFD is too slow/],
  ['slow BFD with a short hold time', { ...BFD, bfdDetectionTime: '6000ms', holdTime: '3s' }, null],
  ['BFD without periodic packets', { bfdStatus: 'up' }, /^slowWithdrawal: .*for 90 s/],
  ['BFD that is down', { ...BFD, bfdStatus: 'down' }, /^slowWithdrawal: .*configured but not up/],
  ['graceful restart with BFD', { ...BFD, gracefulRestartTime: '120s' }, /for 120.9 s.*4 s: graceful restart is on/],
  ['graceful restart without BFD', { gracefulRestartTime: '120s' }, /no BFD.*graceful restart is on/],
  ['a speaker that reports no timers', { ...BFD, holdTime: '' }, /^withdrawalUnknown: /],
  ['a session that is down', { bgpStatus: 'Active', holdTime: '' }, null],
]
for (const [name, status, expected] of SESSIONS) {
  test(`checkSession: ${name}`, () => {
    const { problem } = checkSession({ ...UP, ...status })
    assert.match(problem ? `${problem.code}: ${problem.message}` : 'none', expected ?? /^none$/)
  })
}

const buildMetadata = (name: string, labels = {}, annotations = {}) => ({ name, namespace: '', labels, annotations })

/** Returns the code for a Service with the label app=shop in the pool `lan`, which has the label zone=a. */
function findCode(statuses: readonly object[], specs: readonly object[]): string | undefined {
  const service = buildMetadata('shop', { app: 'shop' }, { 'metallb.io/ip-allocated-from-pool': 'lan' })
  return findWithdrawalProblem(service, {
    advertisements: specs.map((spec) =>
      parseAdvertisementScope({ apiVersion: '', kind: '', metadata: buildMetadata('ad'), spec }),
    ),
    pools: new Map([['lan', { metadata: buildMetadata('lan', { zone: 'a' }) }]]),
    sessions: findWorstSessions(statuses.map((status) => checkSession({ ...UP, ...status }))),
  })?.code
}

const TO_TOR = { peers: ['tor'] }
const select = (matchLabels: object) => [{ matchLabels }]
const ADVERTISEMENTS: readonly (readonly [name: string, specs: readonly object[], reachesSlowPeer: boolean])[] = [
  ['to all peers', [{}], true],
  ['to the fast peer only', [TO_TOR], false],
  ['another pool goes to all peers', [TO_TOR, { ipAddressPools: ['other'] }], false],
  ['our pool goes to the slow peer, too', [TO_TOR, { ipAddressPools: ['lan'], peers: ['slow'] }], true],
  ['our pool is selected by label', [TO_TOR, { ipAddressPoolSelectors: select({ zone: 'a' }) }], true],
  ['another pool is selected by label', [TO_TOR, { ipAddressPoolSelectors: select({ zone: 'b' }) }], false],
  ['our Service is selected', [TO_TOR, { serviceSelectors: select({ app: 'shop' }) }], true],
  ['other Services are selected', [TO_TOR, { serviceSelectors: select({ app: 'blog' }) }], false],
  ['a peer may have been renamed', [{ peers: ['tor', 'former'] }], true],
  ['none can be read', [], true],
]
for (const [name, specs, reachesSlowPeer] of ADVERTISEMENTS) {
  test(`findWithdrawalProblem counts the peers that get the Service: ${name}`, () => {
    assert.equal(findCode([BFD, { bgpPeer: 'slow' }], specs), reachesSlowPeer ? 'slowWithdrawal' : undefined)
  })
}

test('findWithdrawalProblem finds none only if a session is established, and all established ones are known to be fast', () => {
  const kinds = { fast: BFD, slow: {}, unknown: { holdTime: '' }, down: { bgpStatus: 'Active' } }
  const session = fc.record({
    kind: fc.constantFrom('fast', 'fast', 'slow', 'unknown', 'down'),
    node: fc.constantFrom('n1', 'n2', 'n3'),
    bgpPeer: fc.constantFrom('tor', 'spine'),
  })
  const property = fc.property(fc.array(session, { maxLength: 5 }), (sessions) => {
    const has = (wanted: string) => sessions.some(({ kind }) => kind === wanted)
    const unlessSlow = has('unknown') || !has('fast') ? 'withdrawalUnknown' : undefined
    const statuses = sessions.map(({ kind, ...place }) => ({ ...kinds[kind], ...place }))
    assert.equal(findCode(statuses, [{}]), has('slow') ? 'slowWithdrawal' : unlessSlow)
  })
  fc.assert(property)
})
