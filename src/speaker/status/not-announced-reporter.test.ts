// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import type { NotAnnouncedEntry } from '../../findings/not-announced-report.ts'
import { NOT_ANNOUNCED_REPORT_DELAY_MS, NotAnnouncedReporter } from './not-announced-reporter.ts'

function createFixture() {
  const clock = new SimClock()
  const reasons = new Map<string, NotAnnouncedEntry | null>()
  const published: string[] = []
  const publish = (all: ReadonlyMap<string, NotAnnouncedEntry>) =>
    published.push([...all.values()].map(({ reason }) => reason).join())
  const reporter = new NotAnnouncedReporter({
    clock,
    publish,
    explainNotAnnounced: (service) => reasons.get(service) ?? null,
  })
  const plan = (service: string, reason: NotAnnouncedEntry['reason'] | null) => {
    reasons.set(service, reason && { reason, message: '' })
    reporter.onServicePlanned(service)
  }
  const collectWrites = async (ms: number) => {
    await clock.advance(ms)
    return published.splice(0)
  }
  return { clock, plan, collectWrites }
}

test('NotAnnouncedReporter writes nothing and leaves no timer for a Service whose Pods start promptly', async () => {
  const { clock, plan, collectWrites } = createFixture()
  plan('web', 'noEndpoints')
  assert.deepEqual(await collectWrites(NOT_ANNOUNCED_REPORT_DELAY_MS - 1000), [])
  plan('web', null)
  assert.deepEqual([await collectWrites(60_000), clock.pendingTimerCount], [[], 0])
})

test('NotAnnouncedReporter publishes a persistent reason for not announcing a Service once despite replans, and clears it promptly', async () => {
  const { plan, collectWrites } = createFixture()
  const published: string[] = []
  for (let step = 0; step < 16; step++) {
    plan('web', 'noEndpoints')
    published.push(...(await collectWrites(500)))
  }
  assert.deepEqual(published, ['noEndpoints'])
  plan('web', null)
  assert.deepEqual(await collectWrites(2000), [''])
})

test('a speaker does not report a changed reason that lasts only briefly', async () => {
  const { plan, collectWrites } = createFixture()
  plan('web', 'noEndpoints')
  await collectWrites(10_000)
  plan('web', 'noSpeakerOnEligibleNodes')
  assert.deepEqual(await collectWrites(3000), [])
  plan('web', null)
  assert.deepEqual(await collectWrites(60_000), [''])
})

test('NotAnnouncedReporter publishes 2,000 unannounced Services in one write', async () => {
  const { plan, collectWrites } = createFixture()
  for (let at = 0; at < 2000; at++) plan(`web-${at}`, 'noEndpoints')
  const published = await collectWrites(60_000)
  assert.deepEqual([published.length, published[0]?.split(',').length], [1, 2000])
})
