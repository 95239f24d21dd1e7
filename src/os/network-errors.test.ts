// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { toNetworkError } from './network-errors.ts'

test('toNetworkError describes a refused connection', () => {
  const { kind, message } = toNetworkError({ code: 'ECONNREFUSED' }, 'connect to 192.0.2.1 port 179')

  assert.deepEqual([kind.code, message], ['refused', 'cannot connect to 192.0.2.1 port 179: connection refused'])
})
