// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { buildIncident } from '../../../test/framework/fake/incidents.ts'
import { MAX_JOURNAL_REPORTS, parseJournal } from '../../findings/incident-journal.ts'
import { getNestedField, getNestedList } from '../../lib/unstructured.ts'
import { Journal } from './journal.ts'

const HOUR_MS = 3_600_000
const { services: SERVICES, ...DEATH } = buildIncident()

function createJournal() {
  const clock = new SimClock()
  const api = { isUnavailable: false }
  const published: (string | undefined)[] = []
  const journal = new Journal({
    clock,
    isApiUnavailable: () => api.isUnavailable,
    publish: (text) => published.push(text),
  })

  return { clock, api, published, journal, read: () => parseJournal(published.at(-1) ?? '') }
}

test('Journal publishes the 5,000 moves of an incident as one report, and counts those that it does not list', async () => {
  const { clock, published, journal, read } = createJournal()

  for (let index = 0; index < 5000; index++) {
    journal.add(DEATH, [{ name: `shop/web-${index}`, effect: 'moved', to: 'b' }])
  }
  await clock.advance(1000)

  const incident = read()?.reports[0]?.incident
  assert.deepEqual([published.length, read()?.count], [1, 1])
  assert.deepEqual(
    [getNestedList(incident, 'services').length, getNestedField(incident, 'omittedServices')],
    [1000, 4000],
  )
})

test('Journal keeps a failure while a tenant makes Services flap, and publishes these rarely', async () => {
  const { clock, published, journal, read } = createJournal()
  journal.add(DEATH, SERVICES)

  for (let index = 0; index < 600; index++) {
    journal.add({ ...DEATH, id: `flap-${index}`, kind: 'workload' }, SERVICES)
    await clock.advance(100)
  }
  journal.close()

  assert.equal(published.length, 7)
  assert.deepEqual([read()?.count, read()?.reports.length, read()?.reports[0]?.number], [601, MAX_JOURNAL_REPORTS, 1])
})

test('Journal keeps a report for an hour in which the API server is available', async () => {
  const { clock, api, published, journal, read } = createJournal()
  api.isUnavailable = true
  journal.add(DEATH, SERVICES)

  await clock.advance(8 * HOUR_MS)
  api.isUnavailable = false
  await clock.advance(HOUR_MS - 60_000)
  assert.deepEqual([published.length, read()?.reports.length], [1, 1])

  await clock.advance(HOUR_MS)
  assert.deepEqual([published.slice(1), clock.pendingTimerCount], [[undefined], 0])
})
