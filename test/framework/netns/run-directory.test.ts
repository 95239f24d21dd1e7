// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { createScratchDirectory } from '../apiserver/scratch-directory.ts'
import { createRunDirectory } from './run-directory.ts'

const SCRIPT = `import { createRunDirectory } from '${import.meta.resolve('./run-directory.ts')}'
process.stdout.write(createRunDirectory(process.argv[1]))`

/** Creates a run directory in a process that then exits. `flags` are those of unshare. */
function createInChild(parent: string, ...flags: readonly string[]): string {
  return execFileSync('unshare', [...flags, process.execPath, '-e', SCRIPT, parent], { encoding: 'utf8' })
}

test('createRunDirectory removes the directory of a dead run, and keeps that of a live one', () => {
  const parent = createScratchDirectory('runs')
  const [live, dead] = [createRunDirectory(parent), createInChild(parent)]
  createInChild(parent)
  assert.deepEqual([existsSync(live), existsSync(dead)], [true, false])
})

test('createRunDirectory keeps the directory of a live run in another PID namespace', () => {
  const parent = createScratchDirectory('runs')
  const live = createRunDirectory(parent)
  createInChild(parent, '--map-root-user', '--pid', '--fork')
  assert.ok(existsSync(live))
})
