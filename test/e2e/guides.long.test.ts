// SPDX-License-Identifier: Apache-2.0
/** Tests what third-party MetalLB guides claim about running Pods, on an e2e cluster with kubelets. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { removeCgroups } from '../framework/cluster/host-isolation.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'

const ROOT = join(import.meta.dirname, '../..')
/** Builds all prerequisites first, because the sandbox has no network access. */
before(() => {
  execFileSync('make', ['image-debug'], { cwd: ROOT, stdio: 'pipe' })
  execFileSync('tools/build-kubernetes', ['node'], { cwd: ROOT, stdio: 'pipe' })
})
after(() => removeCgroups())

test('third-party MetalLB guides work on an e2e cluster (guides-cases.ts, in a sandbox)', async () => {
  // The cluster's processes run until the sandbox ends, so the test runner must force an exit when the tests are done.
  await runScriptInSandbox(['--test-force-exit', join(import.meta.dirname, 'guides-cases.ts')])
})
