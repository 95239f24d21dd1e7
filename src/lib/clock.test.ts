// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sleep, systemClock } from './clock.ts'

const DELAY_CASES = [
  { name: 'a negative delay fires immediately', delayMs: -399.57, fires: true },
  { name: 'a delay beyond the range of setTimeout does not fire immediately', delayMs: 2 ** 40, fires: false },
]
for (const { name, delayMs, fires } of DELAY_CASES) {
  test(`with the system clock's timer, ${name}, without a Node.js process warning`, async (t) => {
    const warnings: string[] = []
    const onWarning = (warning: Error) => warnings.push(warning.name)
    process.on('warning', onWarning)
    t.after(() => process.off('warning', onWarning))
    let hasFired = false
    const timer = systemClock.after(delayMs, () => (hasFired = true))
    await sleep(systemClock, 2)
    timer.cancel()
    assert.deepEqual({ hasFired, warnings }, { hasFired: fires, warnings: [] })
  })
}
