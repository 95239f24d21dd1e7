// SPDX-License-Identifier: Apache-2.0
/** Each folder of src/ has a README.md that is its map, and that names only files that exist. */
import { posix } from 'node:path'

/** A folder with fewer sources explains itself. */
const FEWEST_SOURCES = 3
const SOURCE = /^src\/.*\.(?:ts|c)$/
const NAMED = /`([^`\s]+\.(?:ts|c|h))`/g

/** Folders of src/ that need a map and have none. `paths` are those of all files. */
export function unmapped(paths: readonly string[]): string[] {
  const sources = Map.groupBy(
    paths.filter((path) => SOURCE.test(path)),
    (path) => posix.dirname(path),
  )
  const large = [...sources].filter(([, found]) => found.length >= FEWEST_SOURCES)
  return large.map(([folder]) => folder).filter((folder) => !paths.includes(`${folder}/README.md`))
}

/** What is wrong with one map. The files that it names in backticks are relative to its folder. */
export function mapProblems(path: string, text: string, exists: (path: string) => boolean): string[] {
  const missing = [...text.matchAll(NAMED)]
    .map(([, name = '']) => name)
    .filter((name) => !exists(posix.join(posix.dirname(path), name)))
  return missing.map((name) => `names ${name}, which is not there`)
}
