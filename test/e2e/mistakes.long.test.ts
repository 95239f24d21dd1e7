// SPDX-License-Identifier: Apache-2.0
/** Tests the diagnostics for common operator mistakes on an e2e cluster with kubelets. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { removeCgroups } from '../framework/cluster/host-isolation.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'

/** Builds all prerequisites first, because the sandbox has no network access. */
before(() => {
  const needed = 'make image && tools/build-kubernetes node && tools/build-helm'
  execFileSync('sh', ['-c', needed], { cwd: join(import.meta.dirname, '../..'), stdio: 'pipe' })
})
after(() => removeCgroups())

test('each operator mistake is diagnosed within 15 seconds (mistakes-cases.ts, in a sandbox)', async (context) => {
  const printed = await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'mistakes-cases.ts')])
  for (const [line] of printed.matchAll(/named after .*/g)) context.diagnostic(line)
})
