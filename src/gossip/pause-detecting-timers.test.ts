// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '../lib/clock.ts'
import { GossipTimers } from './pause-detecting-timers.ts'

test('GossipTimers reports a process pause once for several late timers, measured from the last timer that fired', () => {
  const fires: (() => void)[] = []
  let [nowMs, pausedMs] = [0, 0]
  const after: Clock['after'] = (_, fire) => {
    fires.push(fire)
    return { cancel() {} }
  }
  const timers = new GossipTimers({ monotonicMs: () => nowMs, wallMs: () => 0, after }, 250, (ms) => (pausedMs = ms))

  const rows = [
    { timer: 'probe', name: 'on time', dueMs: 200, firesMs: 200, expected: 0 },
    { timer: 'gossip', name: 'slightly late', dueMs: 400, firesMs: 650, expected: 0 },
    { timer: 'pushPull', name: 'late', dueMs: 850, firesMs: 1_101, expected: 451 },
    { timer: 'suspicion', name: 'delayed by the same pause', dueMs: 900, firesMs: 1_102, expected: 0 },
    { timer: 'relays', name: 'on time again', dueMs: 1_300, firesMs: 1_300, expected: 0 },
    { timer: 'handoff', name: 'a long pause', dueMs: 1_500, firesMs: 61_500, expected: 60_200 },
    { timer: 'probe', name: 'due long before the pause ended', dueMs: 1_400, firesMs: 61_501, expected: 0 },
  ] as const

  for (const { timer, dueMs } of rows) timers.arm(timer, dueMs, () => {})
  for (const [at, { name, firesMs, expected }] of rows.entries()) {
    nowMs = firesMs
    pausedMs = 0
    fires[at]?.()
    assert.equal(pausedMs, expected, name)
  }
})
