// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  createHealthProbeHistory,
  type HealthObservationInput,
  type ObservedHealth,
  observeMemberHealth,
} from './member-health.ts'

const PREVIOUS: ObservedHealth = { health: 'up', sinceMs: 5, reason: '' }
const DOWN = { ...createHealthProbeHistory(0), health: 'down', reason: 'timeout' } as const
const UNRESPONSIVE = { ...DOWN, isUnresponsive: true }
const UNRESPONSIVE_ONCE = { ...UNRESPONSIVE, health: 'up' } as const

/** Each case has a name, the input at time 9, and the expected `health sinceMs reason`. */
const CASES: readonly Readonly<{ name: string; input: Partial<HealthObservationInput>; expected: string }>[] = [
  {
    name: 'observeMemberHealth reports up for an unprobed member with endpoints',
    input: { report: { endpoints: 1 } },
    expected: 'up 9 ',
  },
  {
    name: 'observeMemberHealth keeps the transition time while the health is unchanged',
    input: { report: { endpoints: 1 }, previous: PREVIOUS },
    expected: 'up 5 ',
  },
  {
    name: 'observeMemberHealth reports down when a member loses its endpoints',
    input: { report: { endpoints: 0 }, previous: PREVIOUS },
    expected: 'down 9 it has no endpoints',
  },
  {
    name: 'observeMemberHealth reports unknown for an unreachable cluster that is not probed',
    input: { previous: PREVIOUS },
    expected: 'unknown 9 ',
  },
  {
    name: 'observeMemberHealth prefers probe results to the reported endpoints',
    input: { probeHistory: DOWN, report: { endpoints: 1 } },
    expected: 'down 9 timeout',
  },
  {
    name: "observeMemberHealth uses probe results while the cluster's API server is unavailable",
    input: { probeHistory: DOWN },
    expected: 'down 9 timeout',
  },
  {
    name: 'observeMemberHealth reports unknown when probes get no response, because the network may be partitioned',
    input: { probeHistory: UNRESPONSIVE },
    expected: 'unknown 9 timeout',
  },
  {
    name: 'observeMemberHealth keeps a readable member up after one probe without a response',
    input: { probeHistory: UNRESPONSIVE_ONCE, report: { endpoints: 1 } },
    expected: 'up 9 timeout',
  },
  {
    name: 'observeMemberHealth reports unknown for an unreadable member after one probe without a response',
    input: { probeHistory: UNRESPONSIVE_ONCE },
    expected: 'unknown 9 timeout',
  },
  {
    name: 'observeMemberHealth reports down when probes of the local member get no response',
    input: { probeHistory: UNRESPONSIVE, isLocal: true },
    expected: 'down 9 timeout',
  },
  {
    name: 'observeMemberHealth keeps the previous health until the first probes are conclusive',
    input: { probeHistory: createHealthProbeHistory(0), previous: PREVIOUS },
    expected: 'up 5 ',
  },
  {
    name: 'observeMemberHealth discards the previous health when the local member fails its first probe',
    input: { probeHistory: { ...DOWN, health: 'unknown' }, previous: PREVIOUS, isLocal: true },
    expected: 'unknown 9 timeout',
  },
  {
    name: 'observeMemberHealth reports unknown for a new member until the first probes are conclusive',
    input: { probeHistory: createHealthProbeHistory(0), report: { endpoints: 1 } },
    expected: 'unknown 9 ',
  },
]
for (const { name, input, expected } of CASES) {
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
