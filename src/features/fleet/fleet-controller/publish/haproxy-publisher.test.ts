// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../../../test/framework/fake/clock.ts'
import { createLog } from '../../../../lib/log.ts'
import { HaproxyPublisher } from './haproxy-publisher.ts'

test('HaproxyPublisher reports that it cannot update HAProxy', async () => {
  const clock = new SimClock()
  const servers = { pods: () => [], keyDirectory: '' }
  const publisher = new HaproxyPublisher({ servers, clock, log: createLog('none'), onChange: () => {} })

  await clock.advance(5000)

  assert.deepEqual(publisher.getProblem('default/shop'), {
    code: 'balancerUnreachable',
    message:
      'The fleet controller cannot update HAProxy, which keeps its previous backends: none of its Pods is running',
  })
  publisher.close()
})
