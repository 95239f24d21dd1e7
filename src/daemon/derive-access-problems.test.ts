// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SERVICE_CIDRS } from '../kube/api-resources.ts'
import { deriveAccessProblems } from './derive-access-problems.ts'

const CASES = [
  { name: 'ignores that Kubernetes has no ServiceCIDRs', code: 'notFound', expected: [] },
  { name: 'reports another failure to list ServiceCIDRs', code: 'unavailable', expected: ['informerNotSynced'] },
]

for (const { name, code, expected } of CASES) {
  test(`deriveAccessProblems ${name}`, () => {
    const informers = [{ resource: SERVICE_CIDRS, isAwaited: false, failure: { code, reason: '', durationMs: 60_000 } }]
    const problems = deriveAccessProblems({ missingPermissions: [], informers, deletedKinds: [] })
    assert.deepEqual(
      problems.map((problem) => problem.code),
      expected,
    )
  })
}
