// SPDX-License-Identifier: Apache-2.0
/** Creates temporary directories that are removed shortly after this process exits, even if it is killed. */
import { mkdirSync, mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { createRunDirectory } from '../netns/run-directory.ts'
import { getSandboxDirectory } from '../netns/sandbox.ts'
import { runAfterExit } from './cleanup-after-exit.ts'

let root: string | undefined
let count = 0

/** Creates a numbered directory (`NAME-1`, `NAME-2`, ...) under the run directory and returns its path. */
export function createScratchDirectory(name: string): string {
  if (root === undefined) {
    const sandbox = getSandboxDirectory()
    root = sandbox === undefined ? createRunDirectory() : mkdtempSync(join(sandbox, 'tmp-'))
    runAfterExit('rm -rf "$1"', root)
  }

  count++
  const directory = join(root, `${name}-${count}`)
  mkdirSync(directory)
  return directory
}
