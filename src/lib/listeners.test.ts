// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Listeners } from './listeners.ts'

test('Listeners calls every listener, in the order in which they were added', () => {
  const listeners = new Listeners<[value: number]>()
  const calls: string[] = []
  listeners.add((value) => calls.push(`first ${value}`))
  listeners.add((value) => calls.push(`second ${value}`))

  listeners.emit(1)

  assert.deepEqual(calls, ['first 1', 'second 1'])
})
