// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BfdEvent, createInitialBfdState, stepBfdSession } from './fsm.ts'
import { describeDownReason } from './shared-session.ts'
import type { BfdRemoteParameters, BfdStateVariables } from './state.ts'

const remote: BfdRemoteParameters = {
  desiredMinTxUs: 300_000,
  requiredMinRxUs: 300_000,
  detectMult: 3,
  requiredMinEchoRxUs: 0,
  diag: 'none',
  demand: false,
  controlPlaneIndependent: false,
}
const makeUpSession = (fields: Partial<BfdStateVariables> = {}): BfdStateVariables => ({
  ...createInitialBfdState(1, remote, { passive: false, echoUs: 50_000 }),
  state: 'Up',
  remoteId: 7,
  remoteState: 'Up',
  remote,
  ...fields,
})
const makePacketEvent = (fields: object): BfdEvent => ({
  type: 'packet',
  packet: { ...remote, state: 'Down', poll: false, final: false, myId: 7, yourId: 1, ...fields },
})
const echoing = makeUpSession({ remote: { ...remote, requiredMinEchoRxUs: 20_000 } })

const CASES: readonly (readonly [BfdStateVariables, BfdEvent, string])[] = [
  [makeUpSession(), { type: 'detectExpired' }, 'no packet received for 900 ms (Control Detection Time Expired)'],
  [
    makeUpSession({ remote: { ...remote, desiredMinTxUs: 1 }, timers: { ...remote, requiredMinRxUs: 33_333 } }),
    { type: 'detectExpired' },
    'no packet received for 100 ms (Control Detection Time Expired)',
  ],
  [echoing, { type: 'echoExpired', neverReturned: false }, 'no echo packet returned for 150 ms (Echo Function Failed)'],
  [echoing, { type: 'detectExpired' }, 'no packet received for 3000 ms (Control Detection Time Expired)'],
  [
    makeUpSession(),
    makePacketEvent({ diag: 'timeExpired' }),
    'the peer signaled Down (Control Detection Time Expired)',
  ],
  [makeUpSession(), makePacketEvent({ diag: 'reserved' }), 'the peer signaled Down (unknown diagnostic code)'],
  [makeUpSession(), makePacketEvent({}), 'the peer signaled Down without a diagnostic, as it does after a restart'],
  [
    makeUpSession(),
    makePacketEvent({ state: 'AdminDown', diag: 'adminDown' }),
    'the peer has disabled BFD (Administratively Down)',
  ],
]
for (const [before, event, reason] of CASES) {
  test(reason, () => assert.equal(describeDownReason(before, stepBfdSession(before, event)[0]), reason))
}
