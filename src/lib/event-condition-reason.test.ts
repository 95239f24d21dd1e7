// SPDX-License-Identifier: Apache-2.0
/** Tests the conversion between codes and the reasons of Events and conditions. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { convertCodeToApiReason, parseConditionReason } from './event-condition-reason.ts'

const CASES = [
  { name: 'capitalizes a code of this project', code: 'poolExhausted', reason: 'PoolExhausted' },
  { name: "keeps MetalLB's spelling", code: 'notOwner', reason: 'notOwner' },
  {
    name: 'keeps a spelling that event filters rely on',
    code: 'healthCheckNeverPassed',
    reason: 'healthCheckNeverPassed',
  },
  { name: 'keeps the reason of a healthy condition', code: 'Assigned', reason: 'Assigned' },
]

for (const { name, code, reason } of CASES) {
  test(`when formatting a code as a Kubernetes reason, convertCodeToApiReason ${name}, and parseConditionReason restores the code`, () => {
    assert.equal(convertCodeToApiReason(code), reason)
    assert.equal(parseConditionReason(reason), code)
  })
}
