// SPDX-License-Identifier: Apache-2.0
/** Checks that each directory of src/ has a README.md, and that the README refers only to files that exist. */
import { posix } from 'node:path'

/** Number of source files from which a directory needs a README.md. */
const FEWEST_SOURCES = 3
const SOURCE = /^src\/.*\.(?:ts|c)$/
const NAMED = /`([^`\s]+\.(?:ts|c|h))`/g

/** Returns the directories of src/ that need a README.md and have none. `paths` lists all files of the repository. */
export function unmapped(paths: readonly string[]): string[] {
  const sources = Map.groupBy(
    paths.filter((path) => SOURCE.test(path)),
    (path) => posix.dirname(path),
  )
  const large = [...sources].filter(([, found]) => found.length >= FEWEST_SOURCES)
  return large.map(([folder]) => folder).filter((folder) => !paths.includes(`${folder}/README.md`))
}

/**
 * Returns a message for each missing source file that a README names in backticks. File names are relative to the
 * README's directory.
 */
export function mapProblems(path: string, text: string, exists: (path: string) => boolean): string[] {
  const missing = [...text.matchAll(NAMED)]
    .map(([, name = '']) => name)
    .filter((name) => !exists(posix.join(posix.dirname(path), name)))
  return missing.map((name) => `names ${name}, which does not exist`)
}
