// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { mention } from '../../test/framework/mention.ts'

const SCRIPT = join(import.meta.dirname, 'build-released-version')
const COMMIT = readFileSync(join(import.meta.dirname, '../../test/released-commit'), 'utf8').trim()

test('test/released-commit has a full commit hash, which cannot become ambiguous', () => {
  assert.match(COMMIT, /^[\da-f]{40}$/)
})

test('build-released-version names the commit and the fix if the history lacks that commit', (t) => {
  const scratch = mkdtempSync(join(tmpdir(), 'metallb-released-'))
  t.after(() => rmSync(scratch, { recursive: true }))
  const env = { ...process.env, GIT_DIR: join(scratch, 'git'), METALLB_TEST_CACHE: scratch }
  execFileSync('git', ['init', '--quiet', '--bare'], { env })

  const { status, stdout, stderr } = spawnSync(SCRIPT, { env, encoding: 'utf8' })

  assert.deepEqual({ status, stdout }, { status: 1, stdout: '' })
  assert.match(stderr, mention(COMMIT))
  assert.match(stderr, mention('git fetch --unshallow'))
})
