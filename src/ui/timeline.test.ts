// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildIncident } from '../../test/framework/fake/incidents.ts'
import { buildTimeline, fitTimeRange, TIME_RANGES } from './timeline.ts'

const NOW_MS = Date.parse('2027-01-12T09:41:27Z')
const MINUTE_MS = 60_000

for (const { name, ageMinutes, durationMs, slots } of [
  { name: 'omits an incident that ended before the period', ageMinutes: 90, durationMs: MINUTE_MS, slots: [] },
  { name: 'puts an older incident that still lasts into the first slot', ageMinutes: 90, durationMs: null, slots: [0] },
  {
    name: 'puts an incident from a clock that is ahead into the last slot',
    ageMinutes: -10,
    durationMs: 0,
    slots: [20],
  },
  { name: 'gives an incident without a duration a whole slot', ageMinutes: 30, durationMs: 0, slots: [10] },
]) {
  test(`buildTimeline ${name}`, () => {
    const incident = buildIncident({ startMs: NOW_MS - ageMinutes * MINUTE_MS, durationMs })
    const { rows } = buildTimeline([incident], {
      nodes: ['node-1'],
      range: TIME_RANGES[0] ?? assert.fail(),
      nowMs: NOW_MS,
    })

    const found = rows.flatMap(({ marks }) => marks.map(({ left, width }) => Math.round(left / width)))
    assert.deepEqual(found, slots)
  })
}

for (const [label, ageMinutes] of Object.entries({ '1 h': 59, '24 h': 61, '7 d': 2000, '30 d': 100_000 })) {
  test(`fitTimeRange chooses ${label} for an incident that began ${ageMinutes} minutes ago`, () => {
    assert.equal(fitTimeRange([buildIncident({ startMs: NOW_MS - ageMinutes * MINUTE_MS })], NOW_MS).label, label)
  })
}
