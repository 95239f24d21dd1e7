// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { BulkChangeStatusWriteDelay } from './bulk-change-write-delay.ts'

/** In each step, `plans` Services are planned, and a write is requested `idleMs` later. Steps start 2 s apart. */
const CASES = [
  { name: 'does not delay writes after a few changed Services', plans: [99, 99], idleMs: 0, delaysMs: [0, 0] },
  { name: 'delays writes by a second after a bulk change', plans: [2000, 1], idleMs: 0, delaysMs: [1000, 0] },
  {
    name: 'does not starve writes during repeated bulk changes',
    plans: [2000, 2000, 2000, 2000, 2000, 2000, 2000],
    idleMs: 0,
    delaysMs: [1000, 0, 0, 0, 0, 0, 1000],
  },
  { name: 'does not delay writes long after a bulk change', plans: [2000], idleMs: 60_000, delaysMs: [0] },
]
for (const { name, plans, idleMs, delaysMs } of CASES) {
  test(`the speaker's hold-off for status writes ${name}`, async () => {
    const clock = new SimClock()
    const holdOff = new BulkChangeStatusWriteDelay(clock)
    const measuredMs: number[] = []
    for (const count of plans) {
      for (let plan = 0; plan < count; plan++) holdOff.recordPlan()
      await clock.advance(idleMs)
      const startMs = clock.monotonicMs()
      const waited = holdOff.wait().then(() => measuredMs.push(clock.monotonicMs() - startMs))
      await clock.advance(2000)
      await waited
    }
    assert.deepEqual(measuredMs, delaysMs)
  })
}
