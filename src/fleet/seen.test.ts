// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Seen, type Sight, seenNow, unseen } from './sighting.ts'

const BEFORE: Seen = { health: 'up', sinceMs: 5, why: '' }
const DOWN = { ...unseen(0), health: 'down', why: 'timeout' } as const
const SILENT = { ...DOWN, isSilent: true }
const SILENT_ONCE = { ...SILENT, health: 'up' } as const

/** Name, what there is to see at 9, and `health since why`. */
const CASES: readonly (readonly [string, Partial<Sight>, string])[] = [
  ['endpoints', { report: { endpoints: 1 } }, 'up 9 '],
  ['the same as before', { report: { endpoints: 1 }, before: BEFORE }, 'up 5 '],
  ['no endpoints any more', { report: { endpoints: 0 }, before: BEFORE }, 'down 9 it has no endpoints'],
  ['a cluster that cannot be reached', { before: BEFORE }, 'unknown 9 '],
  ['probes count more than endpoints', { probed: DOWN, report: { endpoints: 1 } }, 'down 9 timeout'],
  ['probes also reach a cluster whose API server is away', { probed: DOWN }, 'down 9 timeout'],
  ['nothing comes back: its network may be cut', { probed: SILENT }, 'unknown 9 timeout'],
  ['nothing comes back once', { probed: SILENT_ONCE, report: { endpoints: 1 } }, 'up 9 timeout'],
  ['nothing comes back once, and its cluster cannot be read', { probed: SILENT_ONCE }, 'unknown 9 timeout'],
  ['nothing comes back from our own member', { probed: SILENT, isOwn: true }, 'down 9 timeout'],
  ['before the first probes, what was seen last', { probed: unseen(0), before: BEFORE }, 'up 5 '],
  [
    'but not after our own member has failed the first one',
    { probed: { ...DOWN, health: 'unknown' }, before: BEFORE, isOwn: true },
    'unknown 9 timeout',
  ],
  ['the first probes of a new member', { probed: unseen(0), report: { endpoints: 1 } }, 'unknown 9 '],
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
