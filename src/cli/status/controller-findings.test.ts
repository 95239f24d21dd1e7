// SPDX-License-Identifier: Apache-2.0
/** Tests how `doctor` shows the findings in the controller's report. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createDiagnosedCluster, publishReport } from '../../../test/framework/fake/diagnosed-cluster.ts'
import type { ControllerFinding } from '../../findings/controller-findings.ts'
import { buildClusterDoctorResponse, readCluster } from './read-cluster.ts'

const FINDING: ControllerFinding = {
  code: 'defaultPoolNotApplied',
  severity: 'error',
  message: 'the pool cannot be written',
  fix: '',
  concerns: ['IPAddressPool default'],
}

async function diagnose(findings: readonly ControllerFinding[] | null) {
  const context = createDiagnosedCluster()
  if (findings) publishReport(context, { findings: [{ topic: 'defaultPool', findings }] })
  const response = await buildClusterDoctorResponse(await readCluster(context.cluster, context.clock))
  const check = response.checks.find(({ subject }) => subject === 'Default pool')
  return { result: check?.result, findings: check?.findings.map((index) => response.findings[index]) }
}

test('doctor lists the check of a topic only if the controller has published it', async () => {
  assert.equal((await diagnose(null)).result, undefined)
  assert.equal((await diagnose([])).result, 'passed')
  assert.partialDeepStrictEqual(await diagnose([FINDING]), { result: 'failed', findings: [FINDING] })
})

test("doctor drops a controller's command that is not on the allowlist, and an invalid object name", async () => {
  const { findings } = await diagnose([{ ...FINDING, fix: 'kubectl delete ns shop', concerns: ['Node a; reboot'] }])
  assert.deepEqual(
    findings?.map((finding) => [finding?.fix, finding?.concerns]),
    [['', []]],
  )
})
