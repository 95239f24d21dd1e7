// SPDX-License-Identifier: Apache-2.0
import { type FSWatcher, statSync, watch } from 'node:fs'
import { createFileWatchError } from './errors.ts'

type ActiveWatch = Readonly<{ id: string; watcher: FSWatcher }>

/**
 * Watches directories for changes with one inotify watch each. The `recursive` option of node:fs is not used, because
 * it does not follow symbolic links and needs one watch per file.
 */
export class DirectoryWatcher {
  readonly #watches = new Map<string, ActiveWatch>()
  readonly #wanted = new Set<string>()
  readonly #onChange: () => void

  /** Creates a watcher that calls `onChange` for every change notification. */
  constructor(onChange: () => void) {
    this.#onChange = onChange
  }

  /**
   * Watches a directory if it exists, optionally for changes of a single entry only. Throws OperationalError
   * `cannotWatch` on failure.
   */
  add(dir: string, fileName?: string): void {
    const stat = statSync(dir, { throwIfNoEntry: false })
    if (!stat) return
    this.#wanted.add(dir)

    // A directory that was replaced at the same path needs a new watch.
    const id = `${stat.dev}.${stat.ino}`
    if (this.#watches.get(dir)?.id === id) return
    this.#close(dir)

    try {
      const watcher = watch(dir, (_event, name) => {
        if (fileName === undefined || name === null || name === fileName) this.#onChange()
      })
      watcher.on('error', this.#onChange)
      this.#watches.set(dir, { id, watcher })
    } catch (thrown) {
      throw createFileWatchError(dir, thrown)
    }
  }

  /** Closes the watches that have not been added again since the previous call. */
  sweep(): void {
    for (const dir of this.#watches.keys()) {
      if (!this.#wanted.has(dir)) this.#close(dir)
    }
    this.#wanted.clear()
  }

  close(): void {
    for (const dir of this.#watches.keys()) this.#close(dir)
  }

  #close(dir: string): void {
    this.#watches.get(dir)?.watcher.close()
    this.#watches.delete(dir)
  }
}
