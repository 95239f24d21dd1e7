// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BfdState } from './codec.ts'
import { initialSession, packetOf } from './fsm.ts'
import type { BfdTimers, BfdVariables, Remote, Role } from './state.ts'
import { detectUs, echoOf, intervalUs } from './timing.ts'

const MS = 1000
const timers = (tx: number, rx: number, detectMult: number): BfdTimers => ({
  desiredMinTxUs: tx * MS,
  requiredMinRxUs: rx * MS,
  detectMult,
})
const session = (
  state: BfdState,
  ours: BfdTimers,
  remote: BfdTimers | null,
  earlier: BfdTimers | null = null,
): BfdVariables => ({
  ...initialSession(1, ours),
  state,
  remote: remote && remoteOf(remote),
  earlier,
})
const remoteOf = (theirs: BfdTimers, fields: Partial<Remote> = {}): Remote => ({
  ...theirs,
  requiredMinEchoRxUs: 0,
  diag: 'none',
  demand: false,
  controlPlaneIndependent: false,
  ...fields,
})

/**
 * Each case has a name, a session, the expected transmit interval and the expected detection time, both in
 * milliseconds.
 */
const CASES: [string, BfdVariables, number, number][] = [
  [
    'BFD sends once per second and has no detection deadline before the first packet is received',
    session('Down', timers(100, 100, 4), null),
    1000,
    0,
  ],
  ['equals', session('Up', timers(100, 100, 4), timers(100, 100, 4)), 100, 400],
  [
    'BFD sends more slowly if the peer requires a longer receive interval',
    session('Up', timers(100, 100, 4), timers(50, 300, 3)),
    300,
    300,
  ],
  [
    "BFD detection time follows a slower peer's transmit interval and multiplier",
    session('Up', timers(100, 100, 4), timers(500, 50, 2)),
    100,
    1000,
  ],
  [
    'BFD detection time is based on the local receive interval if that is longer',
    session('Up', timers(100, 250, 9), timers(50, 50, 3)),
    100,
    750,
  ],
  [
    'BFD sends at most once per second while the session is not Up',
    session('Init', timers(100, 100, 4), timers(1000, 100, 4)),
    1000,
    4000,
  ],
  [
    'BFD keeps a transmit interval above one second while the session is not Up',
    session('Down', timers(3000, 100, 4), timers(1000, 100, 4)),
    3000,
    4000,
  ],
  [
    "BFD sends no periodic packets if the peer's required receive interval is 0",
    session('Up', timers(100, 100, 4), timers(100, 0, 4)),
    0,
    400,
  ],
  [
    'BFD timing handles the smallest possible remote intervals',
    session('Up', timers(100, 100, 4), timers(0, 0.001, 1)),
    100,
    100,
  ],
  [
    'BFD timing handles the largest possible remote intervals and multiplier',
    session('Up', timers(1, 1, 1), timers(4_294_967.295, 4_294_967.295, 255)),
    4_294_967.295,
    1_095_216_660.225,
  ],
  [
    'BFD has no detection deadline in state AdminDown',
    session('AdminDown', timers(100, 100, 4), timers(100, 100, 4)),
    1000,
    0,
  ],
  [
    'BFD applies a longer transmit interval only after the poll sequence completes',
    session('Up', timers(300, 100, 4), timers(50, 50, 3), timers(100, 100, 4)),
    100,
    300,
  ],
  [
    'BFD applies a shorter transmit interval immediately',
    session('Up', timers(50, 100, 4), timers(50, 50, 3), timers(100, 100, 4)),
    50,
    300,
  ],
  [
    'BFD shortens the detection time only after the poll sequence completes',
    session('Up', timers(100, 60, 4), timers(50, 50, 3), timers(100, 100, 4)),
    100,
    300,
  ],
  [
    'BFD lengthens the detection time immediately',
    session('Up', timers(100, 200, 4), timers(50, 50, 3), timers(100, 100, 4)),
    100,
    600,
  ],
]
for (const [name, given, interval, detect] of CASES) {
  test(name, () => assert.deepEqual([intervalUs(given) / MS, detectUs(given) / MS], [interval, detect]))
}

test('BFD advertises a transmit interval of one second while not Up, and the configured one while Up', () => {
  const ours = timers(100, 70, 4)
  for (const state of ['AdminDown', 'Down', 'Init'] as const) {
    const { desiredMinTxUs, requiredMinRxUs } = packetOf(session(state, ours, null))
    assert.deepEqual([desiredMinTxUs, requiredMinRxUs], [1000 * MS, 70 * MS])
  }
  assert.equal(packetOf(session('Up', ours, ours)).desiredMinTxUs, 100 * MS)
})

const EQUAL = timers(100, 100, 3)
const upWith = (role: Role, remote: Partial<Remote>, fields: Partial<BfdVariables> = {}): BfdVariables => ({
  ...initialSession(1, EQUAL, role),
  state: 'Up',
  remoteId: 7,
  remoteState: 'Up',
  remote: remoteOf(EQUAL, remote),
  ...fields,
})
const ACTIVE: Role = { passive: false, echoUs: 0 }
const PASSIVE: Role = { passive: true, echoUs: 0 }
const ECHO: Role = { passive: false, echoUs: 50 * MS }
const invited = { requiredMinEchoRxUs: 20 * MS }

/**
 * Each case has a name, a session, the expected transmit interval and the expected detection time, both in
 * milliseconds.
 */
const ROLES: [string, BfdVariables, number, number][] = [
  [
    'a passive BFD session sends nothing before it receives a packet (RFC 5880 §6.1)',
    initialSession(1, EQUAL, PASSIVE),
    0,
    0,
  ],
  ['a passive BFD session transmits normally after it has received a packet', upWith(PASSIVE, {}), 100, 300],
  [
    'a passive BFD session stops transmitting when the remote state is cleared',
    upWith(PASSIVE, {}, { state: 'Down', remoteId: 0, remote: null }),
    0,
    0,
  ],
  [
    'BFD stops periodic packets but keeps detection when the peer is in Demand mode (RFC 5880 §6.8.7)',
    upWith(ACTIVE, { demand: true }),
    0,
    300,
  ],
  [
    'BFD transmits during a local poll sequence although the peer is in Demand mode',
    upWith(ACTIVE, { demand: true }, { polling: true }),
    100,
    300,
  ],
  [
    "BFD ignores the peer's Demand bit while the peer is not Up",
    upWith(ACTIVE, { demand: true }, { remoteState: 'Init' }),
    100,
    300,
  ],
  [
    "BFD ignores the peer's Demand bit while the local session is not Up",
    upWith(ACTIVE, { demand: true }, { state: 'Init' }),
    1000,
    300,
  ],
  ['BFD with echo active keeps its transmit rate and lets the peer slow down', upWith(ECHO, invited), 100, 3000],
  [
    'BFD with echo active derives the detection time from a peer interval above one second',
    upWith(ECHO, { ...invited, desiredMinTxUs: 2000 * MS }),
    100,
    6000,
  ],
  ['BFD keeps the normal detection time if the peer does not accept echo packets', upWith(ECHO, {}), 100, 300],
  [
    'BFD keeps the normal detection time if the peer does not loop echo packets back',
    upWith(ECHO, invited, { echoUseless: true }),
    100,
    300,
  ],
]
for (const [name, given, interval, detect] of ROLES) {
  test(name, () => assert.deepEqual([intervalUs(given) / MS, detectUs(given) / MS], [interval, detect]))
}

/** Each case has a name, a session, and the expected echo interval and echo detection time in milliseconds. */
const ECHOES: [string, BfdVariables, [number, number] | null][] = [
  ['uses the locally configured interval', upWith(ECHO, invited), [50, 150]],
  ['is no faster than the peer accepts', upWith(ECHO, { requiredMinEchoRxUs: 80 * MS }), [80, 240]],
  [
    'handles the largest possible interval',
    upWith(ECHO, { requiredMinEchoRxUs: 0xffff_ffff }),
    [4_294_967.295, 12_884_901.885],
  ],
  ['uses the local multiplier for its detection time', upWith(ECHO, { ...invited, detectMult: 200 }), [50, 150]],
  ['is off while the session is not Up', upWith(ECHO, invited, { state: 'Init' }), null],
  ['is off unless enabled locally', upWith(ACTIVE, invited), null],
  ['is off if the peer does not accept echo packets', upWith(ECHO, {}), null],
  ['is off if the peer does not loop echo packets back', upWith(ECHO, invited, { echoUseless: true }), null],
  ['is off before the first packet is received', initialSession(1, EQUAL, ECHO), null],
]
for (const [name, given, expected] of ECHOES) {
  test(`BFD echo ${name}`, () => {
    const echo = echoOf(given)
    assert.deepEqual(echo && [echo.intervalUs / MS, echo.detectUs / MS], expected)
  })
}

test('BFD advertises its echo receive interval, and a slow control packet rate while echo is active', () => {
  const { requiredMinEchoRxUs, requiredMinRxUs, desiredMinTxUs } = packetOf(upWith(ECHO, invited))
  assert.deepEqual([requiredMinEchoRxUs, requiredMinRxUs, desiredMinTxUs], [50 * MS, 1000 * MS, 100 * MS])
  assert.equal(packetOf(upWith(ECHO, {})).requiredMinRxUs, 100 * MS)
  assert.equal(packetOf(upWith(ACTIVE, invited)).requiredMinEchoRxUs, 0)
})
