// SPDX-License-Identifier: Apache-2.0
/**
 * Cache of the manifests in a directory. Only changed files are reloaded, and a file that becomes unreadable keeps its
 * last known good objects.
 */
import { sep } from 'node:path'
import { errnoOf, Fault } from '../lib/fault.ts'
import { whyOf } from './faults.ts'
import { comparePaths, type FileReading, manifestsBelow, readFile } from './files.ts'
import { reads } from './kinds.ts'
import { gather, type ManifestObjects } from './objects.ts'
import { type ManifestFile, readManifest, unreadFile } from './read.ts'
import type { DirectoryWatches } from './watches.ts'

/**
 * A cached manifest file. `id` identifies the content that was read last, even if `file` still holds the objects of an
 * earlier version.
 */
type Known = Readonly<{ id: string; file: ManifestFile }>

type ManifestFilesOptions = Readonly<{ root: string; namespace: string; watches: DirectoryWatches }>

/** Caches the parsed manifest files of a directory and reloads those that change. */
export class ManifestFiles {
  readonly #options: ManifestFilesOptions
  readonly #known = new Map<string, Known>()
  /** Error messages, by path, for directories that cannot be read or watched. */
  readonly #faults = new Map<string, string>()
  #objects = gather([])

  constructor(options: ManifestFilesOptions) {
    this.#options = options
  }

  get objects(): ManifestObjects {
    return this.#objects
  }

  get faults(): ReadonlyMap<string, string> {
    return this.#faults
  }

  /** Whether all files and directories could be read. If not, an object that appears to be missing may still exist. */
  get isComplete(): boolean {
    return this.#faults.size === 0 && !this.#known.values().some(({ file }) => file.broken)
  }

  /** Reloads the files that have changed on disk. */
  *refresh(): Generator<void> {
    const paths = yield* this.#list()
    let isChanged = false
    for (const path of this.#known.keys()) {
      if (!paths.has(path) && !this.#isUnread(path)) isChanged = this.#known.delete(path)
    }
    for (const path of paths) {
      const known = yield* this.#read(path, this.#known.get(path))
      if (known === this.#known.get(path)) continue
      isChanged = true
      if (known) this.#known.set(path, known)
      else this.#known.delete(path)
    }
    if (!isChanged) return
    const files = Array.from(this.#known.values(), ({ file }) => file)
    this.#objects = gather(files.toSorted((a, b) => comparePaths(a.file, b.file)))
  }

  /** Reports whether a path lies in a directory that cannot be read, in which case the file may still exist. */
  #isUnread(path: string): boolean {
    if (this.#faults.has(this.#options.root)) return true
    return this.#faults.keys().some((fault) => path === fault || path.startsWith(fault + sep))
  }

  *#list(): Generator<void, ReadonlySet<string>> {
    const { root, watches } = this.#options
    const paths = new Set<string>()
    this.#faults.clear()
    const fail = (path: string, thrown: unknown): void => {
      // Ignore dangling symbolic links and entries that were deleted during the walk.
      if (path !== root && ['ENOENT', 'ENOTDIR'].includes(errnoOf(thrown))) return
      this.#faults.set(path, thrown instanceof Fault ? thrown.message : `cannot read ${path}: ${whyOf(thrown)}`)
    }
    try {
      for (const path of manifestsBelow(root, { enter: (dir) => watches.add(dir), fail })) {
        paths.add(path)
        yield
      }
    } catch (thrown) {
      fail(root, thrown)
    }
    return paths
  }

  /** Reloads a file if it has changed and returns its cache entry, or undefined if it was deleted. */
  *#read(path: string, before: Known | undefined): Generator<void, Known | undefined> {
    const reading = readFile(path, before?.id)
    yield
    if (reading.type === 'unchanged') return before
    if (reading.type === 'gone') return undefined
    const file = yield* this.#contentOf(path, reading)
    const isKept = before !== undefined && file.broken
    return { id: reading.id, file: isKept ? { ...before.file, problems: file.problems, broken: true } : file }
  }

  *#contentOf(path: string, reading: Extract<FileReading, { id: string }>): Generator<void, ManifestFile> {
    if (reading.type === 'refused') return unreadFile(path, { severity: 'error', ...reading })
    // A shell redirection such as `generate > file` leaves the file empty until the first output, which must not delete
    // all of its objects.
    if (reading.bytes.length === 0) {
      const message = `${path} is empty; what it held stays as it was until the file has content again or is deleted`
      return unreadFile(path, { severity: 'warning', code: 'emptyFile', message })
    }
    return yield* readManifest({ file: path, bytes: reading.bytes }, { namespace: this.#options.namespace, reads })
  }
}
