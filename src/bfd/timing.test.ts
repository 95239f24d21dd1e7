// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BfdState } from './codec.ts'
import { buildControlPacket, createInitialBfdState } from './fsm.ts'
import type { BfdRemoteParameters, BfdRole, BfdStateVariables, BfdTimers } from './state-variables.ts'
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
const CASES: Readonly<{ name: string; variables: BfdStateVariables; interval: number; detect: number }>[] = [
  {
    name: 'BFD sends once per second and has no detection deadline before the first packet is received',
    variables: makeSession('Down', makeTimers(100, 100, 4), null),
    interval: 1000,
    detect: 0,
  },
  {
    name: 'equals',
    variables: makeSession('Up', makeTimers(100, 100, 4), makeTimers(100, 100, 4)),
    interval: 100,
    detect: 400,
  },
  {
    name: 'BFD sends more slowly if the peer requires a longer receive interval',
    variables: makeSession('Up', makeTimers(100, 100, 4), makeTimers(50, 300, 3)),
    interval: 300,
    detect: 300,
  },
  {
    name: "BFD detection time follows a slower peer's transmit interval and multiplier",
    variables: makeSession('Up', makeTimers(100, 100, 4), makeTimers(500, 50, 2)),
    interval: 100,
    detect: 1000,
  },
  {
    name: 'BFD detection time is based on the local receive interval if that is longer',
    variables: makeSession('Up', makeTimers(100, 250, 9), makeTimers(50, 50, 3)),
    interval: 100,
    detect: 750,
  },
  {
    name: 'BFD sends at most once per second while the session is not Up',
    variables: makeSession('Init', makeTimers(100, 100, 4), makeTimers(1000, 100, 4)),
    interval: 1000,
    detect: 4000,
  },
  {
    name: 'BFD keeps a transmit interval above one second while the session is not Up',
    variables: makeSession('Down', makeTimers(3000, 100, 4), makeTimers(1000, 100, 4)),
    interval: 3000,
    detect: 4000,
  },
  {
    name: "BFD sends no periodic packets if the peer's required receive interval is 0",
    variables: makeSession('Up', makeTimers(100, 100, 4), makeTimers(100, 0, 4)),
    interval: 0,
    detect: 400,
  },
  {
    name: 'BFD timing handles the smallest possible remote intervals',
    variables: makeSession('Up', makeTimers(100, 100, 4), makeTimers(0, 0.001, 1)),
    interval: 100,
    detect: 100,
  },
  {
    name: 'BFD timing handles the largest possible remote intervals and multiplier',
    variables: makeSession('Up', makeTimers(1, 1, 1), makeTimers(4_294_967.295, 4_294_967.295, 255)),
    interval: 4_294_967.295,
    detect: 1_095_216_660.225,
  },
  {
    name: 'BFD has no detection deadline in state AdminDown',
    variables: makeSession('AdminDown', makeTimers(100, 100, 4), makeTimers(100, 100, 4)),
    interval: 1000,
    detect: 0,
  },
  {
    name: 'BFD applies a longer transmit interval only after the poll sequence completes',
    variables: makeSession('Up', makeTimers(300, 100, 4), makeTimers(50, 50, 3), makeTimers(100, 100, 4)),
    interval: 100,
    detect: 300,
  },
  {
    name: 'BFD applies a shorter transmit interval immediately',
    variables: makeSession('Up', makeTimers(50, 100, 4), makeTimers(50, 50, 3), makeTimers(100, 100, 4)),
    interval: 50,
    detect: 300,
  },
  {
    name: 'BFD shortens the detection time only after the poll sequence completes',
    variables: makeSession('Up', makeTimers(100, 60, 4), makeTimers(50, 50, 3), makeTimers(100, 100, 4)),
    interval: 100,
    detect: 300,
  },
  {
    name: 'BFD lengthens the detection time immediately',
    variables: makeSession('Up', makeTimers(100, 200, 4), makeTimers(50, 50, 3), makeTimers(100, 100, 4)),
    interval: 100,
    detect: 600,
  },
]
for (const { name, variables, interval, detect } of CASES) {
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
const ROLE_CASES: Readonly<{ name: string; variables: BfdStateVariables; interval: number; detect: number }>[] = [
  {
    name: 'a passive BFD session sends nothing before it receives a packet (RFC 5880 §6.1)',
    variables: createInitialBfdState(1, EQUAL, PASSIVE),
    interval: 0,
    detect: 0,
  },
  {
    name: 'a passive BFD session transmits normally after it has received a packet',
    variables: makeUpSession(PASSIVE, {}),
    interval: 100,
    detect: 300,
  },
  {
    name: 'a passive BFD session stops transmitting when the remote state is cleared',
    variables: makeUpSession(PASSIVE, {}, { state: 'Down', remoteId: 0, remote: null }),
    interval: 0,
    detect: 0,
  },
  {
    name: 'BFD stops periodic packets but keeps detection when the peer is in Demand mode (RFC 5880 §6.8.7)',
    variables: makeUpSession(ACTIVE, { demand: true }),
    interval: 0,
    detect: 300,
  },
  {
    name: 'BFD transmits during a local poll sequence although the peer is in Demand mode',
    variables: makeUpSession(ACTIVE, { demand: true }, { polling: true }),
    interval: 100,
    detect: 300,
  },
  {
    name: "BFD ignores the peer's Demand bit while the peer is not Up",
    variables: makeUpSession(ACTIVE, { demand: true }, { remoteState: 'Init' }),
    interval: 100,
    detect: 300,
  },
  {
    name: "BFD ignores the peer's Demand bit while the local session is not Up",
    variables: makeUpSession(ACTIVE, { demand: true }, { state: 'Init' }),
    interval: 1000,
    detect: 300,
  },
  {
    name: 'BFD with echo active keeps its transmit rate and lets the peer slow down',
    variables: makeUpSession(ECHO, echoAccepted),
    interval: 100,
    detect: 3000,
  },
  {
    name: 'BFD with echo active derives the detection time from a peer interval above one second',
    variables: makeUpSession(ECHO, { ...echoAccepted, desiredMinTxUs: 2000 * MS }),
    interval: 100,
    detect: 6000,
  },
  {
    name: 'BFD keeps the normal detection time if the peer does not accept echo packets',
    variables: makeUpSession(ECHO, {}),
    interval: 100,
    detect: 300,
  },
  {
    name: 'BFD keeps the normal detection time if the peer does not loop echo packets back',
    variables: makeUpSession(ECHO, echoAccepted, { echoUnsupported: true }),
    interval: 100,
    detect: 300,
  },
]
for (const { name, variables, interval, detect } of ROLE_CASES) {
  test(name, () =>
    assert.deepEqual([computeTxIntervalUs(variables) / MS, computeDetectionTimeUs(variables) / MS], [interval, detect]),
  )
}

/** Each case has a name, a session, and the expected echo interval and echo detection time in milliseconds. */
const ECHO_CASES: Readonly<{ name: string; variables: BfdStateVariables; expected: [number, number] | null }>[] = [
  { name: 'uses the locally configured interval', variables: makeUpSession(ECHO, echoAccepted), expected: [50, 150] },
  {
    name: 'is no faster than the peer accepts',
    variables: makeUpSession(ECHO, { requiredMinEchoRxUs: 80 * MS }),
    expected: [80, 240],
  },
  {
    name: 'handles the largest possible interval',
    variables: makeUpSession(ECHO, { requiredMinEchoRxUs: 0xffff_ffff }),
    expected: [4_294_967.295, 12_884_901.885],
  },
  {
    name: 'uses the local multiplier for its detection time',
    variables: makeUpSession(ECHO, { ...echoAccepted, detectMult: 200 }),
    expected: [50, 150],
  },
  {
    name: 'is off while the session is not Up',
    variables: makeUpSession(ECHO, echoAccepted, { state: 'Init' }),
    expected: null,
  },
  { name: 'is off unless enabled locally', variables: makeUpSession(ACTIVE, echoAccepted), expected: null },
  { name: 'is off if the peer does not accept echo packets', variables: makeUpSession(ECHO, {}), expected: null },
  {
    name: 'is off if the peer does not loop echo packets back',
    variables: makeUpSession(ECHO, echoAccepted, { echoUnsupported: true }),
    expected: null,
  },
  {
    name: 'is off before the first packet is received',
    variables: createInitialBfdState(1, EQUAL, ECHO),
    expected: null,
  },
]
for (const { name, variables, expected } of ECHO_CASES) {
  test(`the transmission of BFD echo packets ${name}`, () => {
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
