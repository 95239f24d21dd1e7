// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TrafficImpact } from './client-impact.ts'
import { findUndocumentedScenarios, isWithinLimit, replaceResultsTable } from './results-table.ts'
import { FAILURE_SCENARIOS } from './scenarios.ts'

const NO_IMPACT: TrafficImpact = { sent: 100, lost: 0, retried: 0, maxGapMs: 20, lossMs: 0, reason: '', arpMs: 10 }

const CASES: readonly [
  name: string,
  seen: Partial<TrafficImpact>,
  mostMs: number | null,
  tolerance: number,
  kept: boolean,
][] = [
  ['no client impact', {}, 0, 1, true],
  ['one lost request if none is allowed', { lost: 1 }, 0, 1, false],
  ['an ARP retransmission if no impact is allowed', { arpMs: 1100 }, 0, 1, false],
  ['an outage below the limit', { lost: 40, maxGapMs: 450, lossMs: 400 }, 1000, 1, true],
  ['an outage above the limit', { maxGapMs: 1100 }, 1000, 1, false],
  ['partial request loss for longer than the limit', { lost: 9, lossMs: 1100 }, 1000, 1, false],
  ['an ARP outage above the limit', { arpMs: 1100 }, 1000, 1, false],
  ['an outage above the limit but within the tolerance', { maxGapMs: 1100 }, 1000, 2, true],
  ['any impact if there is no limit', { lost: 50, lossMs: 9000 }, null, 1, true],
]
for (const [name, observed, maxMs, tolerance, isAccepted] of CASES) {
  test(`isWithinLimit for ${name}: limit ${isAccepted ? 'kept' : 'broken'}`, () => {
    assert.equal(isWithinLimit({ ...NO_IMPACT, ...observed }, { guide: '', maxMs }, tolerance), isAccepted)
  })
}

test('replaceResultsTable replaces only the table and keeps the rest of the document', () => {
  const doc = 'before\n<!-- measured: begin -->\nold\n<!-- measured: end -->\nafter\n'
  const next = replaceResultsTable(doc, 'Today.', ['| new |'])
  assert.match(
    next,
    /^before\n<!-- measured: begin -->\nToday\.\n\n\| failure [^]*\| new \|\n<!-- measured: end -->\nafter\n$/,
  )
  assert.equal(replaceResultsTable(next, 'Today.', ['| new |']), next)
})

test('findUndocumentedScenarios reports every scenario for an empty document', () => {
  assert.deepEqual(findUndocumentedScenarios('', FAILURE_SCENARIOS).length, FAILURE_SCENARIOS.length)
})
