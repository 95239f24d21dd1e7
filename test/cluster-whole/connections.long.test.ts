// SPDX-License-Identifier: Apache-2.0
/** Open connections on a whole cluster with the real kube-proxy. CONNECTION_SEEDS: the seeds for each of its modes. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { removeCgroups } from '../../lab/whole-cluster/machine.ts'
import { runScript } from '../lab/failover-sandbox.ts'

const ROOT = join(import.meta.dirname, '../..')
const SEEDS = Number(process.env['CONNECTION_SEEDS'] ?? 2)
const LIMIT_MS = 600_000 + SEEDS * 240_000

/** A sandbox has no way out, by which anything that is missing could come. */
before(() => {
  execFileSync('make', ['image'], { cwd: ROOT, stdio: 'pipe' })
  execFileSync('tools/build-kubernetes', ['node'], { cwd: ROOT, stdio: 'pipe' })
  execFileSync('tools/build-helm', { cwd: ROOT, stdio: 'pipe' })
})
after(() => removeCgroups())

test('open connections on a whole cluster (connections-cases.ts, in a sandbox)', {
  timeout: LIMIT_MS + 10_000,
}, async (t) => {
  const said = await runScript(
    ['--test-force-exit', join(import.meta.dirname, 'connections-cases.ts'), String(SEEDS)],
    LIMIT_MS,
  )
  for (const line of said.split('\n')) if (line.includes(' answers, ')) t.diagnostic(line.trim())
})
