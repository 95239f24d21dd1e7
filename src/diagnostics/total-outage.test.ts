// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildIncident } from '../../test/framework/fake/incidents.ts'
import type { AffectedService, Incident } from '../findings/incident-history.ts'
import { computeTotalOutage } from './total-outage.ts'

const NOW_MS = 1000

/** Builds an incident that leaves a/a unannounced from `startMs` on, unless `row` says otherwise. */
function build(startMs: number, row: Partial<AffectedService>, fields: Parameters<typeof buildIncident>[0] = {}) {
  const since = new Date(startMs).toISOString()
  return buildIncident({ startMs, services: [{ name: 'a/a', effect: 'unannounced', since, ...row }], ...fields })
}
const down = (startMs: number, gapMilliseconds: number) => build(startMs, { gapMilliseconds })
/** Three outages of 60 ms in all, somewhere from 100 to 400. */
const MERGED = build(100, { gapMilliseconds: 60, since: new Date(390).toISOString() }, { count: 3, durationMs: 300 })

const CASES: readonly Readonly<{ name: string; incidents: readonly Incident[]; fromMs?: number; expected: string }>[] =
  [
    { name: 'returns 0 without incidents', incidents: [], expected: '0' },
    { name: 'adds separate gaps', incidents: [down(100, 10), down(200, 20)], expected: '30' },
    { name: 'counts an overlap once', incidents: [down(100, 50), down(120, 50), down(130, 5)], expected: '70' },
    { name: 'cuts a gap at the start of the window', incidents: [down(100, 50)], fromMs: 140, expected: '10' },
    { name: 'counts a lasting outage up to now', incidents: [build(900, { isDown: true })], expected: '100' },
    { name: 'ignores a start in the future', incidents: [build(1100, { isDown: true })], expected: '0' },
    {
      name: 'adds the earlier outages of a Service that is down again',
      incidents: [build(100, { isDown: true, gapMilliseconds: 7, since: new Date(900).toISOString() })],
      expected: '107',
    },
    { name: 'counts merged outages in full', incidents: [MERGED, down(500, 5)], expected: '65' },
    { name: 'assumes that merged outages overlap a gap', incidents: [MERGED, down(200, 20)], expected: 'at least 60' },
    { name: 'keeps a long gap among merged outages', incidents: [MERGED, down(200, 90)], expected: 'at least 90' },
    {
      name: 'assumes that merged outages precede the window',
      incidents: [MERGED],
      fromMs: 110,
      expected: 'at least 50',
    },
    {
      name: 'leaves out an unknown gap',
      incidents: [build(1, { effect: 'moved' }), down(9, 5)],
      expected: 'at least 5',
    },
    {
      name: 'does not place the sum of several gaps at the start of the last one',
      incidents: [build(100, { gapMilliseconds: 60, since: new Date(500).toISOString() })],
      fromMs: 400,
      expected: 'at least 0',
    },
    {
      name: 'adds a move and a later outage of one incident',
      incidents: [{ ...down(100, 0), services: [...down(100, 5).services, ...down(300, 50).services] }],
      expected: '55',
    },
    {
      name: 'is complete if an incident omits only rerouted Services',
      incidents: [build(1, { name: 'a/b', effect: 'rerouted' }, { omittedServices: 900 })],
      expected: '0',
    },
    { name: 'ignores a rerouted Service', incidents: [build(1, { effect: 'rerouted' })], expected: '0' },
    { name: 'ignores other Services', incidents: [build(1, { name: 'a/b', gapMilliseconds: 5 })], expected: '0' },
    {
      name: 'is incomplete if an incident may omit the Service',
      incidents: [build(1, { name: 'a/b' }, { omittedServices: 1 })],
      expected: 'at least 0',
    },
  ]
for (const { name, incidents, fromMs = 0, expected } of CASES) {
  test(`computeTotalOutage ${name}`, () => {
    const { milliseconds, isComplete } = computeTotalOutage(incidents, 'a/a', { fromMs, nowMs: NOW_MS })
    assert.equal(`${isComplete ? '' : 'at least '}${milliseconds}`, expected)
  })
}
