// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BfdState } from './codec.ts'
import { buildControlPacket, createInitialBfdState } from './fsm.ts'
import type { BfdRemoteParameters, BfdRole, BfdStateVariables, BfdTimers } from './state.ts'
import { computeDetectionTimeUs, computeEchoTimers, computeTxIntervalUs } from './timing.ts'

const MS = 1000
const makeTimers = (tx: number, rx: number, detectMult: number): BfdTimers => ({
  desiredMinTxUs: tx * MS,
  requiredMinRxUs: rx * MS,
  detectMult,
})
const makeSession = (
  state: BfdState,
  local: BfdTimers,
  remote: BfdTimers | null,
  previousTimers: BfdTimers | null = null,
): BfdStateVariables => ({
  ...createInitialBfdState(1, local),
  state,
  remote: remote && makeRemote(remote),
  previousTimers,
})
const makeRemote = (remoteTimers: BfdTimers, fields: Partial<BfdRemoteParameters> = {}): BfdRemoteParameters => ({
  ...remoteTimers,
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
const CASES: [string, BfdStateVariables, number, number][] = [
  [
    'BFD sends once per second and has no detection deadline before the first packet is received',
    makeSession('Down', makeTimers(100, 100, 4), null),
    1000,
    0,
  ],
  ['equals', makeSession('Up', makeTimers(100, 100, 4), makeTimers(100, 100, 4)), 100, 400],
  [
    'BFD sends more slowly if the peer requires a longer receive interval',
    makeSession('Up', makeTimers(100, 100, 4), makeTimers(50, 300, 3)),
    300,
    300,
  ],
  [
    "BFD detection time follows a slower peer's transmit interval and multiplier",
    makeSession('Up', makeTimers(100, 100, 4), makeTimers(500, 50, 2)),
    100,
    1000,
  ],
  [
    'BFD detection time is based on the local receive interval if that is longer',
    makeSession('Up', makeTimers(100, 250, 9), makeTimers(50, 50, 3)),
    100,
    750,
  ],
  [
    'BFD sends at most once per second while the session is not Up',
    makeSession('Init', makeTimers(100, 100, 4), makeTimers(1000, 100, 4)),
    1000,
    4000,
  ],
  [
    'BFD keeps a transmit interval above one second while the session is not Up',
    makeSession('Down', makeTimers(3000, 100, 4), makeTimers(1000, 100, 4)),
    3000,
    4000,
  ],
  [
    "BFD sends no periodic packets if the peer's required receive interval is 0",
    makeSession('Up', makeTimers(100, 100, 4), makeTimers(100, 0, 4)),
    0,
    400,
  ],
  [
    'BFD timing handles the smallest possible remote intervals',
    makeSession('Up', makeTimers(100, 100, 4), makeTimers(0, 0.001, 1)),
    100,
    100,
  ],
  [
    'BFD timing handles the largest possible remote intervals and multiplier',
    makeSession('Up', makeTimers(1, 1, 1), makeTimers(4_294_967.295, 4_294_967.295, 255)),
    4_294_967.295,
    1_095_216_660.225,
  ],
  [
    'BFD has no detection deadline in state AdminDown',
    makeSession('AdminDown', makeTimers(100, 100, 4), makeTimers(100, 100, 4)),
    1000,
    0,
  ],
  [
    'BFD applies a longer transmit interval only after the poll sequence completes',
    makeSession('Up', makeTimers(300, 100, 4), makeTimers(50, 50, 3), makeTimers(100, 100, 4)),
    100,
    300,
  ],
  [
    'BFD applies a shorter transmit interval immediately',
    makeSession('Up', makeTimers(50, 100, 4), makeTimers(50, 50, 3), makeTimers(100, 100, 4)),
    50,
    300,
  ],
  [
    'BFD shortens the detection time only after the poll sequence completes',
    makeSession('Up', makeTimers(100, 60, 4), makeTimers(50, 50, 3), makeTimers(100, 100, 4)),
    100,
    300,
  ],
  [
    'BFD lengthens the detection time immediately',
    makeSession('Up', makeTimers(100, 200, 4), makeTimers(50, 50, 3), makeTimers(100, 100, 4)),
    100,
    600,
  ],
]
for (const [name, variables, interval, detect] of CASES) {
  test(name, () =>
    assert.deepEqual([computeTxIntervalUs(variables) / MS, computeDetectionTimeUs(variables) / MS], [interval, detect]),
  )
}

test('BFD advertises a transmit interval of one second while not Up, and the configured one while Up', () => {
  const local = makeTimers(100, 70, 4)
  for (const state of ['AdminDown', 'Down', 'Init'] as const) {
    const { desiredMinTxUs, requiredMinRxUs } = buildControlPacket(makeSession(state, local, null))
    assert.deepEqual([desiredMinTxUs, requiredMinRxUs], [1000 * MS, 70 * MS])
  }
  assert.equal(buildControlPacket(makeSession('Up', local, local)).desiredMinTxUs, 100 * MS)
})

const EQUAL = makeTimers(100, 100, 3)
const makeUpSession = (
  role: BfdRole,
  remote: Partial<BfdRemoteParameters>,
  fields: Partial<BfdStateVariables> = {},
): BfdStateVariables => ({
  ...createInitialBfdState(1, EQUAL, role),
  state: 'Up',
  remoteId: 7,
  remoteState: 'Up',
  remote: makeRemote(EQUAL, remote),
  ...fields,
})
const ACTIVE: BfdRole = { passive: false, echoUs: 0 }
const PASSIVE: BfdRole = { passive: true, echoUs: 0 }
const ECHO: BfdRole = { passive: false, echoUs: 50 * MS }
const echoAccepted = { requiredMinEchoRxUs: 20 * MS }

/**
 * Each case has a name, a session, the expected transmit interval and the expected detection time, both in
 * milliseconds.
 */
const ROLE_CASES: [string, BfdStateVariables, number, number][] = [
  [
    'a passive BFD session sends nothing before it receives a packet (RFC 5880 §6.1)',
    createInitialBfdState(1, EQUAL, PASSIVE),
    0,
    0,
  ],
  ['a passive BFD session transmits normally after it has received a packet', makeUpSession(PASSIVE, {}), 100, 300],
  [
    'a passive BFD session stops transmitting when the remote state is cleared',
    makeUpSession(PASSIVE, {}, { state: 'Down', remoteId: 0, remote: null }),
    0,
    0,
  ],
  [
    'BFD stops periodic packets but keeps detection when the peer is in Demand mode (RFC 5880 §6.8.7)',
    makeUpSession(ACTIVE, { demand: true }),
    0,
    300,
  ],
  [
    'BFD transmits during a local poll sequence although the peer is in Demand mode',
    makeUpSession(ACTIVE, { demand: true }, { polling: true }),
    100,
    300,
  ],
  [
    "BFD ignores the peer's Demand bit while the peer is not Up",
    makeUpSession(ACTIVE, { demand: true }, { remoteState: 'Init' }),
    100,
    300,
  ],
  [
    "BFD ignores the peer's Demand bit while the local session is not Up",
    makeUpSession(ACTIVE, { demand: true }, { state: 'Init' }),
    1000,
    300,
  ],
  [
    'BFD with echo active keeps its transmit rate and lets the peer slow down',
    makeUpSession(ECHO, echoAccepted),
    100,
    3000,
  ],
  [
    'BFD with echo active derives the detection time from a peer interval above one second',
    makeUpSession(ECHO, { ...echoAccepted, desiredMinTxUs: 2000 * MS }),
    100,
    6000,
  ],
  ['BFD keeps the normal detection time if the peer does not accept echo packets', makeUpSession(ECHO, {}), 100, 300],
  [
    'BFD keeps the normal detection time if the peer does not loop echo packets back',
    makeUpSession(ECHO, echoAccepted, { echoUnsupported: true }),
    100,
    300,
  ],
]
for (const [name, variables, interval, detect] of ROLE_CASES) {
  test(name, () =>
    assert.deepEqual([computeTxIntervalUs(variables) / MS, computeDetectionTimeUs(variables) / MS], [interval, detect]),
  )
}

/** Each case has a name, a session, and the expected echo interval and echo detection time in milliseconds. */
const ECHO_CASES: [string, BfdStateVariables, [number, number] | null][] = [
  ['uses the locally configured interval', makeUpSession(ECHO, echoAccepted), [50, 150]],
  ['is no faster than the peer accepts', makeUpSession(ECHO, { requiredMinEchoRxUs: 80 * MS }), [80, 240]],
  [
    'handles the largest possible interval',
    makeUpSession(ECHO, { requiredMinEchoRxUs: 0xffff_ffff }),
    [4_294_967.295, 12_884_901.885],
  ],
  [
    'uses the local multiplier for its detection time',
    makeUpSession(ECHO, { ...echoAccepted, detectMult: 200 }),
    [50, 150],
  ],
  ['is off while the session is not Up', makeUpSession(ECHO, echoAccepted, { state: 'Init' }), null],
  ['is off unless enabled locally', makeUpSession(ACTIVE, echoAccepted), null],
  ['is off if the peer does not accept echo packets', makeUpSession(ECHO, {}), null],
  [
    'is off if the peer does not loop echo packets back',
    makeUpSession(ECHO, echoAccepted, { echoUnsupported: true }),
    null,
  ],
  ['is off before the first packet is received', createInitialBfdState(1, EQUAL, ECHO), null],
]
for (const [name, variables, expected] of ECHO_CASES) {
  test(`BFD echo ${name}`, () => {
    const echo = computeEchoTimers(variables)
    assert.deepEqual(echo && [echo.intervalUs / MS, echo.detectUs / MS], expected)
  })
}

test('BFD advertises its echo receive interval, and a slow control packet rate while echo is active', () => {
  const { requiredMinEchoRxUs, requiredMinRxUs, desiredMinTxUs } = buildControlPacket(makeUpSession(ECHO, echoAccepted))
  assert.deepEqual([requiredMinEchoRxUs, requiredMinRxUs, desiredMinTxUs], [50 * MS, 1000 * MS, 100 * MS])
  assert.equal(buildControlPacket(makeUpSession(ECHO, {})).requiredMinRxUs, 100 * MS)
  assert.equal(buildControlPacket(makeUpSession(ACTIVE, echoAccepted)).requiredMinEchoRxUs, 0)
})
