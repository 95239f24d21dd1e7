// SPDX-License-Identifier: Apache-2.0
/**
 * Status files that the controller writes, one per object: `.status/<plural kind>/<namespace>.<name>.json`.
 *
 * Each file is written under a temporary name and renamed atomically, so a reader sees the old or the new version even
 * if the controller is killed. Temporary files are in `.status/.tmp`, on the same file system but outside the
 * directories that speakers watch. Nothing is fsynced, so a power failure may lose the last few seconds. Writes are
 * synchronous: each takes about 50 µs, and memory and disk never differ between event loop iterations.
 */
import { hash } from 'node:crypto'
import { mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { ObjectRef } from '../../lib/config-problem.ts'
import { getErrorCode } from '../../lib/errors.ts'
import { runFileWriteWrappingErrors } from './errors.ts'

/**
 * Writes, lists and removes the files in the `.status` directory. Paths are relative to it, and a failed write throws
 * OperationalError.
 */
export class StatusFileStore {
  readonly root: string
  #counter = 0

  /** Creates the store for the manifest directory `dir`. */
  constructor(dir: string) {
    this.root = join(dir, '.status')
  }

  /** Creates the status directories that other processes watch. */
  createDirectories(): void {
    for (const folder of ['services', 'events']) runFileWriteWrappingErrors(join(this.root, folder), mkdir)
  }

  /** Removes the temporary files left by a killed controller. The caller must hold the directory lock. */
  removeTemporaryFiles(): void {
    this.remove('.tmp')
    runFileWriteWrappingErrors(join(this.root, '.tmp'), mkdir)
  }

  write(path: string, content: unknown): void {
    const text = `${JSON.stringify(content, null, 2)}\n`
    const temporary = join(this.root, '.tmp', `${process.pid}-${this.#counter}`)
    this.#counter++

    runFileWriteWrappingErrors(join(this.root, path), (target) => {
      try {
        writeFileSync(temporary, text)
        renameSync(temporary, target)
      } catch (thrown) {
        if (getErrorCode(thrown) !== 'ENOENT') throw thrown

        // Either .status was deleted, or this is the first object of its kind.
        mkdir(dirname(target))
        mkdir(dirname(temporary))
        writeFileSync(temporary, text)
        renameSync(temporary, target)
      }
    })
  }

  /** Removes a file or a directory, if it exists. */
  remove(path: string): void {
    runFileWriteWrappingErrors(join(this.root, path), (target) => rmSync(target, { recursive: true, force: true }))
  }

  /** Returns the paths of the files in a status directory, or an empty list if it does not exist. */
  list(folder: string): string[] {
    try {
      const names = readdirSync(join(this.root, folder))
      return names.filter((name) => !name.startsWith('.')).map((name) => join(folder, name))
    } catch (thrown) {
      if (getErrorCode(thrown) === 'ENOENT') return []
      throw thrown
    }
  }
}

function mkdir(path: string): void {
  mkdirSync(path, { recursive: true })
}

/**
 * Returns the name of the directory that holds the status files of a Kubernetes kind: the kind's lowercase plural, as
 * in API paths.
 */
export function getKindDirectory(kind: string): string {
  const lower = kind.toLowerCase()
  if (lower.endsWith('status')) return `${lower}es`
  return lower.endsWith('y') ? `${lower.slice(0, -1)}ies` : `${lower}s`
}

/** Returns the path of an object's status file, relative to `.status`. */
export function getStatusFilePath(ref: ObjectRef): string {
  return join(getKindDirectory(ref.kind), buildStatusFileName(ref))
}

/**
 * Maximum length of a file name on Linux (NAME_MAX). A Kubernetes namespace and name can have up to 63 + 253
 * characters.
 */
const MAX_NAME_BYTES = 255

/** With a namespace of 63 characters, the hash and the suffixes, a truncated name stays within MAX_NAME_BYTES. */
const TRUNCATED_NAME_CHARS = 120

/**
 * Returns the file name `namespace.name.json` for an object. A name that would be too long is truncated and made unique
 * with a hash.
 */
export function buildStatusFileName({ namespace, name }: Pick<ObjectRef, 'namespace' | 'name'>, suffix = ''): string {
  const full = `${namespace}.${name}${suffix}.json`
  if (Buffer.byteLength(full) <= MAX_NAME_BYTES) return full

  const digest = hash('sha256', `${namespace}.${name}`).slice(0, 16)
  return `${namespace}.${name.slice(0, TRUNCATED_NAME_CHARS)}-${digest}${suffix}.json`
}
