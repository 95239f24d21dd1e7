// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BfdControlPacket, BfdState } from './codec.ts'
import { type BfdEvent, buildControlPacket, createInitialBfdState, isPacketFromPeer, stepBfdSession } from './fsm.ts'
import type { BfdRemoteParameters, BfdRole, BfdStateVariables, BfdTimers } from './state.ts'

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
const MATRIX: [BfdState, [BfdState, BfdState, BfdState, BfdState]][] = [
  ['AdminDown', ['AdminDown', 'AdminDown', 'AdminDown', 'AdminDown']],
  ['Down', ['Down', 'Init', 'Up', 'Down']],
  ['Init', ['Down', 'Init', 'Up', 'Up']],
  ['Up', ['Down', 'Down', 'Up', 'Up']],
]
for (const [localState, row] of MATRIX) {
  for (const [column, received] of STATES.entries()) {
    test(`BFD FSM in state ${localState} receives state ${received}: next state is ${row[column]}`, () => {
      assert.equal(stepBfdSession(makeSession(localState), makePacketEvent(received))[0].state, row[column])
    })
  }
}

// The full transition table of RFC 5880 §6.8.4 and §6.8.16. Rows are local states; columns are detection time expiry,
// administrative disable and administrative enable.
const EVENT_MATRIX: [BfdState, [BfdState, BfdState, BfdState]][] = [
  ['AdminDown', ['AdminDown', 'AdminDown', 'Down']],
  ['Down', ['Down', 'AdminDown', 'Down']],
  ['Init', ['Down', 'AdminDown', 'Init']],
  ['Up', ['Down', 'AdminDown', 'Up']],
]
const EVENTS: BfdEvent[] = [
  { type: 'detectExpired' },
  { type: 'admin', enabled: false },
  { type: 'admin', enabled: true },
]
for (const [localState, row] of EVENT_MATRIX) {
  for (const [column, event] of EVENTS.entries()) {
    test(`BFD FSM in state ${localState} handles event ${JSON.stringify(event)}: next state is ${row[column]}`, () => {
      assert.equal(stepBfdSession(makeSession(localState), event)[0].state, row[column])
    })
  }
}

// Received packets with matching discriminators (local 1, remote 7), without the local discriminator, and with a
// changed remote discriminator.
const SPOOFING_CASES: [BfdState, BfdState, { yourId?: number; myId?: number }, boolean][] = [
  ['Up', 'Down', {}, true],
  ['Up', 'Down', { yourId: 0 }, false],
  ['Up', 'Down', { yourId: 0, myId: 8 }, false],
  ['Up', 'Down', { myId: 8 }, false],
  ['Up', 'Up', { myId: 8 }, false],
  ['Up', 'AdminDown', {}, true],
  ['Up', 'AdminDown', { yourId: 0 }, false],
  ['Init', 'Down', { yourId: 0, myId: 8 }, true],
  ['Init', 'AdminDown', { yourId: 0 }, false],
  ['Init', 'Up', { myId: 8 }, true],
  ['Down', 'Down', { yourId: 0 }, true],
]
for (const [localState, received, fields, expected] of SPOOFING_CASES) {
  test(`BFD spoofing check in state ${localState}, received state ${received} with ${JSON.stringify(fields)}: packet ${expected ? 'counts' : 'may be spoofed'}`, () => {
    const event = makePacketEvent(received, fields)
    assert.equal(event.type === 'packet' && isPacketFromPeer(makeSession(localState), event.packet), expected)
  })
}

const remoteCleared = { remoteId: 0, remote: null, remoteState: 'Down' } as const
const faster: BfdTimers = { ...timers, desiredMinTxUs: 50 * MS }
const echo: BfdRole = { passive: false, echoUs: 50 * MS }
const echoCapable: BfdRemoteParameters = { ...remoteParameters, requiredMinEchoRxUs: 20 * MS }
/** Timers advertised while the echo function is active. */
const slowed: BfdTimers = { ...timers, requiredMinRxUs: 1000 * MS }
const CASES: [string, BfdStateVariables, BfdEvent, BfdStateVariables, boolean][] = [
  ['BFD FSM is unchanged by a repeated packet', makeSession('Up'), makePacketEvent('Up'), makeSession('Up'), false],
  [
    'BFD FSM records the timers that the peer advertises',
    makeSession('Up'),
    makePacketEvent('Up', { detectMult: 9, desiredMinTxUs: 5 }),
    makeSession('Up', { remote: { ...remoteParameters, detectMult: 9, desiredMinTxUs: 5 } }),
    false,
  ],
  ['BFD FSM answers a Poll', makeSession('Up'), makePacketEvent('Up', { poll: true }), makeSession('Up'), true],
  [
    "BFD FSM moves to Init on the peer's first packet",
    createInitialBfdState(1, timers),
    makePacketEvent('Down', { yourId: 0 }),
    makeSession('Init', { remoteState: 'Down' }),
    false,
  ],
  [
    'BFD FSM starts a poll sequence on reaching Up, to speed up transmission',
    makeSession('Init'),
    makePacketEvent('Up', { poll: true }),
    makeSession('Up', { polling: true }),
    true,
  ],
  [
    'BFD FSM ends the poll sequence on a Final',
    makeSession('Up', { polling: true }),
    makePacketEvent('Up', { final: true }),
    makeSession('Up'),
    false,
  ],
  [
    'BFD FSM keeps polling after a packet without the Final bit',
    makeSession('Up', { polling: true, previousTimers: timers }),
    makePacketEvent('Up'),
    makeSession('Up', { polling: true, previousTimers: timers }),
    false,
  ],
  [
    'BFD FSM goes Down and stops polling when the peer signals Down',
    makeSession('Up', { polling: true }),
    makePacketEvent('Down'),
    makeSession('Down', { diag: 'neighborDown', remoteState: 'Down' }),
    false,
  ],
  [
    'BFD FSM goes Down when the peer signals AdminDown',
    makeSession('Up'),
    makePacketEvent('AdminDown', { diag: 'adminDown' }),
    makeSession('Down', {
      diag: 'neighborDown',
      remoteState: 'AdminDown',
      remote: { ...remoteParameters, diag: 'adminDown' },
    }),
    false,
  ],
  [
    'BFD FSM goes Down and clears the remote state when the detection time expires',
    makeSession('Up'),
    { type: 'detectExpired' },
    makeSession('Down', { diag: 'timeExpired', ...remoteCleared }),
    false,
  ],
  [
    'BFD FSM only clears the remote state when the detection time expires in state Down',
    makeSession('Down', { diag: 'neighborDown' }),
    { type: 'detectExpired' },
    makeSession('Down', { diag: 'neighborDown', ...remoteCleared }),
    false,
  ],
  [
    'BFD FSM enters AdminDown with the matching diagnostic when disabled',
    makeSession('Up'),
    { type: 'admin', enabled: false },
    makeSession('AdminDown', { diag: 'adminDown', remoteState: 'Up' }),
    false,
  ],
  [
    'BFD FSM does not answer a Poll in state AdminDown',
    makeSession('AdminDown'),
    makePacketEvent('Up', { poll: true }),
    makeSession('AdminDown'),
    false,
  ],
  [
    'BFD FSM ignores enabling a session that is already enabled',
    makeSession('Up'),
    { type: 'admin', enabled: true },
    makeSession('Up'),
    false,
  ],
  [
    'BFD FSM negotiates changed intervals with a poll sequence while Up, keeping the previous timers meanwhile',
    makeSession('Up'),
    { type: 'configure', timers: faster },
    makeSession('Up', { timers: faster, polling: true, previousTimers: timers }),
    false,
  ],
  [
    'BFD FSM keeps the last acknowledged timers if the intervals change again before the Final',
    makeSession('Up', { timers: faster, polling: true, previousTimers: timers }),
    { type: 'configure', timers: { ...faster, requiredMinRxUs: 1 } },
    makeSession('Up', { timers: { ...faster, requiredMinRxUs: 1 }, polling: true, previousTimers: timers }),
    false,
  ],
  [
    'BFD FSM changes the detect multiplier without a poll sequence',
    makeSession('Up'),
    { type: 'configure', timers: { ...timers, detectMult: 9 } },
    makeSession('Up', { timers: { ...timers, detectMult: 9 } }),
    false,
  ],
  [
    'BFD FSM changes intervals without a poll sequence while Down',
    makeSession('Down'),
    { type: 'configure', timers: faster },
    makeSession('Down', { timers: faster }),
    false,
  ],
  [
    "BFD FSM records the peer's C bit, D bit, diagnostic and echo interval",
    makeSession('Up'),
    makePacketEvent('Up', { controlPlaneIndependent: true, demand: true, diag: 'pathDown', requiredMinEchoRxUs: 5 }),
    makeSession('Up', {
      remote: {
        ...remoteParameters,
        controlPlaneIndependent: true,
        demand: true,
        diag: 'pathDown',
        requiredMinEchoRxUs: 5,
      },
    }),
    false,
  ],
  [
    "BFD FSM polls to lower the peer's transmit rate once the peer accepts echo packets",
    makeSession('Up', { role: echo }),
    makePacketEvent('Up', { ...echoCapable }),
    makeSession('Up', { role: echo, remote: echoCapable, polling: true, previousTimers: timers }),
    false,
  ],
  [
    "BFD FSM polls to restore the peer's transmit rate when the peer stops accepting echo packets",
    makeSession('Up', { role: echo, remote: echoCapable }),
    makePacketEvent('Up'),
    makeSession('Up', { role: echo, polling: true, previousTimers: slowed }),
    false,
  ],
  [
    'BFD FSM starts a poll sequence when the echo function is enabled locally',
    makeSession('Up', { remote: echoCapable }),
    { type: 'configure', timers, role: echo },
    makeSession('Up', { role: echo, remote: echoCapable, polling: true, previousTimers: timers }),
    false,
  ],
  [
    'BFD FSM negotiates both intervals in one poll sequence when it comes Up with echo enabled',
    makeSession('Init', { role: echo, remote: echoCapable }),
    makePacketEvent('Up', { ...echoCapable }),
    makeSession('Up', { role: echo, remote: echoCapable, polling: true }),
    false,
  ],
  [
    'BFD FSM goes Down but keeps the remote state when echo packets stop returning',
    makeSession('Up', { role: echo, remote: echoCapable }),
    { type: 'echoExpired', neverReturned: false },
    makeSession('Down', { role: echo, remote: echoCapable, remoteState: 'Up', diag: 'echoFailed' }),
    false,
  ],
  [
    'BFD FSM disables echo and restores the control packet rate if no echo packet ever returned',
    makeSession('Up', { role: echo, remote: echoCapable }),
    { type: 'echoExpired', neverReturned: true },
    makeSession('Up', {
      role: echo,
      remote: echoCapable,
      echoUnsupported: true,
      polling: true,
      previousTimers: slowed,
    }),
    false,
  ],
  [
    'BFD FSM re-enables an unsupported echo function for the next time the session comes Up',
    makeSession('Up', { role: echo, remote: echoCapable, echoUnsupported: true }),
    { type: 'detectExpired' },
    makeSession('Down', { role: echo, diag: 'timeExpired', ...remoteCleared }),
    false,
  ],
  [
    'BFD FSM ignores an echo timeout in state Down',
    makeSession('Down', { role: echo }),
    { type: 'echoExpired', neverReturned: false },
    makeSession('Down', { role: echo }),
    false,
  ],
  [
    'BFD FSM changes to the passive role without a poll sequence',
    makeSession('Up'),
    { type: 'configure', timers, role: { passive: true, echoUs: 0 } },
    makeSession('Up', { role: { passive: true, echoUs: 0 } }),
    false,
  ],
]
for (const [name, before, event, after, isPolled] of CASES) {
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

test('buildControlPacket never sets the C or D bit, even if the peer does', () => {
  for (const state of STATES) {
    const demanding = makeSession(state, {
      remote: { ...remoteParameters, demand: true, controlPlaneIndependent: true },
    })
    const { demand, controlPlaneIndependent } = buildControlPacket(demanding)
    assert.deepEqual([demand, controlPlaneIndependent], [false, false])
  }
})
