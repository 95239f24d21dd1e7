// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createProbeHistory,
  type HealthObservationInput,
  type ObservedHealth,
  observeMemberHealth,
} from './member-health.ts'

const PREVIOUS: ObservedHealth = { health: 'up', sinceMs: 5, reason: '' }
const DOWN = { ...createProbeHistory(0), health: 'down', reason: 'timeout' } as const
const UNRESPONSIVE = { ...DOWN, isUnresponsive: true }
const UNRESPONSIVE_ONCE = { ...UNRESPONSIVE, health: 'up' } as const

/** Each case has a name, the input at time 9, and the expected `health sinceMs reason`. */
const CASES: readonly (readonly [string, Partial<HealthObservationInput>, string])[] = [
  ['observeMemberHealth reports up for an unprobed member with endpoints', { report: { endpoints: 1 } }, 'up 9 '],
  [
    'observeMemberHealth keeps the transition time while the health is unchanged',
    { report: { endpoints: 1 }, previous: PREVIOUS },
    'up 5 ',
  ],
  [
    'observeMemberHealth reports down when a member loses its endpoints',
    { report: { endpoints: 0 }, previous: PREVIOUS },
    'down 9 it has no endpoints',
  ],
  [
    'observeMemberHealth reports unknown for an unreachable cluster that is not probed',
    { previous: PREVIOUS },
    'unknown 9 ',
  ],
  [
    'observeMemberHealth prefers probe results to the reported endpoints',
    { probeHistory: DOWN, report: { endpoints: 1 } },
    'down 9 timeout',
  ],
  [
    "observeMemberHealth uses probe results while the cluster's API server is unavailable",
    { probeHistory: DOWN },
    'down 9 timeout',
  ],
  [
    'observeMemberHealth reports unknown when probes get no response, because the network may be partitioned',
    { probeHistory: UNRESPONSIVE },
    'unknown 9 timeout',
  ],
  [
    'observeMemberHealth keeps a readable member up after one probe without a response',
    { probeHistory: UNRESPONSIVE_ONCE, report: { endpoints: 1 } },
    'up 9 timeout',
  ],
  [
    'observeMemberHealth reports unknown for an unreadable member after one probe without a response',
    { probeHistory: UNRESPONSIVE_ONCE },
    'unknown 9 timeout',
  ],
  [
    'observeMemberHealth reports down when probes of the local member get no response',
    { probeHistory: UNRESPONSIVE, isLocal: true },
    'down 9 timeout',
  ],
  [
    'observeMemberHealth keeps the previous health until the first probes are conclusive',
    { probeHistory: createProbeHistory(0), previous: PREVIOUS },
    'up 5 ',
  ],
  [
    'observeMemberHealth discards the previous health when the local member fails its first probe',
    { probeHistory: { ...DOWN, health: 'unknown' }, previous: PREVIOUS, isLocal: true },
    'unknown 9 timeout',
  ],
  [
    'observeMemberHealth reports unknown for a new member until the first probes are conclusive',
    { probeHistory: createProbeHistory(0), report: { endpoints: 1 } },
    'unknown 9 ',
  ],
]
for (const [name, input, expected] of CASES) {
  test(name, () => {
    const { health, sinceMs, reason } = observeMemberHealth({
      isLocal: false,
      probeHistory: undefined,
      report: undefined,
      previous: undefined,
      nowMs: 9,
      ...input,
    })
    assert.equal(`${health} ${sinceMs} ${reason}`, expected)
  })
}
