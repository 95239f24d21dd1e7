// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../test/sim/clock.ts'
import type { NotAnnouncedEntry } from '../../../advice/silence-report.ts'
import { LASTS_MS, Silences } from './silences.ts'

function rig() {
  const clock = new SimClock()
  const reasons = new Map<string, NotAnnouncedEntry | null>()
  const told: string[] = []
  const tell = (all: ReadonlyMap<string, NotAnnouncedEntry>) =>
    told.push([...all.values()].map(({ reason }) => reason).join())
  const silences = new Silences({ clock, tell, whySilent: (service) => reasons.get(service) ?? null })
  const plan = (service: string, reason: NotAnnouncedEntry['reason'] | null) => {
    reasons.set(service, reason && { reason, message: '' })
    silences.planned(service)
  }
  const toldWithin = async (ms: number) => {
    await clock.advance(ms)
    return told.splice(0)
  }
  return { clock, plan, toldWithin }
}

test('NotAnnouncedReporter writes nothing and leaves no timer for a Service whose Pods start promptly', async () => {
  const { clock, plan, toldWithin } = rig()
  plan('web', 'noEndpoints')
  assert.deepEqual(await toldWithin(LASTS_MS - 1000), [])
  plan('web', null)
  assert.deepEqual([await toldWithin(60_000), clock.waiting], [[], 0])
})

test('NotAnnouncedReporter publishes a persistent reason once despite repeated replans, and clears it promptly', async () => {
  const { plan, toldWithin } = rig()
  const told: string[] = []
  for (let step = 0; step < 16; step++) {
    plan('web', 'noEndpoints')
    told.push(...(await toldWithin(500)))
  }
  assert.deepEqual(told, ['noEndpoints'])
  plan('web', null)
  assert.deepEqual(await toldWithin(2000), [''])
})

test('NotAnnouncedReporter does not report a missing permit that arrives shortly after a standby cluster becomes active', async () => {
  const { plan, toldWithin } = rig()
  plan('web', 'clusterWithdrawn')
  await toldWithin(10_000)
  plan('web', 'speakerSilent')
  assert.deepEqual(await toldWithin(3000), [])
  plan('web', null)
  assert.deepEqual(await toldWithin(60_000), [''])
})

test('NotAnnouncedReporter publishes 2,000 unannounced Services in one write', async () => {
  const { plan, toldWithin } = rig()
  for (let at = 0; at < 2000; at++) plan(`web-${at}`, 'noEndpoints')
  const told = await toldWithin(60_000)
  assert.deepEqual([told.length, told[0]?.split(',').length], [1, 2000])
})
