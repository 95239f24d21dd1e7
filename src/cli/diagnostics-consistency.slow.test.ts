// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertCommandsAgree, SCENARIOS } from '../../test/framework/builders/diagnostics/failure-scenarios.ts'

test('status, doctor and explain report the same findings for every pair of failures and for all failures at once', async () => {
  const all = SCENARIOS.map(({ scenario }) => scenario)
  for (const [at, one] of all.entries()) for (const other of all.slice(at + 1)) await assertCommandsAgree([one, other])
  assert.ok((await assertCommandsAgree(all)).length > 5)
})
