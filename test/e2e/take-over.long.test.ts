// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the one-command migration from a release of MetalLB's chart, and the revert. OLD_VERSIONS selects the MetalLB
 * versions.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { removeCgroups } from '../framework/cluster/host-isolation.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'

const ROOT = join(import.meta.dirname, '../..')
/** Builds all prerequisites first, because the sandbox has no network access. */
before(() => {
  execFileSync('make', ['image'], { cwd: ROOT, stdio: 'pipe' })
  execFileSync('tools/build-kubernetes', ['node'], { cwd: ROOT, stdio: 'pipe' })
  process.env['HELM'] = execFileSync('tools/build-helm', { cwd: ROOT, encoding: 'utf8' }).trimEnd()
})
after(() => removeCgroups())

test('MetalLB releases migrate to metallb-ts and back on an e2e cluster (take-over-cases.ts, in a sandbox)', async (context) => {
  // The cluster's processes run until the sandbox ends, so the test runner must force an exit when the tests are done.
  const output = await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'take-over-cases.ts')])
  for (const [, line = ''] of output.matchAll(/^(?:ℹ|#) (.*lost.*)$/gm)) context.diagnostic(line)
})
