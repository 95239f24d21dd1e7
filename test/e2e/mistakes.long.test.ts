// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the diagnostics for common operator mistakes on an e2e cluster with kubelets. METALLB_MISTAKES=all runs all
 * scenarios of mistake-scenarios/ instead of one of each kind. TEST_CASE selects rounds by their titles. The commands of
 * each case and their output are saved in build/test/mistakes/.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { removeCgroups } from '../framework/cluster/host-isolation.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'

const LIMIT_MS = process.env['METALLB_MISTAKES'] === 'all' ? 1_400_000 : 600_000

/** Builds all prerequisites first, because the sandbox has no network access. */
before(() => {
  const needed = 'make image && tools/build-kubernetes node && tools/build-helm'
  execFileSync('sh', ['-c', needed], { cwd: join(import.meta.dirname, '../..'), stdio: 'pipe' })
})
after(() => removeCgroups())

test('each operator mistake is diagnosed in time (mistakes-cases.ts, in a sandbox)', {
  timeout: LIMIT_MS + 10_000,
}, async (context) => {
  const script = join(import.meta.dirname, 'mistakes-cases.ts')
  const printed = await runScriptInSandbox(['--test-force-exit', script], LIMIT_MS)
  for (const [line] of printed.matchAll(/named after .*/g)) context.diagnostic(line)
})
