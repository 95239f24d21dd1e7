// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Seen } from './notice.ts'
import { isKept, undescribed, withTable } from './page.ts'
import { SCENARIOS } from './scenarios.ts'

const CALM: Seen = { asked: 100, lost: 0, again: 0, gapMs: 20, lossMs: 0, reason: '', arpMs: 10 }

const CASES: readonly [name: string, seen: Partial<Seen>, mostMs: number | null, tolerance: number, kept: boolean][] = [
  ['no client impact', {}, 0, 1, true],
  ['one lost request if none is allowed', { lost: 1 }, 0, 1, false],
  ['an ARP retransmission if no impact is allowed', { arpMs: 1100 }, 0, 1, false],
  ['an outage below the limit', { lost: 40, gapMs: 450, lossMs: 400 }, 1000, 1, true],
  ['an outage above the limit', { gapMs: 1100 }, 1000, 1, false],
  ['partial request loss for longer than the limit', { lost: 9, lossMs: 1100 }, 1000, 1, false],
  ['an ARP outage above the limit', { arpMs: 1100 }, 1000, 1, false],
  ['an outage above the limit but within the tolerance', { gapMs: 1100 }, 1000, 2, true],
  ['any impact if there is no limit', { lost: 50, lossMs: 9000 }, null, 1, true],
]
for (const [name, seen, mostMs, tolerance, kept] of CASES) {
  test(`isWithinLimit for ${name}: limit ${kept ? 'kept' : 'broken'}`, () => {
    assert.equal(isKept({ ...CALM, ...seen }, { guide: '', mostMs }, tolerance), kept)
  })
}

test('replaceResultsTable replaces only the table and keeps the rest of the document', () => {
  const page = 'before\n<!-- measured: begin -->\nold\n<!-- measured: end -->\nafter\n'
  const next = withTable(page, 'Today.', ['| new |'])
  assert.match(
    next,
    /^before\n<!-- measured: begin -->\nToday\.\n\n\| failure [^]*\| new \|\n<!-- measured: end -->\nafter\n$/,
  )
  assert.equal(withTable(next, 'Today.', ['| new |']), next)
})

test('findUndocumentedScenarios reports every scenario for an empty document', () => {
  assert.deepEqual(undescribed('', SCENARIOS).length, SCENARIOS.length)
})
