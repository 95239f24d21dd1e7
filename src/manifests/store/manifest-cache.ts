// SPDX-License-Identifier: Apache-2.0
/**
 * Cache of the manifests in a directory. Only changed files are reloaded, and a file that becomes unreadable keeps its
 * last known good objects.
 */
import type { Dirent } from 'node:fs'
import { sep } from 'node:path'
import { getErrorCode, OperationalError } from '../../lib/errors.ts'
import { comparePaths, type FileReadResult, readFileIfChanged, walkManifestFiles } from '../find-files.ts'
import { isKindReadByMetallb } from '../kinds.ts'
import { type ManifestObjects, mergeManifestFiles } from '../merge-objects.ts'
import { createUnreadableManifest, type ManifestFile, parseManifestFile } from '../parse-manifest.ts'
import type { DirectoryWatcher } from './directory-watcher.ts'
import { describeFileError } from './errors.ts'

/**
 * A cached manifest file. `id` identifies the content that was read last, even if `file` still holds the objects of an
 * earlier version.
 */
type CachedFile = Readonly<{ id: string; file: ManifestFile }>

type ManifestCacheOptions = Readonly<{ root: string; namespace: string; watcher: DirectoryWatcher }>

/** Editors and atomic writes use hidden names for their copies, which a daemon must not act on. */
const isHidden = ({ name }: Dirent): boolean => name.startsWith('.')

/** Caches the parsed manifest files of a directory and reloads those that change. */
export class ManifestCache {
  readonly #options: ManifestCacheOptions
  readonly #files = new Map<string, CachedFile>()
  /** Error messages, by path, for directories that cannot be read or watched. */
  readonly #readErrors = new Map<string, string>()
  #objects = mergeManifestFiles([])

  constructor(options: ManifestCacheOptions) {
    this.#options = options
  }

  get objects(): ManifestObjects {
    return this.#objects
  }

  get readErrors(): ReadonlyMap<string, string> {
    return this.#readErrors
  }

  /** Whether all files and directories could be read. If not, an object that appears to be missing may still exist. */
  get isComplete(): boolean {
    return this.#readErrors.size === 0 && !this.#files.values().some(({ file }) => file.broken)
  }

  /** Reloads the files that have changed on disk. */
  *refresh(): Generator<void> {
    const paths = yield* this.#scanAndWatch()

    let isChanged = false
    for (const path of this.#files.keys()) {
      if (paths.has(path) || this.#isUnderUnreadablePath(path)) continue
      this.#files.delete(path)
      isChanged = true
    }

    for (const path of paths) {
      const cached = yield* this.#read(path, this.#files.get(path))
      if (cached === this.#files.get(path)) continue
      isChanged = true
      if (cached) this.#files.set(path, cached)
      else this.#files.delete(path)
    }

    if (!isChanged) return
    const files = Array.from(this.#files.values(), ({ file }) => file)
    this.#objects = mergeManifestFiles(files.toSorted((a, b) => comparePaths(a.file, b.file)))
  }

  /** Reports whether a path lies in a directory that cannot be read, in which case the file may still exist. */
  #isUnderUnreadablePath(path: string): boolean {
    if (this.#readErrors.has(this.#options.root)) return true
    return this.#readErrors.keys().some((errorPath) => path === errorPath || path.startsWith(errorPath + sep))
  }

  /**
   * Returns the paths of all manifest files, and watches each directory on the way. The errors of this walk replace
   * those in `#readErrors`.
   */
  *#scanAndWatch(): Generator<void, ReadonlySet<string>> {
    const { root, watcher } = this.#options
    const paths = new Set<string>()
    this.#readErrors.clear()

    const fail = (path: string, thrown: unknown): void => {
      // Ignore dangling symbolic links and entries that were deleted during the walk.
      if (path !== root && ['ENOENT', 'ENOTDIR'].includes(getErrorCode(thrown))) return
      const message =
        thrown instanceof OperationalError ? thrown.message : `cannot read ${path}: ${describeFileError(thrown)}`
      this.#readErrors.set(path, message)
    }

    try {
      for (const path of walkManifestFiles(root, { skip: isHidden, enter: (dir) => watcher.add(dir), fail })) {
        paths.add(path)
        yield
      }
    } catch (thrown) {
      fail(root, thrown)
    }
    return paths
  }

  /** Reloads a file if it has changed and returns its cache entry, or undefined if it was deleted. */
  *#read(path: string, before: CachedFile | undefined): Generator<void, CachedFile | undefined> {
    const result = readFileIfChanged(path, before?.id)
    yield
    if (result.type === 'unchanged') return before
    if (result.type === 'gone') return undefined

    const file = yield* this.#parseFile(path, result)
    const keepLastGood = before !== undefined && file.broken
    return { id: result.id, file: keepLastGood ? { ...before.file, problems: file.problems, broken: true } : file }
  }

  *#parseFile(path: string, result: Extract<FileReadResult, { id: string }>): Generator<void, ManifestFile> {
    if (result.type === 'refused') return createUnreadableManifest(path, { severity: 'error', ...result })

    // A shell redirection such as `generate > file` leaves the file empty until the first output, which must not delete
    // all of its objects.
    if (result.bytes.length === 0) {
      const message = `${path} is empty. Its previous objects stay in use until the file has content again or is deleted.`
      return createUnreadableManifest(path, { severity: 'warning', code: 'emptyFile', message })
    }

    return yield* parseManifestFile(
      { file: path, bytes: result.bytes },
      { namespace: this.#options.namespace, isRelevantKind: isKindReadByMetallb },
    )
  }
}
