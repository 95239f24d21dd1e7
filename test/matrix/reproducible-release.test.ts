// SPDX-License-Identifier: Apache-2.0
/** Implements the stage `reproducible`: checks that an independent build of the release gives the same files. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { ROOT } from '../framework/repo-files.ts'

const scratch = mkdtempSync(join(tmpdir(), 'metallb-reproducible-'))
after(() => rmSync(scratch, { recursive: true }))

/** Runs `make release` in a checkout after the shell commands `prepare`, and returns the content of SHA256SUMS. */
function makeRelease(checkout: string, prepare: string, env: NodeJS.ProcessEnv = {}): string {
  execFileSync('sh', ['-c', `${prepare} && make -C "$0" release`, checkout], {
    cwd: ROOT,
    stdio: 'pipe',
    env: { ...process.env, ...env, REGISTRY: 'registry.example.org/team' },
  })
  return readFileSync(join(checkout, 'build/release/SHA256SUMS'), 'utf8')
}

test('make release gives the same files in another directory, with another umask and an empty image store', () => {
  const first = makeRelease(ROOT, 'umask 022')
  const copy =
    'umask 077 && mkdir "$0" && tar --create --exclude=./build --exclude=./dist . | ' +
    'tar --extract --no-same-permissions --touch --directory "$0"'
  const second = makeRelease(join(scratch, 'checkout'), copy, { METALLB_BUILDAH_STORE: join(scratch, 'store') })
  assert.equal(second, first)
})
