// SPDX-License-Identifier: Apache-2.0
/** Checks that each directory of src/ has a README.md, and that the README refers only to files that exist. */
import { posix } from 'node:path'

/** Number of source files from which a directory needs a README.md. */
const MIN_SOURCES_FOR_README = 3
const SOURCE = /^src\/.*\.(?:ts|c)$/
const FILE_REFERENCE = /`([^`\s]+\.(?:ts|c|h))`/g

/** Returns the directories of src/ that need a README.md and have none. `paths` lists all files of the repository. */
export function findDirsWithoutReadme(paths: readonly string[]): string[] {
  const sources = Map.groupBy(
    paths.filter((path) => SOURCE.test(path)),
    (path) => posix.dirname(path),
  )
  const large = [...sources].filter(([, found]) => found.length >= MIN_SOURCES_FOR_README)
  return large.map(([folder]) => folder).filter((folder) => !paths.includes(`${folder}/README.md`))
}

/**
 * Returns a message for each missing source file that a README names in backticks. File names are relative to the
 * README's directory.
 */
export function checkReadmeReferences(path: string, text: string, exists: (path: string) => boolean): string[] {
  const missing = [...text.matchAll(FILE_REFERENCE)]
    .map(([, name = '']) => name)
    .filter((name) => !exists(posix.join(posix.dirname(path), name)))
  return missing.map((name) => `names ${name}, which does not exist`)
}
