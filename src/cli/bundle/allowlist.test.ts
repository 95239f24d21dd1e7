// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DAEMONS } from '../../commands.ts'
import { ALLOWED_FLAGS } from './allowlist.ts'

test('ALLOWED_FLAGS has every flag of every daemon, including those of the features', () => {
  const missing = DAEMONS.flatMap(({ flags }) => Object.keys(flags)).filter((name) => !ALLOWED_FLAGS.has(name))
  assert.deepEqual(missing, [])
})
