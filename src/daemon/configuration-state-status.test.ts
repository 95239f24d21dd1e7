// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildConfigurationStateStatus } from './configuration-state-status.ts'

test('buildConfigurationStateStatus replaces control characters, and keeps the lines of the summary', () => {
  const input = {
    type: 'configReconcilerValid',
    summary: 'a\u009bb\nc',
    otherConditions: [
      { type: 'metallb.io/nodeDrained', status: 'True', reason: 'NodeDrained', message: 'd\u0007e\nf' },
    ],
    wallMs: 0,
  } as const

  const status = buildConfigurationStateStatus({ ...input, currentStatus: {} })

  assert.equal(status?.errorSummary, 'a b\nc')
  assert.deepEqual(
    status?.conditions?.map(({ message }) => message),
    ['configuration error: a b\nc', 'd e f'],
  )
  assert.equal(buildConfigurationStateStatus({ ...input, currentStatus: { ...status } }), null)
})
