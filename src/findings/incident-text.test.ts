// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildIncident } from '../../test/framework/fake/incidents.ts'
import { describeDropped, describeIncident, lastsUntil } from './incident-text.ts'

const START = '2026-01-31T09:05:00.000Z'
const START_MS = Date.parse(START)
const NOW_MS = START_MS + 3_900_000
const DEATH = 'node-1 stopped responding (lasted 1 min)'

const moved = (name: string, gapMilliseconds?: number) =>
  ({ name, effect: 'moved', to: 'b', ...(gapMilliseconds !== undefined && { gapMilliseconds }) }) as const
const unannounced = (name: string, fields: object) =>
  ({ name, effect: 'unannounced', since: START, ...fields }) as const

const CASES: readonly (readonly [Parameters<typeof buildIncident>[0], string])[] = [
  [{}, `${DEATH}; default/web moved to node-2, gap 4.78 s`],
  [{ services: [moved('a/a')] }, `${DEATH}; a/a moved to b, gap not known`],
  [{ services: [moved('a/a', 0)] }, `${DEATH}; a/a moved to b, no gap`],
  [{ services: [moved('a/a', 3)] }, `${DEATH}; a/a moved to b, gap 3 ms`],
  [{ services: [moved('a/a', 0), moved('a/b', 0)] }, `${DEATH}; 2 Services moved, no gap`],
  [{ services: [moved('a/a', 0), moved('a/b')] }, `${DEATH}; 2 Services moved, 1 gap not known`],
  [
    { services: [moved('a/a'), moved('a/b', 900), unannounced('a/c', { gapMilliseconds: 46_000 })] },
    `${DEATH}; a/c unannounced for 46.00 s; 2 Services moved, longest gap 900 ms (a/b), 1 gap not known`,
  ],
  [{ services: [unannounced('a/a', {})] }, `${DEATH}; a/a unannounced for a time that is not known`],
  [
    { durationMs: null, services: [unannounced('a/a', { isDown: true })] },
    'node-1 stopped responding (ongoing for 1 h 5 min); a/a still unannounced, for 1 h 5 min so far',
  ],
  [
    { services: [unannounced('a/a', { gapMilliseconds: 5 }), unannounced('a/b', { isDown: true })] },
    `${DEATH}; 2 Services unannounced, 1 still down, longest gap 1 h 5 min (a/b)`,
  ],
  [{ services: [{ name: 'a/a', effect: 'rerouted' }] }, `${DEATH}; a/a rerouted to its other nodes`],
  [{ services: [], omittedServices: 4000 }, `${DEATH}; 4000 affected Services not listed`],
  [
    { services: [], isEndEstimated: true, podsStayedMilliseconds: 48_120 },
    "node-1 stopped responding (lasted at most 1 min); no announcement changed; the node's Pods stayed in their Services for 48.12 s",
  ],
  [
    { services: [], podsStayedThroughout: true, podsStayedMilliseconds: 60_000 },
    `${DEATH}; no announcement changed; the node's Pods stayed in their Services throughout`,
  ],
  [{ cause: 'later', durationMs: 0, count: 2 }, 'later; no announcement changed; the sum of 2 outages'],
]
for (const [fields, expected] of CASES) {
  test(`describeIncident says: ${expected}`, () => {
    assert.equal(describeIncident(buildIncident(fields), NOW_MS), expected)
  })
}

test('lastsUntil counts an outage that outlasts its cause', () => {
  const results = [{ gapMilliseconds: 89_000 }, { gapMilliseconds: 91_000 }, { isDown: true }].map((fields) =>
    lastsUntil(buildIncident({ services: [unannounced('a/a', fields)] }), START_MS + 90_000),
  )
  assert.deepEqual(results, [false, true, true])
})

test('describeDropped names what is missing, unless that is older than the time in question', () => {
  const dropped = { failure: 1, planned: 0, workload: 20, unread: 2, until: START }
  assert.equal(
    describeDropped({ dropped }, START_MS),
    'The history is incomplete until 2026-01-31 09:05:00 UTC: 1 failure dropped for lack of space, 20 workload incidents dropped for lack of space, 2 reports lost or damaged.',
  )
  assert.equal(describeDropped({ dropped }, START_MS + 1), null)
})
