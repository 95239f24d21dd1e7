// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/sim/clock.ts'
import { createLog } from '../../lib/log.ts'
import { MOST_WARNINGS, ServiceLog } from './service-log.ts'

test('ServiceEventLogger logs the first warnings of each minute and one summary line for the rest', async () => {
  const lines: string[] = []
  const clock = new SimClock()
  const log = new ServiceLog(
    createLog('info', (line) => lines.push(line)),
    clock,
  )
  const refuse = (count: number) => {
    for (let i = 0; i < count; i++) log.say({ type: 'Warning', reason: 'AllocationFailed', message: 'full' }, `a/${i}`)
  }
  refuse(10_000)
  assert.equal(lines.length, MOST_WARNINGS + 1)
  assert.match(lines.at(-1) ?? '', /"level":"warn","msg":"more Services have warnings/)
  await clock.advance(60_000)
  refuse(1)
  assert.match(lines.at(-1) ?? '', /"level":"warn","msg":"full","event":"AllocationFailed","service":"a\/0"/)
})
