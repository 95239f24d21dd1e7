// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BfdEvent, createInitialBfdState, stepBfdSession } from './fsm.ts'
import { describeDownReason } from './shared-session.ts'
import type { BfdRemoteParameters, BfdStateVariables } from './state-variables.ts'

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

const CASES: readonly Readonly<{ before: BfdStateVariables; event: BfdEvent; reason: string }>[] = [
  {
    before: makeUpSession(),
    event: { type: 'detectExpired' },
    reason: 'no packet received for 900 ms (Control Detection Time Expired)',
  },
  {
    before: makeUpSession({ remote: { ...remote, desiredMinTxUs: 1 }, timers: { ...remote, requiredMinRxUs: 33_333 } }),
    event: { type: 'detectExpired' },
    reason: 'no packet received for 100 ms (Control Detection Time Expired)',
  },
  {
    before: echoing,
    event: { type: 'echoExpired', neverReturned: false },
    reason: 'no echo packet returned for 150 ms (Echo Function Failed)',
  },
  {
    before: echoing,
    event: { type: 'detectExpired' },
    reason: 'no packet received for 3000 ms (Control Detection Time Expired)',
  },
  {
    before: makeUpSession(),
    event: makePacketEvent({ diag: 'timeExpired' }),
    reason: 'the peer signaled Down (Control Detection Time Expired)',
  },
  {
    before: makeUpSession(),
    event: makePacketEvent({ diag: 'reserved' }),
    reason: 'the peer signaled Down (unknown diagnostic code)',
  },
  {
    before: makeUpSession(),
    event: makePacketEvent({}),
    reason: 'the peer signaled Down without a diagnostic, as it does after a restart',
  },
  {
    before: makeUpSession(),
    event: makePacketEvent({ state: 'AdminDown', diag: 'adminDown' }),
    reason: 'the peer has disabled BFD (Administratively Down)',
  },
]
for (const { before, event, reason } of CASES) {
  test(reason, () => assert.equal(describeDownReason(before, stepBfdSession(before, event)[0]), reason))
}
