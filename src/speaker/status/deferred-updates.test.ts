// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimClock } from '../../../test/framework/fake/clock.ts'
import { DeferredStatusUpdates } from './deferred-updates.ts'

function createUpdates() {
  const [clock, idle] = [new SimClock(), Promise.withResolvers<void>()]
  const applied: string[] = []
  const apply = (service: string, value: number) => void applied.push(`${service}=${value}`)
  return {
    clock,
    idle,
    applied,
    updates: new DeferredStatusUpdates({ clock, waitUntilIdle: () => idle.promise, apply }),
  }
}

test('the speaker applies status updates immediately before it starts, and afterwards only the latest value once planning ends', async () => {
  const { clock, idle, applied, updates } = createUpdates()
  updates.set('web', 1)
  updates.start()
  for (const value of [2, 3]) updates.set('web', value)
  await clock.advance(1000)
  assert.deepEqual(applied, ['web=1'])
  idle.resolve()
  await updates.flushed()
  assert.deepEqual(applied, ['web=1', 'web=3'])
})

test('the speaker applies all deferred status updates in batches, even if the planning of announcements never ends', async () => {
  const { clock, applied, updates } = createUpdates()
  updates.start()
  for (let index = 0; index < 100; index++) updates.set(`web-${index}`, index)
  await clock.advance(5000)
  assert.equal(applied.length, 32)
  await clock.advance(60)
  assert.equal(applied.length, 100)
})
