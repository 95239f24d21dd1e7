// SPDX-License-Identifier: Apache-2.0
/**
 * Tests connection forwarding on an e2e cluster with the real kube-proxy. CONNECTION_SEEDS is the number of seeds per
 * kube-proxy mode. If ROLLING_UPDATES is set, only that many rolling updates run instead, with and without connection
 * forwarding.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { removeCgroups } from '../framework/cluster/host-isolation.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'

const ROOT = join(import.meta.dirname, '../..')
const SEEDS = Number(process.env['CONNECTION_SEEDS'] ?? 2)
const UPDATES = Number(process.env['ROLLING_UPDATES'] ?? 0)
const [SCRIPT, COUNT] = UPDATES > 0 ? ['rolling-updates-cases.ts', UPDATES] : ['connections-cases.ts', SEEDS]
const LIMIT_MS = 700_000 + (UPDATES > 0 ? UPDATES * 60_000 : SEEDS * 240_000)

/** Builds all prerequisites first, because the sandbox has no network access. */
before(() => {
  execFileSync('make', ['image'], { cwd: ROOT, stdio: 'pipe' })
  execFileSync('tools/build-kubernetes', ['node'], { cwd: ROOT, stdio: 'pipe' })
  execFileSync('tools/build-helm', { cwd: ROOT, stdio: 'pipe' })
})
after(() => removeCgroups())

test(`established connections survive disruptions on an e2e cluster (${SCRIPT}, in a sandbox)`, {
  timeout: LIMIT_MS + 10_000,
}, async (t) => {
  const output = await runScriptInSandbox(
    ['--test-force-exit', join(import.meta.dirname, SCRIPT), String(COUNT)],
    LIMIT_MS,
  )
  for (const line of output.split('\n')) if (/ answers, | rolling updates, /.test(line)) t.diagnostic(line.trim())
})
