// SPDX-License-Identifier: Apache-2.0
/**
 * Stores the speaker's Kubernetes objects in an SQLite checkpoint file for the next start. SQLite keeps the file
 * consistent if the process is killed. Only a crash of the host can corrupt it, because fsync is disabled to avoid
 * blocking the event loop.
 */
import { chmodSync, closeSync, constants, lstatSync, openSync, rmSync, statSync } from 'node:fs'
import { DatabaseSync } from 'node:sqlite'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { getErrorMessage, OperationalError } from '../../lib/errors.ts'
import { getObjectKey, type KubeObject, type ObjectWatchEvent } from '../../lib/kube-object.ts'
import { checkFileSafety, NOFOLLOW_NONBLOCK_OPEN_FLAGS } from '../../server/run-directory.ts'
import { CheckpointQuota } from './checkpoint-quota.ts'

export type CheckpointErrorKind = Readonly<{ code: 'checkpoint' }>

/**
 * Initializes the database. The page cache is 100 kB instead of the default 2 MB, because it uses memory on every node.
 * The table has row IDs, because without them each row above 1,000 bytes takes an overflow page of 4 KiB.
 */
const INIT_SQL = `PRAGMA synchronous = OFF; PRAGMA cache_size = -100;
  CREATE TABLE IF NOT EXISTS objects (key TEXT PRIMARY KEY, json TEXT NOT NULL)`
/** Unlike REPLACE, this keeps a changed row in its page, so that changes leave no half-empty pages behind. */
const UPSERT_SQL = 'INSERT INTO objects VALUES (?1, ?2) ON CONFLICT DO UPDATE SET json = ?2'
/** SQLite busy timeout: how long to wait for a terminating speaker that is still writing. */
const BUSY_TIMEOUT_MS = 1000
/** Number of objects written before yielding to the event loop, which takes about 2 ms. */
const OBJECTS_PER_TICK = 100
const CURRENT_MODE = 0o600
/**
 * File mode that marks a checkpoint as stale after a failed write. Changing the mode needs no free disk space. Keeping
 * the file lets a later write catch up. That matters because the speaker has no other copy of the objects from which to
 * rewrite a deleted file.
 */
const STALE_MODE = 0o200

/** The SQLite file in which the speaker checkpoints its Kubernetes objects across restarts. */
export class CheckpointFile {
  readonly #path: string
  readonly #quota = new CheckpointQuota()
  #database: DatabaseSync | null = null
  /** Whether the file still holds the objects of a previous process. */
  #isFromPreviousProcess = true
  #isStale = false

  constructor(path: string) {
    this.#path = path
  }

  /** The namespaces whose Services and EndpointSlices are not stored, because they have exceeded their quota. */
  get omitted(): ReadonlySet<string> {
    return this.#quota.omitted
  }

  /**
   * Returns the objects that a previous process stored and the file's modification time, or no objects if there is no
   * file. Throws OperationalError if the file is unusable.
   */
  read(): Readonly<{ objects: readonly KubeObject[]; writtenMs: number }> {
    try {
      const writtenMs = statSync(this.#path, { throwIfNoEntry: false })?.mtimeMs ?? 0
      const rows = this.#open().prepare('SELECT json FROM objects ORDER BY key').iterate()
      const objects = Array.from(rows, ({ json }): KubeObject => JSON.parse(String(json)))
      return { objects, writtenMs }
    } catch (thrown) {
      this.close()
      throw this.#createError('read', thrown)
    }
  }

  /**
   * Writes object changes to the checkpoint in one transaction. The first call replaces the objects of a previous
   * process. Throws OperationalError on failure, and the caller may retry the same changes. Until a retry succeeds no
   * process reads the file, because it could restore deleted Services.
   */
  async write(events: Iterable<ObjectWatchEvent>): Promise<void> {
    try {
      const database = this.#openOrRecreate()
      database.exec('BEGIN')
      if (this.#isFromPreviousProcess) database.exec('DELETE FROM objects')
      // The rollback of the failed write may have restored the rows of namespaces that are over their quota.
      if (this.#isStale) this.#quota.enforce(database)

      const put = database.prepare(UPSERT_SQL)
      const drop = database.prepare('DELETE FROM objects WHERE key = ?')
      let count = 0
      for (const { type, object } of events) {
        const key = getObjectKey(object)
        if (type === 'applied' && this.#quota.allows(object)) {
          const json = JSON.stringify(object)
          put.run(key, json)
          this.#quota.charge(database, object, key.length + Buffer.byteLength(json))
        } else {
          drop.run(key)
        }

        count++
        if (count % OBJECTS_PER_TICK === 0) await nextTurn()
      }

      database.exec('COMMIT')
      this.#isFromPreviousProcess = false
      // The file is current again, so other processes may read it.
      if (this.#isStale) chmodSync(this.#path, CURRENT_MODE)
      this.#isStale = false
    } catch (thrown) {
      // A previous process's objects are out of date, so its file is deleted. This process's own file can catch up.
      if (this.#isFromPreviousProcess) this.remove()
      else this.#markStale()
      throw this.#createError('write', thrown)
    }
  }

  /**
   * Marks the file as stale and rolls back any open transaction. Never throws. If either step fails, the file is
   * deleted but the database stays open, so that all later writes fail too.
   */
  #markStale(): void {
    this.#isStale = true
    try {
      chmodSync(this.#path, STALE_MODE)
      if (this.#database?.isTransaction) this.#database.exec('ROLLBACK')
    } catch {
      this.#unlink()
    }
  }

  close(): void {
    this.#database?.close()
    this.#database = null
  }

  /** Deletes the checkpoint file. Never throws, because a file that cannot be deleted cannot be opened either. */
  remove(): void {
    this.close()
    this.#unlink()
  }

  #unlink(): void {
    try {
      for (const path of this.#listFiles()) rmSync(path, { force: true, recursive: true })
    } catch {}
  }

  /** Opens the checkpoint file, replacing it with a new one if it is unusable. */
  #openOrRecreate(): DatabaseSync {
    try {
      return this.#open()
    } catch {
      this.remove()
      return this.#open()
    }
  }

  /** Opens the database, creating it if needed. Throws if the file or its journal is unsafe or marked as stale. */
  #open(): DatabaseSync {
    if (this.#database) return this.#database

    for (const path of this.#listFiles()) {
      const stats = lstatSync(path, { throwIfNoEntry: false })
      const unsafeReason = stats ? checkFileSafety(stats) : null
      if (unsafeReason !== null) throw new Error(`${path} ${unsafeReason}`)
      if (stats && (stats.mode & 0o777) === STALE_MODE) throw new Error('it is out of date, because a write has failed')
    }

    // The file is created here rather than by SQLite, so that only its owner can read it and no symlink is followed.
    const flags = constants.O_RDWR | constants.O_CREAT | NOFOLLOW_NONBLOCK_OPEN_FLAGS
    const descriptor = openSync(this.#path, flags, CURRENT_MODE)
    closeSync(descriptor)

    this.#database = new DatabaseSync(this.#path, { timeout: BUSY_TIMEOUT_MS })
    this.#database.exec(INIT_SQL)
    return this.#database
  }

  /** Returns the paths of the checkpoint file and its SQLite rollback journal. */
  #listFiles(): readonly string[] {
    return [this.#path, `${this.#path}-journal`]
  }

  #createError(verb: string, thrown: unknown): OperationalError<CheckpointErrorKind> {
    return new OperationalError(
      { code: 'checkpoint' },
      `cannot ${verb} ${this.#path}: ${getErrorMessage(thrown)}`,
      thrown,
    )
  }
}
