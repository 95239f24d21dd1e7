// SPDX-License-Identifier: Apache-2.0
/** Reads the files, directories and pipes named by PATH arguments. */
import { createReadStream, type Dirent, existsSync, realpathSync, type Stats, statSync } from 'node:fs'
import { dirname, join, sep } from 'node:path'
import { OperationalError } from '../lib/errors.ts'
import { readStreamBytes } from '../lib/read-stream.ts'
import { comparePaths, readFileIfChanged, walkManifestFiles } from '../manifests/find-files.ts'
import type { NamedFileContent } from '../manifests/parse-manifest.ts'
import { describeFileError } from '../manifests/store/errors.ts'
import { runWithoutProgress } from './progress.ts'

/** Maximum size of one input. The export of 10,000 Services with 50,000 Pods has at least 68 MB as JSON. */
const MAX_MANIFEST_BYTES = 256 * 1024 * 1024

export type UnreadablePathErrorKind = { code: 'unreadablePath'; path: string }

/** Callback that receives the error for each unreadable file inside a directory. */
export type PathErrorHandler = (error: OperationalError<UnreadablePathErrorKind>) => void

/**
 * Yields the contents of the file that a PATH argument names, or of each manifest under a directory. Throws an
 * OperationalError with code `unreadablePath` if the argument itself cannot be read, because the result would be wrong
 * without it. Unreadable files inside a directory are passed to `onError` and skipped. Hidden directories and links
 * inside it are passed to `onHidden` and skipped.
 */
export async function* readManifestsAtPath(
  path: string,
  onError: PathErrorHandler,
  onHidden?: (path: string) => void,
): AsyncGenerator<NamedFileContent> {
  const isStdin = path === '-'
  const stat = isStdin ? null : statPath(path)
  if (stat?.isDirectory()) {
    for (const file of listManifests(path, onError, onHidden)) {
      const bytes = readFileBytes(file)
      if (bytes instanceof OperationalError) onError(bytes)
      else yield { file, bytes }
    }
  } else if (stat?.isFile()) {
    const bytes = readFileBytes(path)
    if (bytes instanceof OperationalError) throw bytes
    yield { file: path, bytes }
  } else {
    // The path is stdin or a pipe, as in `metallb check <(helm template …)`.
    const stream = isStdin ? process.stdin : createReadStream(path)
    const read = () => readStream(path, stream)
    // The user may be typing stdin, or answering a prompt of the program before this one in the pipeline.
    yield { file: path, bytes: await (isStdin ? runWithoutProgress(read) : read()) }
  }
}

/**
 * Returns whether a file, with its symbolic links resolved, lies outside the directories of all PATH arguments. For an
 * argument that names a file, the directory that contains it counts.
 */
export function isLinkedOutside(file: string, paths: readonly string[]): boolean {
  if (!isRegularFile(file)) return false

  const target = realpathSync(file)
  const directories = paths.filter(existsSync).map((path) => (statSync(path).isDirectory() ? path : dirname(path)))
  return !directories.some((directory) => target.startsWith(join(realpathSync(directory), sep)))
}

function isRegularFile(path: string): boolean {
  return existsSync(path) && statSync(path).isFile()
}

function statPath(path: string): Stats {
  try {
    return statSync(path)
  } catch (thrown) {
    throw createUnreadablePathError(path, describeFileError(thrown), thrown)
  }
}

/**
 * Matches the hidden directories that nobody expects to be read: those of Git and its hosts, of a controller with
 * `--manifests`, and of a mounted ConfigMap, whose `..data` holds each file a second time.
 */
const INTERNAL_NAME_PATTERN = /^\.(?:git(?:hub|lab)?$|status$|\.)/

/**
 * Like kubectl, this lists hidden files. It skips hidden directories and links, because tools keep copies and examples
 * there, as in `.terraform` and `.venv`.
 */
function listManifests(dir: string, onError: PathErrorHandler, onHidden?: (path: string) => void): readonly string[] {
  const fail = (path: string, thrown: unknown): void =>
    onError(createUnreadablePathError(path, describeFileError(thrown), thrown))
  const skip = (entry: Dirent): boolean => {
    const isSkipped = entry.name.startsWith('.') && !entry.isFile()
    if (isSkipped && !INTERNAL_NAME_PATTERN.test(entry.name)) onHidden?.(join(entry.parentPath, entry.name))
    return isSkipped
  }

  try {
    return [...walkManifestFiles(dir, { skip, fail })].toSorted(comparePaths)
  } catch (thrown) {
    throw createUnreadablePathError(dir, describeFileError(thrown), thrown)
  }
}

function readFileBytes(path: string): Uint8Array | OperationalError<UnreadablePathErrorKind> {
  const result = readFileIfChanged(path, undefined, MAX_MANIFEST_BYTES)
  if (result.type === 'read') return result.bytes
  return result.type === 'refused'
    ? new OperationalError<UnreadablePathErrorKind>({ code: 'unreadablePath', path }, result.message)
    : createUnreadablePathError(path, 'the file no longer exists')
}

async function readStream(path: string, stream: AsyncIterable<unknown>): Promise<Uint8Array> {
  const bytes = await readStreamBytes(stream, MAX_MANIFEST_BYTES).catch((thrown: unknown) => {
    throw createUnreadablePathError(path, describeFileError(thrown), thrown)
  })
  if (bytes) return bytes

  throw createUnreadablePathError(
    path,
    `input exceeds the limit of ${MAX_MANIFEST_BYTES} bytes. Split it into smaller files.`,
  )
}

/**
 * Creates the `unreadablePath` error for a PATH argument, or a file inside a directory argument, that cannot be read.
 */
export function createUnreadablePathError(
  path: string,
  reason: string,
  cause?: unknown,
): OperationalError<UnreadablePathErrorKind> {
  return new OperationalError(
    { code: 'unreadablePath', path },
    `cannot read ${path === '-' ? 'stdin' : path}: ${reason}`,
    cause,
  )
}
