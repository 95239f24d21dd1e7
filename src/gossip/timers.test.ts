// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Clock } from '../lib/clock.ts'
import { GossipTimers } from './timers.ts'

test('GossipTimers reports a process pause once for several late timers, measured from the last timer that fired', () => {
  const fires: (() => void)[] = []
  let [nowMs, pausedMs] = [0, 0]
  const after: Clock['after'] = (_, fire) => {
    fires.push(fire)
    return { cancel() {} }
  }
  const timers = new GossipTimers({ monotonicMs: () => nowMs, wallMs: () => 0, after }, 250, (ms) => (pausedMs = ms))
  const rows = [
    ['probe', 'on time', 200, 200, 0],
    ['gossip', 'slightly late', 400, 650, 0],
    ['pushPull', 'late', 850, 1_101, 451],
    ['suspicion', 'delayed by the same pause', 900, 1_102, 0],
    ['relays', 'on time again', 1_300, 1_300, 0],
    ['handoff', 'a long pause', 1_500, 61_500, 60_200],
    ['probe', 'due long before the pause ended', 1_400, 61_501, 0],
  ] as const
  for (const [timer, , dueMs] of rows) timers.arm(timer, dueMs, () => {})
  for (const [at, [, name, , firesMs, expected]] of rows.entries()) {
    ;[nowMs, pausedMs] = [firesMs, 0]
    fires[at]?.()
    assert.equal(pausedMs, expected, name)
  }
})
