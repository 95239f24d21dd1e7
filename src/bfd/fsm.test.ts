// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BfdState, ControlPacket } from './codec.ts'
import { type BfdEvent, initialSession, isProven, packetOf, step } from './fsm.ts'
import type { BfdTimers, BfdVariables, Remote, Role } from './state.ts'

const MS = 1000
const timers: BfdTimers = { desiredMinTxUs: 100 * MS, requiredMinRxUs: 100 * MS, detectMult: 4 }
const theirs: Remote = {
  desiredMinTxUs: 50 * MS,
  requiredMinRxUs: 60 * MS,
  detectMult: 3,
  requiredMinEchoRxUs: 0,
  diag: 'none',
  demand: false,
  controlPlaneIndependent: false,
}
const session = (state: BfdState, fields: Partial<BfdVariables> = {}): BfdVariables => ({
  ...initialSession(1, timers),
  state,
  remoteId: 7,
  remoteState: state === 'Up' ? 'Up' : 'Down',
  remote: theirs,
  ...fields,
})
const packet = (state: BfdState, fields: Partial<ControlPacket> = {}): BfdEvent => ({
  type: 'packet',
  packet: {
    state,
    poll: false,
    final: false,
    myId: 7,
    yourId: 1,
    ...theirs,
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
for (const [ours, row] of MATRIX) {
  for (const [column, said] of STATES.entries()) {
    test(`BFD FSM in state ${ours} receives state ${said}: next state is ${row[column]}`, () => {
      assert.equal(step(session(ours), packet(said))[0].state, row[column])
    })
  }
}

// The full transition table of RFC 5880 §6.8.4 and §6.8.16. Rows are local states; columns are detection time expiry,
// administrative disable and administrative enable.
const OTHERS: [BfdState, [BfdState, BfdState, BfdState]][] = [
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
for (const [ours, row] of OTHERS) {
  for (const [column, event] of EVENTS.entries()) {
    test(`BFD FSM in state ${ours} handles event ${JSON.stringify(event)}: next state is ${row[column]}`, () => {
      assert.equal(step(session(ours), event)[0].state, row[column])
    })
  }
}

// Received packets with matching discriminators (local 1, remote 7), without the local discriminator, and with a
// changed remote discriminator.
const PROOFS: [BfdState, BfdState, { yourId?: number; myId?: number }, boolean][] = [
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
for (const [ours, said, fields, expected] of PROOFS) {
  test(`BFD spoofing check in state ${ours}, received state ${said} with ${JSON.stringify(fields)}: packet ${expected ? 'counts' : 'may be spoofed'}`, () => {
    const event = packet(said, fields)
    assert.equal(event.type === 'packet' && isProven(session(ours), event.packet), expected)
  })
}

const forgotten = { remoteId: 0, remote: null, remoteState: 'Down' } as const
const faster: BfdTimers = { ...timers, desiredMinTxUs: 50 * MS }
const echo: Role = { passive: false, echoUs: 50 * MS }
const inviting: Remote = { ...theirs, requiredMinEchoRxUs: 20 * MS }
/** Timers advertised while the echo function is active. */
const slowed: BfdTimers = { ...timers, requiredMinRxUs: 1000 * MS }
const CASES: [string, BfdVariables, BfdEvent, BfdVariables, boolean][] = [
  ['BFD FSM is unchanged by a repeated packet', session('Up'), packet('Up'), session('Up'), false],
  [
    'BFD FSM records the timers that the peer advertises',
    session('Up'),
    packet('Up', { detectMult: 9, desiredMinTxUs: 5 }),
    session('Up', { remote: { ...theirs, detectMult: 9, desiredMinTxUs: 5 } }),
    false,
  ],
  ['BFD FSM answers a Poll', session('Up'), packet('Up', { poll: true }), session('Up'), true],
  [
    "BFD FSM moves to Init on the peer's first packet",
    initialSession(1, timers),
    packet('Down', { yourId: 0 }),
    session('Init', { remoteState: 'Down' }),
    false,
  ],
  [
    'BFD FSM starts a poll sequence on reaching Up, to speed up transmission',
    session('Init'),
    packet('Up', { poll: true }),
    session('Up', { polling: true }),
    true,
  ],
  [
    'BFD FSM ends the poll sequence on a Final',
    session('Up', { polling: true }),
    packet('Up', { final: true }),
    session('Up'),
    false,
  ],
  [
    'BFD FSM keeps polling after a packet without the Final bit',
    session('Up', { polling: true, earlier: timers }),
    packet('Up'),
    session('Up', { polling: true, earlier: timers }),
    false,
  ],
  [
    'BFD FSM goes Down and stops polling when the peer signals Down',
    session('Up', { polling: true }),
    packet('Down'),
    session('Down', { diag: 'neighborDown', remoteState: 'Down' }),
    false,
  ],
  [
    'BFD FSM goes Down when the peer signals AdminDown',
    session('Up'),
    packet('AdminDown', { diag: 'adminDown' }),
    session('Down', { diag: 'neighborDown', remoteState: 'AdminDown', remote: { ...theirs, diag: 'adminDown' } }),
    false,
  ],
  [
    'BFD FSM goes Down and clears the remote state when the detection time expires',
    session('Up'),
    { type: 'detectExpired' },
    session('Down', { diag: 'timeExpired', ...forgotten }),
    false,
  ],
  [
    'BFD FSM only clears the remote state when the detection time expires in state Down',
    session('Down', { diag: 'neighborDown' }),
    { type: 'detectExpired' },
    session('Down', { diag: 'neighborDown', ...forgotten }),
    false,
  ],
  [
    'BFD FSM enters AdminDown with the matching diagnostic when disabled',
    session('Up'),
    { type: 'admin', enabled: false },
    session('AdminDown', { diag: 'adminDown', remoteState: 'Up' }),
    false,
  ],
  [
    'BFD FSM does not answer a Poll in state AdminDown',
    session('AdminDown'),
    packet('Up', { poll: true }),
    session('AdminDown'),
    false,
  ],
  [
    'BFD FSM ignores enabling a session that is already enabled',
    session('Up'),
    { type: 'admin', enabled: true },
    session('Up'),
    false,
  ],
  [
    'BFD FSM negotiates changed intervals with a poll sequence while Up, keeping the previous timers meanwhile',
    session('Up'),
    { type: 'configure', timers: faster },
    session('Up', { timers: faster, polling: true, earlier: timers }),
    false,
  ],
  [
    'BFD FSM keeps the last acknowledged timers if the intervals change again before the Final',
    session('Up', { timers: faster, polling: true, earlier: timers }),
    { type: 'configure', timers: { ...faster, requiredMinRxUs: 1 } },
    session('Up', { timers: { ...faster, requiredMinRxUs: 1 }, polling: true, earlier: timers }),
    false,
  ],
  [
    'BFD FSM changes the detect multiplier without a poll sequence',
    session('Up'),
    { type: 'configure', timers: { ...timers, detectMult: 9 } },
    session('Up', { timers: { ...timers, detectMult: 9 } }),
    false,
  ],
  [
    'BFD FSM changes intervals without a poll sequence while Down',
    session('Down'),
    { type: 'configure', timers: faster },
    session('Down', { timers: faster }),
    false,
  ],
  [
    "BFD FSM records the peer's C bit, D bit, diagnostic and echo interval",
    session('Up'),
    packet('Up', { controlPlaneIndependent: true, demand: true, diag: 'pathDown', requiredMinEchoRxUs: 5 }),
    session('Up', {
      remote: { ...theirs, controlPlaneIndependent: true, demand: true, diag: 'pathDown', requiredMinEchoRxUs: 5 },
    }),
    false,
  ],
  [
    "BFD FSM polls to lower the peer's transmit rate once the peer accepts echo packets",
    session('Up', { role: echo }),
    packet('Up', { ...inviting }),
    session('Up', { role: echo, remote: inviting, polling: true, earlier: timers }),
    false,
  ],
  [
    "BFD FSM polls to restore the peer's transmit rate when the peer stops accepting echo packets",
    session('Up', { role: echo, remote: inviting }),
    packet('Up'),
    session('Up', { role: echo, polling: true, earlier: slowed }),
    false,
  ],
  [
    'BFD FSM starts a poll sequence when the echo function is enabled locally',
    session('Up', { remote: inviting }),
    { type: 'configure', timers, role: echo },
    session('Up', { role: echo, remote: inviting, polling: true, earlier: timers }),
    false,
  ],
  [
    'BFD FSM negotiates both intervals in one poll sequence when it comes Up with echo enabled',
    session('Init', { role: echo, remote: inviting }),
    packet('Up', { ...inviting }),
    session('Up', { role: echo, remote: inviting, polling: true }),
    false,
  ],
  [
    'BFD FSM goes Down but keeps the remote state when echo packets stop returning',
    session('Up', { role: echo, remote: inviting }),
    { type: 'echoExpired', useless: false },
    session('Down', { role: echo, remote: inviting, remoteState: 'Up', diag: 'echoFailed' }),
    false,
  ],
  [
    'BFD FSM disables echo and restores the control packet rate if no echo packet ever returned',
    session('Up', { role: echo, remote: inviting }),
    { type: 'echoExpired', useless: true },
    session('Up', { role: echo, remote: inviting, echoUseless: true, polling: true, earlier: slowed }),
    false,
  ],
  [
    'BFD FSM re-enables an unsupported echo function for the next time the session comes Up',
    session('Up', { role: echo, remote: inviting, echoUseless: true }),
    { type: 'detectExpired' },
    session('Down', { role: echo, diag: 'timeExpired', ...forgotten }),
    false,
  ],
  [
    'BFD FSM ignores an echo timeout in state Down',
    session('Down', { role: echo }),
    { type: 'echoExpired', useless: false },
    session('Down', { role: echo }),
    false,
  ],
  [
    'BFD FSM changes to the passive role without a poll sequence',
    session('Up'),
    { type: 'configure', timers, role: { passive: true, echoUs: 0 } },
    session('Up', { role: { passive: true, echoUs: 0 } }),
    false,
  ],
]
for (const [name, before, event, after, isPolled] of CASES) {
  test(name, () => assert.deepEqual(step(before, event), [after, isPolled]))
}

/** Returns the state of `receiver` after a packet from `sender`, which has the Final bit set if `isFinal` is true. */
function hear(own: BfdVariables, other: BfdVariables, isAnswer: boolean): BfdVariables {
  const said = { ...packetOf(other), final: isAnswer, poll: !isAnswer && other.polling }
  return step(own, { type: 'packet', packet: said })[0]
}

test('two BFD sessions that start simultaneously are Up after two exchanges and have negotiated intervals after four', () => {
  let [a, b] = [initialSession(1, timers), initialSession(2, theirs)]
  for (let exchange = 0; exchange < 2; exchange++) [a, b] = [hear(a, b, false), hear(b, a, false)]
  assert.deepEqual([a.state, b.state], ['Up', 'Up'])
  ;[a, b] = [hear(a, b, false), hear(b, a, false)]
  assert.deepEqual([a.polling, b.polling], [true, true])
  ;[a, b] = [hear(a, b, true), hear(b, a, true)]
  assert.deepEqual([a.polling, b.polling], [false, false])
  assert.deepEqual(a.remote, theirs)
})

test('BFD FSM goes Down when the peer restarts with a new discriminator, and comes Up with the new one', () => {
  const [down] = step(session('Up'), packet('Down', { myId: 8, yourId: 0 }))
  assert.deepEqual([down.state, down.diag, down.remoteId], ['Down', 'neighborDown', 8])
  const [init] = step(down, packet('Down', { myId: 8, yourId: 1 }))
  assert.deepEqual([init.state, step(init, packet('Init', { myId: 8 }))[0].state], ['Init', 'Up'])
})

test('buildControlPacket never sets the C or D bit, even if the peer does', () => {
  for (const state of STATES) {
    const demanding = session(state, { remote: { ...theirs, demand: true, controlPlaneIndependent: true } })
    const { demand, controlPlaneIndependent } = packetOf(demanding)
    assert.deepEqual([demand, controlPlaneIndependent], [false, false])
  }
})
