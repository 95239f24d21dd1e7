// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the return path, ping and traffic metrics on an e2e cluster with a DMZ and a stateful firewall. With
 * `METALLB_DMZ=all` (`make test-dmz`), it runs the full matrix and docs/guides/dmz.md.
 */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { removeCgroups } from '../framework/cluster/host-isolation.ts'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'

const ROOT = join(import.meta.dirname, '../..')
const SELECTION = process.env['METALLB_DMZ'] ?? 'samples'
const LIMIT_MS = SELECTION === 'all' ? 1_800_000 : 600_000

/** Builds all prerequisites first, because the sandbox has no network access. */
before(() => {
  execFileSync('make', ['image'], { cwd: ROOT, stdio: 'pipe' })
  execFileSync('tools/build-kubernetes', ['node'], { cwd: ROOT, stdio: 'pipe' })
  execFileSync('tools/build-helm', { cwd: ROOT, stdio: 'pipe' })
})
after(() => removeCgroups())

test('a pool in a DMZ works behind a stateful firewall (dmz/cases.ts, in a sandbox)', {
  timeout: LIMIT_MS + 10_000,
}, async (t) => {
  const output = await runScriptInSandbox(
    ['--test-force-exit', join(ROOT, 'test/e2e/dmz/cases.ts'), SELECTION],
    LIMIT_MS,
  )
  for (const line of output.split('\n')) if (/^✔ |^ok |measured: /.test(line)) t.diagnostic(line.trim())
})
