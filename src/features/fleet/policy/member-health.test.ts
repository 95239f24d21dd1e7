// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createHealthProbeHistory, observeMemberHealth, recordProbeResult } from './member-health.ts'

const MINUTE_MS = 60_000

/**
 * Each case has a name, the probes (`+` success, `-` failure, `m` a minute passes), and the health after each probe (U
 * up, D down, ? unknown).
 */
const CASES: readonly Readonly<{ name: string; probes: string; expected: string }>[] = [
  { name: 'recordProbeResult marks a member up after two successful probes', probes: '++', expected: '?U' },
  { name: 'recordProbeResult marks a member down after three failed probes', probes: '++---', expected: '?UUUD' },
  {
    name: 'recordProbeResult keeps a member up while failures stay below the threshold',
    probes: '++--+---',
    expected: '?UUUUUUD',
  },
  {
    name: 'recordProbeResult marks a down member up again after two successful probes',
    probes: '++---++',
    expected: '?UUUDDU',
  },
  { name: 'recordProbeResult marks a new member down if all its probes fail', probes: '---', expected: '??D' },
  {
    name: 'recordProbeResult doubles the success threshold when a member goes down a second time',
    probes: '++---++---++++',
    expected: '?UUUDDUUUDDDDU',
  },
  {
    name: 'recordProbeResult doubles the success threshold again when a member goes down a third time',
    probes: '++---++---++++---+++++++',
    expected: '?UUUDDUUUDDDDUUUDDDDDDDD',
  },
  {
    name: 'recordProbeResult resets flap damping after ten stable minutes',
    probes: '++---++---++++mmmmmmmmmm---++',
    expected: '?UUUDDUUUDDDDUUUDDU',
  },
]

for (const { name, probes, expected } of CASES) {
  test(name, () => {
    let nowMs = 0
    let history = createHealthProbeHistory(nowMs)
    let observed = ''
    for (const probe of probes) {
      nowMs += probe === 'm' ? MINUTE_MS : 1000
      if (probe === 'm') continue
      history = recordProbeResult(
        history,
        { reason: probe === '+' ? '' : 'nobody listens there', isUnresponsive: false },
        { successThreshold: 2, failureThreshold: 3, nowMs },
      )
      observed += { up: 'U', down: 'D', unknown: '?' }[history.health]
    }
    assert.equal(observed, expected)
  })
}

test("a GlobalService's member cluster is not reported as down on the first successful probe after a partition", () => {
  let history = createHealthProbeHistory(0)
  const observed = '++sss++'.split('').map((sign) => {
    const result = { reason: sign === 's' ? 'no answer' : '', isUnresponsive: sign === 's' }
    history = recordProbeResult(history, result, { successThreshold: 2, failureThreshold: 3, nowMs: 0 })
    return observeMemberHealth({
      isLocal: false,
      probeHistory: history,
      report: undefined,
      previous: undefined,
      nowMs: 0,
    }).health
  })
  assert.deepEqual(observed, ['unknown', 'up', 'unknown', 'unknown', 'unknown', 'unknown', 'up'])
})
