// SPDX-License-Identifier: Apache-2.0
/**
 * Verifies that `status`, `doctor` and `explain` report the same findings for any failure, and that their output fits
 * in 80 columns.
 */

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertCommandsAgree, SCENARIOS } from '../../test/framework/builders/diagnostics/failure-scenarios.ts'
import { formatObjects } from '../findings/finding.ts'

for (const { name, scenario, expected } of SCENARIOS) {
  test(`metallb status, doctor and explain report the same findings for one cluster state: ${name}`, async () => {
    assert.deepEqual(
      (await assertCommandsAgree([scenario])).map((one) => `${one.code}: ${formatObjects(one.concerns ?? [])}`),
      expected,
    )
  })
}

test("the finding for a missing speaker suggests a fix based on the Pod's state", async () => {
  const [found] = await assertCommandsAgree([{ pods: { 'node-3': 'ImagePullBackOff' } }])
  assert.match(
    found?.message ?? '',
    /^The speaker is not running on node-3\. .*ImagePullBackOff\. Check the image's name/,
  )
})
