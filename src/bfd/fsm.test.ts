// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BfdControlPacket, BfdState } from './codec.ts'
import {
  type BfdEvent,
  buildControlPacket,
  createInitialBfdState,
  passesBfdSpoofingCheck,
  stepBfdSession,
} from './fsm.ts'
import type { BfdRemoteParameters, BfdRole, BfdStateVariables, BfdTimers } from './state-variables.ts'

const MS = 1000
const timers: BfdTimers = { desiredMinTxUs: 100 * MS, requiredMinRxUs: 100 * MS, detectMult: 4 }
const remoteParameters: BfdRemoteParameters = {
  desiredMinTxUs: 50 * MS,
  requiredMinRxUs: 60 * MS,
  detectMult: 3,
  requiredMinEchoRxUs: 0,
  diag: 'none',
  demand: false,
  controlPlaneIndependent: false,
}
const makeSession = (state: BfdState, fields: Partial<BfdStateVariables> = {}): BfdStateVariables => ({
  ...createInitialBfdState(1, timers),
  state,
  remoteId: 7,
  remoteState: state === 'Up' ? 'Up' : 'Down',
  remote: remoteParameters,
  ...fields,
})
const makePacketEvent = (state: BfdState, fields: Partial<BfdControlPacket> = {}): BfdEvent => ({
  type: 'packet',
  packet: {
    state,
    poll: false,
    final: false,
    myId: 7,
    yourId: 1,
    ...remoteParameters,
    ...fields,
  },
})
const STATES = ['AdminDown', 'Down', 'Init', 'Up'] as const

// The full transition table of RFC 5880 §6.8.6. Rows are local states; columns are the received states AdminDown, Down,
// Init and Up.
const MATRIX: Readonly<{ localState: BfdState; nextStates: [BfdState, BfdState, BfdState, BfdState] }>[] = [
  { localState: 'AdminDown', nextStates: ['AdminDown', 'AdminDown', 'AdminDown', 'AdminDown'] },
  { localState: 'Down', nextStates: ['Down', 'Init', 'Up', 'Down'] },
  { localState: 'Init', nextStates: ['Down', 'Init', 'Up', 'Up'] },
  { localState: 'Up', nextStates: ['Down', 'Down', 'Up', 'Up'] },
]
for (const { localState, nextStates } of MATRIX) {
  for (const [column, received] of STATES.entries()) {
    test(`BFD FSM in state ${localState} receives state ${received}: next state is ${nextStates[column]}`, () => {
      assert.equal(stepBfdSession(makeSession(localState), makePacketEvent(received))[0].state, nextStates[column])
    })
  }
}

// The full transition table of RFC 5880 §6.8.4 and §6.8.16. Rows are local states; columns are detection time expiry,
// administrative disable and administrative enable.
const EVENT_MATRIX: Readonly<{ localState: BfdState; nextStates: [BfdState, BfdState, BfdState] }>[] = [
  { localState: 'AdminDown', nextStates: ['AdminDown', 'AdminDown', 'Down'] },
  { localState: 'Down', nextStates: ['Down', 'AdminDown', 'Down'] },
  { localState: 'Init', nextStates: ['Down', 'AdminDown', 'Init'] },
  { localState: 'Up', nextStates: ['Down', 'AdminDown', 'Up'] },
]
const EVENTS: BfdEvent[] = [
  { type: 'detectExpired' },
  { type: 'admin', enabled: false },
  { type: 'admin', enabled: true },
]
for (const { localState, nextStates } of EVENT_MATRIX) {
  for (const [column, event] of EVENTS.entries()) {
    test(`BFD FSM in state ${localState} handles event ${JSON.stringify(event)}: next state is ${nextStates[column]}`, () => {
      assert.equal(stepBfdSession(makeSession(localState), event)[0].state, nextStates[column])
    })
  }
}

// Received packets with matching discriminators (local 1, remote 7), without the local discriminator, and with a
// changed remote discriminator.
const SPOOFING_CASES: Readonly<{
  localState: BfdState
  received: BfdState
  fields: { yourId?: number; myId?: number }
  expected: boolean
}>[] = [
  { localState: 'Up', received: 'Down', fields: {}, expected: true },
  { localState: 'Up', received: 'Down', fields: { yourId: 0 }, expected: false },
  { localState: 'Up', received: 'Down', fields: { yourId: 0, myId: 8 }, expected: false },
  { localState: 'Up', received: 'Down', fields: { myId: 8 }, expected: false },
  { localState: 'Up', received: 'Up', fields: { myId: 8 }, expected: false },
  { localState: 'Up', received: 'AdminDown', fields: {}, expected: true },
  { localState: 'Up', received: 'AdminDown', fields: { yourId: 0 }, expected: false },
  { localState: 'Init', received: 'Down', fields: { yourId: 0, myId: 8 }, expected: true },
  { localState: 'Init', received: 'AdminDown', fields: { yourId: 0 }, expected: false },
  { localState: 'Init', received: 'Up', fields: { myId: 8 }, expected: true },
  { localState: 'Down', received: 'Down', fields: { yourId: 0 }, expected: true },
]
for (const { localState, received, fields, expected } of SPOOFING_CASES) {
  test(`a BFD packet with state ${received} and ${JSON.stringify(fields)}, received in state ${localState}, ${expected ? 'counts' : 'may be spoofed'}`, () => {
    const event = makePacketEvent(received, fields)
    assert.equal(event.type === 'packet' && passesBfdSpoofingCheck(makeSession(localState), event.packet), expected)
  })
}

const remoteCleared = { remoteId: 0, remote: null, remoteState: 'Down' } as const
const faster: BfdTimers = { ...timers, desiredMinTxUs: 50 * MS }
const echo: BfdRole = { passive: false, echoUs: 50 * MS }
const echoCapable: BfdRemoteParameters = { ...remoteParameters, requiredMinEchoRxUs: 20 * MS }
/** Timers advertised while the echo function is active. */
const slowed: BfdTimers = { ...timers, requiredMinRxUs: 1000 * MS }
const CASES: Readonly<{
  name: string
  before: BfdStateVariables
  event: BfdEvent
  after: BfdStateVariables
  isPolled: boolean
}>[] = [
  {
    name: 'BFD FSM is unchanged by a repeated packet',
    before: makeSession('Up'),
    event: makePacketEvent('Up'),
    after: makeSession('Up'),
    isPolled: false,
  },
  {
    name: 'BFD FSM records the timers that the peer advertises',
    before: makeSession('Up'),
    event: makePacketEvent('Up', { detectMult: 9, desiredMinTxUs: 5 }),
    after: makeSession('Up', { remote: { ...remoteParameters, detectMult: 9, desiredMinTxUs: 5 } }),
    isPolled: false,
  },
  {
    name: 'BFD FSM answers a Poll',
    before: makeSession('Up'),
    event: makePacketEvent('Up', { poll: true }),
    after: makeSession('Up'),
    isPolled: true,
  },
  {
    name: "BFD FSM moves to Init on the peer's first packet",
    before: createInitialBfdState(1, timers),
    event: makePacketEvent('Down', { yourId: 0 }),
    after: makeSession('Init', { remoteState: 'Down' }),
    isPolled: false,
  },
  {
    name: 'BFD FSM starts a poll sequence on reaching Up, to speed up transmission',
    before: makeSession('Init'),
    event: makePacketEvent('Up', { poll: true }),
    after: makeSession('Up', { polling: true }),
    isPolled: true,
  },
  {
    name: 'BFD FSM ends the poll sequence on a Final',
    before: makeSession('Up', { polling: true }),
    event: makePacketEvent('Up', { final: true }),
    after: makeSession('Up'),
    isPolled: false,
  },
  {
    name: 'BFD FSM keeps polling after a packet without the Final bit',
    before: makeSession('Up', { polling: true, previousTimers: timers }),
    event: makePacketEvent('Up'),
    after: makeSession('Up', { polling: true, previousTimers: timers }),
    isPolled: false,
  },
  {
    name: 'BFD FSM goes Down and stops polling when the peer signals Down',
    before: makeSession('Up', { polling: true }),
    event: makePacketEvent('Down'),
    after: makeSession('Down', { diag: 'neighborDown', remoteState: 'Down' }),
    isPolled: false,
  },
  {
    name: 'BFD FSM goes Down when the peer signals AdminDown',
    before: makeSession('Up'),
    event: makePacketEvent('AdminDown', { diag: 'adminDown' }),
    after: makeSession('Down', {
      diag: 'neighborDown',
      remoteState: 'AdminDown',
      remote: { ...remoteParameters, diag: 'adminDown' },
    }),
    isPolled: false,
  },
  {
    name: 'BFD FSM goes Down and clears the remote state when the detection time expires',
    before: makeSession('Up'),
    event: { type: 'detectExpired' },
    after: makeSession('Down', { diag: 'timeExpired', ...remoteCleared }),
    isPolled: false,
  },
  {
    name: 'BFD FSM only clears the remote state when the detection time expires in state Down',
    before: makeSession('Down', { diag: 'neighborDown' }),
    event: { type: 'detectExpired' },
    after: makeSession('Down', { diag: 'neighborDown', ...remoteCleared }),
    isPolled: false,
  },
  {
    name: 'BFD FSM enters AdminDown with the matching diagnostic when disabled',
    before: makeSession('Up'),
    event: { type: 'admin', enabled: false },
    after: makeSession('AdminDown', { diag: 'adminDown', remoteState: 'Up' }),
    isPolled: false,
  },
  {
    name: 'BFD FSM does not answer a Poll in state AdminDown',
    before: makeSession('AdminDown'),
    event: makePacketEvent('Up', { poll: true }),
    after: makeSession('AdminDown'),
    isPolled: false,
  },
  {
    name: 'BFD FSM ignores enabling a session that is already enabled',
    before: makeSession('Up'),
    event: { type: 'admin', enabled: true },
    after: makeSession('Up'),
    isPolled: false,
  },
  {
    name: 'BFD FSM negotiates changed intervals with a poll sequence while Up, keeping the previous timers meanwhile',
    before: makeSession('Up'),
    event: { type: 'configure', timers: faster },
    after: makeSession('Up', { timers: faster, polling: true, previousTimers: timers }),
    isPolled: false,
  },
  {
    name: 'BFD FSM keeps the last acknowledged timers if the intervals change again before the Final',
    before: makeSession('Up', { timers: faster, polling: true, previousTimers: timers }),
    event: { type: 'configure', timers: { ...faster, requiredMinRxUs: 1 } },
    after: makeSession('Up', { timers: { ...faster, requiredMinRxUs: 1 }, polling: true, previousTimers: timers }),
    isPolled: false,
  },
  {
    name: 'BFD FSM changes the detect multiplier without a poll sequence',
    before: makeSession('Up'),
    event: { type: 'configure', timers: { ...timers, detectMult: 9 } },
    after: makeSession('Up', { timers: { ...timers, detectMult: 9 } }),
    isPolled: false,
  },
  {
    name: 'BFD FSM changes intervals without a poll sequence while Down',
    before: makeSession('Down'),
    event: { type: 'configure', timers: faster },
    after: makeSession('Down', { timers: faster }),
    isPolled: false,
  },
  {
    name: "BFD FSM records the peer's C bit, D bit, diagnostic and echo interval",
    before: makeSession('Up'),
    event: makePacketEvent('Up', {
      controlPlaneIndependent: true,
      demand: true,
      diag: 'pathDown',
      requiredMinEchoRxUs: 5,
    }),
    after: makeSession('Up', {
      remote: {
        ...remoteParameters,
        controlPlaneIndependent: true,
        demand: true,
        diag: 'pathDown',
        requiredMinEchoRxUs: 5,
      },
    }),
    isPolled: false,
  },
  {
    name: "BFD FSM polls to lower the peer's transmit rate once the peer accepts echo packets",
    before: makeSession('Up', { role: echo }),
    event: makePacketEvent('Up', { ...echoCapable }),
    after: makeSession('Up', { role: echo, remote: echoCapable, polling: true, previousTimers: timers }),
    isPolled: false,
  },
  {
    name: "BFD FSM polls to restore the peer's transmit rate when the peer stops accepting echo packets",
    before: makeSession('Up', { role: echo, remote: echoCapable }),
    event: makePacketEvent('Up'),
    after: makeSession('Up', { role: echo, polling: true, previousTimers: slowed }),
    isPolled: false,
  },
  {
    name: 'BFD FSM starts a poll sequence when the echo function is enabled locally',
    before: makeSession('Up', { remote: echoCapable }),
    event: { type: 'configure', timers, role: echo },
    after: makeSession('Up', { role: echo, remote: echoCapable, polling: true, previousTimers: timers }),
    isPolled: false,
  },
  {
    name: 'BFD FSM negotiates both intervals in one poll sequence when it comes Up with echo enabled',
    before: makeSession('Init', { role: echo, remote: echoCapable }),
    event: makePacketEvent('Up', { ...echoCapable }),
    after: makeSession('Up', { role: echo, remote: echoCapable, polling: true }),
    isPolled: false,
  },
  {
    name: 'BFD FSM goes Down but keeps the remote state when echo packets stop returning',
    before: makeSession('Up', { role: echo, remote: echoCapable }),
    event: { type: 'echoExpired', neverReturned: false },
    after: makeSession('Down', { role: echo, remote: echoCapable, remoteState: 'Up', diag: 'echoFailed' }),
    isPolled: false,
  },
  {
    name: 'BFD FSM disables echo and restores the control packet rate if no echo packet ever returned',
    before: makeSession('Up', { role: echo, remote: echoCapable }),
    event: { type: 'echoExpired', neverReturned: true },
    after: makeSession('Up', {
      role: echo,
      remote: echoCapable,
      echoUnsupported: true,
      polling: true,
      previousTimers: slowed,
    }),
    isPolled: false,
  },
  {
    name: 'BFD FSM re-enables an unsupported echo function for the next time the session comes Up',
    before: makeSession('Up', { role: echo, remote: echoCapable, echoUnsupported: true }),
    event: { type: 'detectExpired' },
    after: makeSession('Down', { role: echo, diag: 'timeExpired', ...remoteCleared }),
    isPolled: false,
  },
  {
    name: 'BFD FSM ignores an echo timeout in state Down',
    before: makeSession('Down', { role: echo }),
    event: { type: 'echoExpired', neverReturned: false },
    after: makeSession('Down', { role: echo }),
    isPolled: false,
  },
  {
    name: 'BFD FSM changes to the passive role without a poll sequence',
    before: makeSession('Up'),
    event: { type: 'configure', timers, role: { passive: true, echoUs: 0 } },
    after: makeSession('Up', { role: { passive: true, echoUs: 0 } }),
    isPolled: false,
  },
]
for (const { name, before, event, after, isPolled } of CASES) {
  test(name, () => assert.deepEqual(stepBfdSession(before, event), [after, isPolled]))
}

/** Returns the state of `receiver` after a packet from `sender`, which has the Final bit set if `isFinal` is true. */
function deliver(receiver: BfdStateVariables, sender: BfdStateVariables, isFinal: boolean): BfdStateVariables {
  const received = { ...buildControlPacket(sender), final: isFinal, poll: !isFinal && sender.polling }
  return stepBfdSession(receiver, { type: 'packet', packet: received })[0]
}

test('two BFD sessions that start simultaneously are Up after two exchanges and have negotiated intervals after four', () => {
  let [a, b] = [createInitialBfdState(1, timers), createInitialBfdState(2, remoteParameters)]
  for (let exchange = 0; exchange < 2; exchange++) [a, b] = [deliver(a, b, false), deliver(b, a, false)]
  assert.deepEqual([a.state, b.state], ['Up', 'Up'])
  ;[a, b] = [deliver(a, b, false), deliver(b, a, false)]
  assert.deepEqual([a.polling, b.polling], [true, true])
  ;[a, b] = [deliver(a, b, true), deliver(b, a, true)]
  assert.deepEqual([a.polling, b.polling], [false, false])
  assert.deepEqual(a.remote, remoteParameters)
})

test('BFD FSM goes Down when the peer restarts with a new discriminator, and comes Up with the new one', () => {
  const [down] = stepBfdSession(makeSession('Up'), makePacketEvent('Down', { myId: 8, yourId: 0 }))
  assert.deepEqual([down.state, down.diag, down.remoteId], ['Down', 'neighborDown', 8])
  const [init] = stepBfdSession(down, makePacketEvent('Down', { myId: 8, yourId: 1 }))
  assert.deepEqual([init.state, stepBfdSession(init, makePacketEvent('Init', { myId: 8 }))[0].state], ['Init', 'Up'])
})

test('a BFD control packet never has the Control Plane Independent or Demand bit set, even if the peer sets it', () => {
  for (const state of STATES) {
    const demanding = makeSession(state, {
      remote: { ...remoteParameters, demand: true, controlPlaneIndependent: true },
    })
    const { demand, controlPlaneIndependent } = buildControlPacket(demanding)
    assert.deepEqual([demand, controlPlaneIndependent], [false, false])
  }
})
