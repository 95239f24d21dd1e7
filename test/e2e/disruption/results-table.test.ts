// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TrafficImpact } from './client-impact.ts'
import { findUndocumentedScenarios, isWithinLimit, replaceResultsTable } from './results-table.ts'
import { FAILURE_SCENARIOS } from './scenarios.ts'

const NO_IMPACT: TrafficImpact = { sent: 100, lost: 0, losses: [], maxGapMs: 20, lossMs: 0, reason: '', arpMs: 10 }

const CASES: readonly Readonly<{
  name: string
  observed: Partial<TrafficImpact>
  maxMs: number | null
  tolerance: number
  isAccepted: boolean
}>[] = [
  { name: 'no client impact', observed: {}, maxMs: 0, tolerance: 1, isAccepted: true },
  { name: 'one lost request if none is allowed', observed: { lost: 1 }, maxMs: 0, tolerance: 1, isAccepted: false },
  {
    name: 'an ARP retransmission if no impact is allowed',
    observed: { arpMs: 1100 },
    maxMs: 0,
    tolerance: 1,
    isAccepted: false,
  },
  {
    name: 'an outage below the limit',
    observed: { lost: 40, maxGapMs: 450, lossMs: 400 },
    maxMs: 1000,
    tolerance: 1,
    isAccepted: true,
  },
  { name: 'an outage above the limit', observed: { maxGapMs: 1100 }, maxMs: 1000, tolerance: 1, isAccepted: false },
  {
    name: 'partial request loss for longer than the limit',
    observed: { lost: 9, lossMs: 1100 },
    maxMs: 1000,
    tolerance: 1,
    isAccepted: false,
  },
  { name: 'an ARP outage above the limit', observed: { arpMs: 1100 }, maxMs: 1000, tolerance: 1, isAccepted: false },
  {
    name: 'an outage above the limit but within the tolerance',
    observed: { maxGapMs: 1100 },
    maxMs: 1000,
    tolerance: 2,
    isAccepted: true,
  },
  {
    name: 'any impact if there is no limit',
    observed: { lost: 50, lossMs: 9000 },
    maxMs: null,
    tolerance: 1,
    isAccepted: true,
  },
]
for (const { name, observed, maxMs, tolerance, isAccepted } of CASES) {
  test(`for a failure scenario with ${name}, the documented limit on client impact counts as ${isAccepted ? 'kept' : 'broken'}`, () => {
    assert.equal(isWithinLimit({ ...NO_IMPACT, ...observed }, { maxMs }, tolerance), isAccepted)
  })
}

test('isWithinLimit applies a separate ARP limit only to the ARP replies', () => {
  const limit = { maxMs: 1000, maxArpMs: 5000 }
  const outcomes = [{ arpMs: 4000 }, { arpMs: 6000 }, { maxGapMs: 4000 }].map((observed) =>
    isWithinLimit({ ...NO_IMPACT, ...observed }, limit),
  )
  assert.deepEqual(outcomes, [true, false, false])
})

test('replaceResultsTable replaces only the table and keeps the rest of the document', () => {
  const doc = 'before\n<!-- measured: begin -->\nold\n<!-- measured: end -->\nafter\n'
  const next = replaceResultsTable(doc, ['| new |'])
  assert.match(next, /^before\n<!-- measured: begin -->\n\n\| failure [^]*\| new \|\n<!-- measured: end -->\nafter\n$/)
  assert.equal(replaceResultsTable(next, ['| new |']), next)
})

test('the check for undocumented failure scenarios reports every scenario if the document is empty', () => {
  assert.deepEqual(findUndocumentedScenarios('', FAILURE_SCENARIOS).length, FAILURE_SCENARIOS.length)
})

test('isWithinLimit accepts a reset only if a path may change', () => {
  const observed = { ...NO_IMPACT, lost: 1, losses: [{ sentMs: 0, endMs: 1, isReset: true, reason: '' }] }
  assert.equal(isWithinLimit(observed, { maxMs: 0 }), true)
  assert.equal(isWithinLimit(observed, { maxMs: 0, isPathStable: true }), false)
})
