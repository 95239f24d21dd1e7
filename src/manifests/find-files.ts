// SPDX-License-Identifier: Apache-2.0
/** Finds and reads the manifest files in a directory tree, for the daemons and the CLI. */
import { type Dirent, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { getErrorCode } from '../lib/errors.ts'
import type { ManifestProblemCode } from './problem-codes.ts'
import { describeFileError } from './store/errors.ts'

/** Maximum size of a file that a daemon reads. It has little memory, and JSON.parse blocks its event loop. */
const MAX_DAEMON_FILE_BYTES = 32 * 1024 * 1024
/**
 * Maximum number of manifests and directories to visit. Symbolic links can lead to the whole file system, or to the
 * same files by millions of paths.
 */
const MAX_VISITED_PATHS = 50_000

export type FileReadResult =
  | Readonly<{ type: 'read'; id: string; bytes: Uint8Array }>
  | Readonly<{ type: 'unchanged' }>
  | Readonly<{ type: 'gone' }>
  | Readonly<{ type: 'refused'; id: string; code: ManifestProblemCode; message: string }>

/**
 * Reads a file unless its ID still equals `knownId`. The ID changes when the file is modified or replaced. A file
 * of more than `maxBytes` is refused without being read. Never throws.
 */
export function readFileIfChanged(path: string, knownId?: string, maxBytes = MAX_DAEMON_FILE_BYTES): FileReadResult {
  try {
    const stat = statSync(path, { bigint: true })
    const id = [stat.dev, stat.ino, stat.size, stat.mtimeNs, stat.ctimeNs].join('.')
    if (id === knownId) return { type: 'unchanged' }
    if (stat.isDirectory()) return { type: 'gone' }

    // Reading a pipe that has no writer would block.
    if (!stat.isFile()) return { type: 'refused', id, code: 'unreadable', message: `${path} is not a regular file` }
    if (stat.size > maxBytes) {
      const message = `${path} has ${stat.size} bytes, which exceeds the limit of ${maxBytes}. Split it into several files.`
      return { type: 'refused', id, code: 'tooLarge', message }
    }

    return { type: 'read', id, bytes: readFileSync(path) }
  } catch (thrown) {
    if (['ENOENT', 'ENOTDIR'].includes(getErrorCode(thrown))) return { type: 'gone' }
    return { type: 'refused', id: '', code: 'unreadable', message: `cannot read ${path}: ${describeFileError(thrown)}` }
  }
}

/**
 * Callbacks for a directory walk. `skip` selects the files and directories to leave out. `enter` is called before a
 * directory is listed, and `fail` for each path within it that cannot be read.
 */
type WalkCallbacks = Readonly<{
  skip(entry: Dirent): boolean
  enter?(dir: string): void
  fail(path: string, thrown: unknown): void
}>

/**
 * Yields the paths of all YAML and JSON files in a directory tree. Symbolic links to directories are followed unless
 * they lead back to an ancestor. Throws if the root cannot be read or the tree has more than MAX_VISITED_PATHS entries.
 *
 * Only the recursion passes the last two parameters: `ancestorIds` identifies the directories above `dir` by device and
 * inode, and `seen` counts the paths of the whole walk.
 */
export function* walkManifestFiles(
  dir: string,
  visitor: WalkCallbacks,
  ancestorIds: readonly string[] = [],
  seen = { paths: 0 },
): Generator<string> {
  // File IDs on Windows have 64 bits, so as numbers two directories could compare equal.
  const { dev, ino } = statSync(dir, { bigint: true })
  const id = `${dev}.${ino}`
  if (ancestorIds.includes(id)) return

  visitor.enter?.(dir)
  for (const entry of readdirSync(dir, { withFileTypes: true })) {
    if (visitor.skip(entry)) continue
    const path = join(dir, entry.name)

    try {
      const isDirectory = entry.isSymbolicLink() ? statSync(path).isDirectory() : entry.isDirectory()
      if (!isDirectory && !/\.(?:ya?ml|json)$/.test(entry.name)) continue

      seen.paths++
      if (seen.paths > MAX_VISITED_PATHS) {
        throw new Error(
          `it contains more than ${MAX_VISITED_PATHS} manifests, including those reached through symbolic links`,
        )
      }

      if (isDirectory) yield* walkManifestFiles(path, visitor, [...ancestorIds, id], seen)
      else yield path
    } catch (thrown) {
      // Exceeding the limit ends the whole walk, whereas any other error affects only this path.
      if (seen.paths > MAX_VISITED_PATHS) throw thrown
      visitor.fail(path, thrown)
    }
  }
}

/** Compares paths bytewise, like `LC_ALL=C sort`. JavaScript's default string order is by UTF-16 code units instead. */
export function comparePaths(a: string, b: string): number {
  return a === b ? 0 : Buffer.compare(Buffer.from(a), Buffer.from(b))
}
