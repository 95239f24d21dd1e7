// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { createLog } from '../../../../lib/log.ts'
import { PowerDnsPublisher } from './powerdns-publisher.ts'

test('leaves no timer running if it is closed while a rebuild of the zones is scheduled', () => {
  const clock = new SimClock()
  const publisher = new PowerDnsPublisher({
    config: { zones: ['lb.example.com'], nameServers: [] },
    servers: { pods: () => [], keyDirectory: '' },
    resolver: null,
    isEveryClusterRead: () => true,
    hasExternalDns: false,
    clock,
    random: () => 0,
    log: createLog('none'),
    onChange: () => {},
  })

  const idleTimerCount = clock.pendingTimerCount
  publisher.onSyncComplete()
  assert.equal(clock.pendingTimerCount, idleTimerCount + 1, 'the first sync schedules a rebuild')

  publisher.close()
  assert.equal(clock.pendingTimerCount, 0)
})
