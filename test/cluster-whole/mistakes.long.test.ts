// SPDX-License-Identifier: Apache-2.0
/** What administrators do wrong, on nodes with kubelets. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { removeCgroups } from '../../lab/whole-cluster/machine.ts'
import { runScript } from '../lab/failover-sandbox.ts'

/** A sandbox has no way out, by which anything that is missing could come. */
before(() => {
  const needed = 'make image && tools/build-kubernetes node && tools/build-helm'
  execFileSync('sh', ['-c', needed], { cwd: join(import.meta.dirname, '../..'), stdio: 'pipe' })
})
after(() => removeCgroups())

test('each mistake is named within 15 seconds (mistakes-cases.ts, in a sandbox)', async (context) => {
  const printed = await runScript(['--test-force-exit', join(import.meta.dirname, 'mistakes-cases.ts')])
  for (const [line] of printed.matchAll(/named after .*/g)) context.diagnostic(line)
})
