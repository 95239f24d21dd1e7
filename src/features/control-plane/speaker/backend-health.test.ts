// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BackendState } from '../../../model/node/control-plane.ts'
import {
  BackendHealth,
  isCutOff,
  PROBE_TICK_MS,
  type ProbeKind,
  type ProbeOutcome,
  rankBackends,
} from './backend-health.ts'

/** The outcome of each probe of a server. A probe that is not listed gets no answer. */
type Answers = Partial<Record<ProbeKind, ProbeOutcome>>
type Period = Readonly<{ answers: Answers; ms: number }>

const answerAll = (outcome: ProbeOutcome) => (ms: number) => ({ answers: { ready: outcome, live: outcome }, ms })
const ready = answerAll('passed')
const failing = answerAll('failed')
const down = answerAll('refused')
const unreachable = answerAll('unreachable')
const unauthorized = answerAll('unauthorized')
const silent = (ms: number): Period => ({ answers: {}, ms })
const notReady = (ms: number, readyButForShutdown: ProbeOutcome = 'failed'): Period => ({
  answers: { ready: 'failed', live: 'passed', readyButForShutdown },
  ms,
})

function replay(history: readonly Period[]): BackendHealth {
  const health = new BackendHealth()
  for (const { answers, ms } of history) {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += PROBE_TICK_MS) {
      health.tick()
      if (answers.ready) health.record('ready', answers.ready)
      if (answers.live) health.record('live', answers.live)
      if (answers.readyButForShutdown && health.needsShutdownProbe) {
        health.record('readyButForShutdown', answers.readyButForShutdown)
      }
    }
  }
  return health
}

const STATE_CASES: readonly Readonly<{ name: string; history: readonly Period[]; expected: BackendState }>[] = [
  { name: 'has not answered yet', history: [silent(1000)], expected: 'Unknown' },
  { name: 'never answers', history: [silent(1250)], expected: 'Unresponsive' },
  { name: 'passes /readyz', history: [ready(250)], expected: 'Ready' },
  { name: 'passes only /livez', history: [ready(250), notReady(250)], expected: 'Alive' },
  { name: 'fails both checks', history: [failing(250)], expected: 'Failing' },
  { name: 'refuses connections', history: [ready(250), down(5000)], expected: 'Down' },
  { name: 'refuses one probe', history: [ready(250), { answers: { live: 'refused' }, ms: 250 }], expected: 'Down' },
  { name: 'is unreachable', history: [ready(250), unreachable(250)], expected: 'Unresponsive' },
  { name: 'pauses for 1 s', history: [ready(250), silent(1000)], expected: 'Ready' },
  { name: 'hangs', history: [ready(250), silent(1250)], expected: 'Unresponsive' },
  { name: 'recovers', history: [silent(5000), down(5000), ready(250)], expected: 'Ready' },
  {
    name: 'waits for etcd in /readyz',
    history: [ready(250), { answers: { live: 'passed' }, ms: 1500 }],
    expected: 'Alive',
  },
  { name: 'has always required credentials', history: [unauthorized(250)], expected: 'AssumedReady' },
  { name: 'sends 401 for under 30 s after a restart', history: [down(250), unauthorized(30_000)], expected: 'Alive' },
  { name: 'sends 401 for 30 s after a restart', history: [down(250), unauthorized(30_250)], expected: 'AssumedReady' },
  {
    name: 'was ready until the token expired',
    history: [down(250), ready(250), unauthorized(250)],
    expected: 'AssumedReady',
  },
  {
    name: 'was not ready when the token expired',
    history: [ready(250), notReady(500), unauthorized(250)],
    expected: 'Alive',
  },
  {
    name: 'sends 401 after it hung',
    history: [unauthorized(250), silent(2000), unauthorized(5000)],
    expected: 'Alive',
  },
  {
    name: 'sends 401 after a brief loss of its link',
    history: [unauthorized(250), unreachable(250), unauthorized(250)],
    expected: 'AssumedReady',
  },
  {
    name: 'sends 401 after its node was unreachable for a minute',
    history: [unauthorized(250), unreachable(60_000), unauthorized(5000)],
    expected: 'Alive',
  },
]
for (const { name, history, expected } of STATE_CASES) {
  test(`BackendHealth is ${expected} if the server ${name}`, () => assert.equal(replay(history).state, expected))
}

const RESET_CASES: readonly Readonly<{ name: string; history: readonly Period[]; inFavorOf: readonly string[] }>[] = [
  { name: 'is ready', history: [ready(60_000)], inFavorOf: [] },
  { name: 'pauses for 2 s', history: [ready(250), silent(2000)], inFavorOf: [] },
  { name: 'hangs', history: [ready(250), silent(2250)], inFavorOf: ['Ready', 'AssumedReady', 'Alive'] },
  { name: 'is unreachable', history: [ready(250), unreachable(2250)], inFavorOf: ['Ready', 'AssumedReady', 'Alive'] },
  { name: 'has exited', history: [ready(250), down(60_000)], inFavorOf: [] },
  { name: 'is not ready for under 10 s', history: [notReady(9000), ready(500), notReady(10_000)], inFavorOf: [] },
  { name: 'is not ready for 10 s', history: [notReady(10_250)], inFavorOf: ['Ready', 'AssumedReady'] },
  { name: 'shuts down gracefully', history: [notReady(60_000, 'passed')], inFavorOf: [] },
  {
    name: 'fails after an earlier graceful shutdown',
    history: [notReady(8000, 'passed'), down(500), failing(10_250)],
    inFavorOf: ['Ready', 'AssumedReady'],
  },
  { name: 'waits to be assumed ready', history: [down(250), unauthorized(20_000)], inFavorOf: [] },
]
for (const { name, history, inFavorOf } of RESET_CASES) {
  test(`BackendHealth ${inFavorOf.length > 0 ? 'resets' : 'keeps'} the connections to a server that ${name}`, () => {
    const health = replay(history)
    const replacements = ['Ready', 'AssumedReady', 'Alive', 'Failing', 'Down', 'Unresponsive', 'Unknown'] as const
    assert.deepEqual(
      replacements.filter((state) => health.shouldResetConnections(state)),
      inFavorOf,
    )
  })
}

for (const { name, states, current, expected } of [
  { name: 'its own server', states: { a: 'Ready', b: 'Ready', c: 'Ready' }, current: 'a', expected: 'bac' },
  { name: 'a better state', states: { a: 'AssumedReady', b: 'Alive', c: 'Ready' }, current: 'b', expected: 'cab' },
  { name: 'the current server', states: { a: 'Ready', b: 'Down', c: 'Ready' }, current: 'a', expected: 'acb' },
  { name: 'the next higher address', states: { a: 'Ready', b: 'Down', c: 'Ready' }, current: 'b', expected: 'cab' },
  { name: 'any answer to none', states: { a: 'Failing', b: 'Down', c: 'Unknown' }, current: 'b', expected: 'abc' },
  { name: 'its own if none answers', states: { a: 'Down', b: 'Unresponsive' }, current: 'a', expected: 'ba' },
] as const) {
  test(`rankBackends prefers ${name}`, () => {
    const ranked = rankBackends(new Map<string, BackendState>(Object.entries(states)), { local: 'b', current })
    assert.equal(ranked.join(''), expected)
  })
}

for (const { states, liveMembers, expected } of [
  { states: ['Alive', 'Unresponsive', 'Unresponsive'], liveMembers: 1, expected: true },
  { states: ['Alive', 'Unresponsive', 'Unresponsive'], liveMembers: 3, expected: true },
  { states: ['Alive', 'Alive', 'Unresponsive', 'Unresponsive', 'Unresponsive'], liveMembers: 5, expected: true },
  { states: ['Unresponsive', 'Down', 'Unresponsive'], liveMembers: 3, expected: false },
  { states: ['Unknown', 'Unknown', 'Unknown'], liveMembers: 1, expected: true },
  { states: ['Alive', 'Alive', 'Down', 'Down'], liveMembers: 2, expected: true },
  { states: ['Alive', 'Alive', 'Unresponsive'], liveMembers: 2, expected: false },
  { states: ['Down', 'Ready', 'Unresponsive'], liveMembers: 1, expected: false },
  { states: ['AssumedReady', 'Down', 'Down'], liveMembers: 1, expected: false },
  { states: ['Down'], liveMembers: 1, expected: false },
] as const) {
  test(`isCutOff is ${expected} with ${liveMembers} live members and the servers ${states.join(', ')}`, () => {
    const byAddress = new Map(states.map((state, index) => [String(index), state]))
    assert.equal(isCutOff(byAddress, [...byAddress.keys()].slice(1, liveMembers)), expected)
  })
}
