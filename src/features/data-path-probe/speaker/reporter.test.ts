// SPDX-License-Identifier: Apache-2.0

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/framework/fake/clock.ts'
import type { DataPathOutcome, DataPathResult } from '../../../findings/data-path-result.ts'
import type { EventWrite } from '../../../lib/kube-object.ts'
import { buildDataPathReport, type DataPathReport } from '../report.ts'
import { DataPathReporter } from './reporter.ts'

const TARGET = { address: '192.0.2.1', port: 80, protocol: 'layer2', node: 'node-3', probedAtMs: 1 } as const

function createFixture() {
  const clock = new SimClock()
  const results = new Map<string, DataPathResult>()
  const reports: DataPathReport[] = []
  const events: EventWrite[] = []
  const reporter = new DataPathReporter({
    node: 'node-1',
    buildReport: () => buildDataPathReport(results.values(), clock.wallMs()),
    getUid: () => 'u',
    publish: (report) => void reports.push(report),
    event: (event) => void events.push(event),
    clock,
  })
  const setOutcome = (service: string, outcome: DataPathOutcome | null) => {
    const [previous, current] = [results.get(service) ?? null, outcome && { ...TARGET, service, outcome }]
    if (current) results.set(service, current)
    else results.delete(service)
    reporter.onChange(previous, current)
  }
  return { clock, reports, events, setOutcome }
}

test('DataPathReporter publishes a failure and its recovery within a second, each with an Event', async () => {
  const { clock, reports, events, setOutcome } = createFixture()
  setOutcome('shop/web', 'ok')
  await clock.advance(20_000)
  for (const outcome of ['timeout', 'ok'] as const) {
    setOutcome('shop/web', outcome)
    await clock.advance(1000)
    assert.equal(reports.at(-1)?.results[0]?.outcome, outcome)
    await clock.advance(10_000)
  }
  assert.deepEqual(
    events.map(({ type, reason, object, uid }) => `${type} ${reason} ${object.namespace}/${object.name} ${uid}`),
    ['Warning dataPathFailed shop/web u', 'Normal dataPathRecovered shop/web u'],
  )
  assert.equal(
    events[0]?.message,
    'At 192.0.2.1, probes of port 80 fail through node-3 (timeout, probed from node-1). An administrator can find the cause with kubectl metallb doctor.',
  )
})

for (const { outcome, expected } of [
  { outcome: 'ok', expected: 2 },
  { outcome: 'timeout', expected: 20 },
] as const) {
  test(`DataPathReporter writes ${expected} reports for 500 results "${outcome}" in 100 s`, async () => {
    const { clock, reports, setOutcome } = createFixture()
    for (let at = 0; at < 500; at++) {
      setOutcome(`shop/s${at}`, outcome)
      await clock.advance(200)
    }
    assert.equal(reports.length, expected)
  })
}

test('DataPathReporter repeats the Event about a persistent failure after half an hour', async () => {
  const { clock, events, setOutcome } = createFixture()
  setOutcome('shop/web', 'timeout')
  setOutcome('shop/web', 'reset')
  await clock.advance(29 * 60_000)
  assert.equal(events.length, 1)
  await clock.advance(7 * 60_000)
  assert.equal(events.length, 2)
})

test('DataPathReporter retracts the failure of a removed target, reports no recovery, and then stops writing', async () => {
  const { clock, reports, events, setOutcome } = createFixture()
  setOutcome('shop/web', 'timeout')
  await clock.advance(10_000)
  setOutcome('shop/web', null)
  await clock.advance(1000)
  assert.deepEqual([reports.at(-1)?.results, events.length, clock.pendingTimerCount], [[], 1, 0])
})

test('DataPathReporter reports the recovery of a target that was replaced while it failed', () => {
  const { events, setOutcome } = createFixture()
  for (const outcome of ['timeout', null, 'pending', 'timeout', null, 'pending', 'ok'] as const) {
    setOutcome('shop/web', outcome)
  }
  assert.deepEqual(
    events.map(({ reason }) => reason),
    ['dataPathFailed', 'dataPathRecovered'],
  )
})
