// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Seen, type Sight, seenNow, unseen } from './sighting.ts'

const BEFORE: Seen = { health: 'up', sinceMs: 5, why: '' }
const DOWN = { ...unseen(0), health: 'down', why: 'timeout' } as const
const SILENT = { ...DOWN, isSilent: true }
const SILENT_ONCE = { ...SILENT, health: 'up' } as const

/** Each case has a name, the input at time 9, and the expected `health sinceMs reason`. */
const CASES: readonly (readonly [string, Partial<Sight>, string])[] = [
  ['endpoints', { report: { endpoints: 1 } }, 'up 9 '],
  [
    'observeMemberHealth keeps the transition time while the health is unchanged',
    { report: { endpoints: 1 }, before: BEFORE },
    'up 5 ',
  ],
  [
    'observeMemberHealth reports down when a member loses its endpoints',
    { report: { endpoints: 0 }, before: BEFORE },
    'down 9 it has no endpoints',
  ],
  [
    'observeMemberHealth reports unknown for an unreachable cluster that is not probed',
    { before: BEFORE },
    'unknown 9 ',
  ],
  [
    'observeMemberHealth prefers probe results to the reported endpoints',
    { probed: DOWN, report: { endpoints: 1 } },
    'down 9 timeout',
  ],
  [
    "observeMemberHealth uses probe results while the cluster's API server is unavailable",
    { probed: DOWN },
    'down 9 timeout',
  ],
  [
    'observeMemberHealth reports unknown when probes get no response, because the network may be partitioned',
    { probed: SILENT },
    'unknown 9 timeout',
  ],
  [
    'observeMemberHealth keeps a readable member up after one probe without a response',
    { probed: SILENT_ONCE, report: { endpoints: 1 } },
    'up 9 timeout',
  ],
  [
    'observeMemberHealth reports unknown for an unreadable member after one probe without a response',
    { probed: SILENT_ONCE },
    'unknown 9 timeout',
  ],
  [
    'observeMemberHealth reports down when probes of the local member get no response',
    { probed: SILENT, isOwn: true },
    'down 9 timeout',
  ],
  [
    'observeMemberHealth keeps the previous health until the first probes are conclusive',
    { probed: unseen(0), before: BEFORE },
    'up 5 ',
  ],
  [
    'observeMemberHealth discards the previous health when the local member fails its first probe',
    { probed: { ...DOWN, health: 'unknown' }, before: BEFORE, isOwn: true },
    'unknown 9 timeout',
  ],
  [
    'observeMemberHealth reports unknown for a new member until the first probes are conclusive',
    { probed: unseen(0), report: { endpoints: 1 } },
    'unknown 9 ',
  ],
]
for (const [name, sight, expected] of CASES) {
  test(name, () => {
    const { health, sinceMs, why } = seenNow({
      isOwn: false,
      probed: undefined,
      report: undefined,
      before: undefined,
      nowMs: 9,
      ...sight,
    })
    assert.equal(`${health} ${sinceMs} ${why}`, expected)
  })
}
