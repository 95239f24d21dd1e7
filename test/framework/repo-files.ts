// SPDX-License-Identifier: Apache-2.0
/**
 * Lists and reads the files that the convention tests check: all files that git tracks or would track after `git add`.
 */
import { execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

export const ROOT = join(import.meta.dirname, '../..')

/**
 * A convention check. Returns one message per problem in a file, or none if the file conforms. `path` is relative to
 * the repository root.
 */
export type ConventionCheck = (path: string, source: string) => readonly string[]

/**
 * Returns the sorted paths of all tracked and untracked, non-ignored files. Omits files that git lists but that were
 * deleted from disk.
 */
export function listRepoFiles(): string[] {
  // CI may run as a user who does not own the checkout.
  const git = [
    '-c',
    'safe.directory=*',
    'ls-files',
    '-z',
    '--cached',
    '--others',
    '--exclude-standard',
    '--deduplicate',
  ]
  const listed = execFileSync('git', git, { cwd: ROOT, encoding: 'utf8' })
  const paths = listed.split('\0').filter((path) => path !== '' && existsSync(join(ROOT, path)))
  return paths.toSorted()
}

export function readRepoFile(path: string): string {
  return readFileSync(join(ROOT, path), 'utf8')
}

/**
 * Runs a convention check on every file that `applies` selects, and returns the messages prefixed with the file path.
 */
export function findViolations(check: ConventionCheck, applies: (path: string) => boolean): string[] {
  return listRepoFiles()
    .filter(applies)
    .flatMap((path) => check(path, readRepoFile(path)).map((message) => `${path}: ${message}`))
}

export const isTypeScript = (path: string): boolean => path.endsWith('.ts')
export const isTest = (path: string): boolean => path.endsWith('.test.ts')
