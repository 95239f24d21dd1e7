// SPDX-License-Identifier: Apache-2.0
/** Verifies that the offline commands run in a fresh clone. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { cpSync, mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { after, before, test } from 'node:test'
import manifest from '../../package.json' with { type: 'json' }

const ROOT = join(import.meta.dirname, '../..')
const EXAMPLE = join(ROOT, 'examples/basics')
const scratch = mkdtempSync(join(tmpdir(), 'metallb-clone-'))
after(() => rmSync(scratch, { recursive: true }))

/** PATH without the executables of this checkout's node_modules. */
const PATH = (process.env['PATH'] ?? '')
  .split(delimiter)
  .filter((entry) => !entry.startsWith(join(ROOT, 'node_modules')))
  .join(delimiter)

function run(executable: string, ...args: readonly string[]): Readonly<{ status: number | null; stdout: string }> {
  const { status, stdout, stderr } = spawnSync(executable, args, { encoding: 'utf8', env: { ...process.env, PATH } })
  assert.equal(status, 0, stderr)
  return { status, stdout }
}

const clone = join(scratch, 'clone')
before(() => {
  const files = execFileSync('git', ['ls-files', '--cached', '--others', '--exclude-standard'], {
    cwd: ROOT,
    encoding: 'utf8',
  })
  for (const file of files.trim().split('\n')) cpSync(join(ROOT, file), join(clone, file))
})

test('check and simulate run in a fresh clone without building anything', () => {
  const launcher = join(clone, 'bin/metallb')
  assert.match(run(launcher, 'check', EXAMPLE).stdout, /^no problems in \d+ objects\n$/)
  assert.equal(JSON.parse(run(launcher, 'simulate', EXAMPLE).stdout).configured, true)
  assert.ok(!readdirSync(clone).includes('build'))
  const packages = readdirSync(join(clone, 'node_modules')).filter((name) => !name.startsWith('.'))
  assert.ok(packages.includes(`node-linux-${process.arch}`))
  assert.deepEqual(
    packages.filter((name) => name in manifest.devDependencies),
    [],
  )
})
