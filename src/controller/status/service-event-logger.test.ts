// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { createSharingConflictError } from '../../ipam/allocation-error.ts'
import { createAllocationFailedEvent } from '../../ipam/validate-existing-addresses.ts'
import { createLog } from '../../lib/log.ts'
import { parseIp } from '../../net/ip.ts'
import { MAX_LOGGED_WARNINGS_PER_MINUTE, ServiceEventLogger } from './service-event-logger.ts'

test('ServiceEventLogger logs the first warnings of each minute and one summary line for the rest', async () => {
  const lines: string[] = []
  const clock = new SimClock()
  const log = new ServiceEventLogger(
    createLog('info', (line) => lines.push(line)),
    clock,
  )
  const logFailures = (count: number) => {
    for (let i = 0; i < count; i++) {
      log.logEvent({ type: 'Warning', reason: 'AllocationFailed', message: 'full' }, `a/${i}`)
    }
  }
  logFailures(10_000)
  assert.equal(lines.length, MAX_LOGGED_WARNINGS_PER_MINUTE + 1)
  assert.match(lines.at(-1) ?? '', /"level":"warn","msg":"more Services have warnings/)
  await clock.advance(60_000)
  logFailures(1)
  assert.match(lines.at(-1) ?? '', /"level":"warn","msg":"full","event":"AllocationFailed","service":"a\/0"/)
})

const buildSharing = (key: string) => ({ namespace: 'a', sharingKey: key, backendKey: '', key, ports: [] })

test('ServiceEventLogger keeps sharing keys out of the log', () => {
  const lines: string[] = []
  const log = new ServiceEventLogger(
    createLog('info', (line) => lines.push(line)),
    new SimClock(),
  )
  const ip = parseIp('192.0.2.1') ?? assert.fail()
  const conflict = { type: 'key', ip, existing: buildSharing('first'), users: ['a/c'] } as const
  const error = createSharingConflictError('a/b', buildSharing('second'), conflict)
  assert.match(error.message, /"first", not "second"/)
  log.logEvent(createAllocationFailedEvent('a/b', error), 'a/b')
  assert.match(lines.join(), /shared under the key <redacted>, not <redacted>\. Make the keys equal/)
})
