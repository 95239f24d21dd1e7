// SPDX-License-Identifier: Apache-2.0
/**
 * Object source and sink backed by a directory of manifests, for running the controller and speakers without
 * Kubernetes.
 *
 * It reads `*.yaml`, `*.yml` and `*.json` files recursively. The controller writes statuses to the `.status`
 * subdirectory (see status-files.ts), and every reader merges them into the Services. On each change notification, all
 * manifests or all statuses are listed again and the changed files are reloaded.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, dirname, join, resolve } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { type Clock, systemClock, type Timer } from '../../lib/clock.ts'
import { CoalescingTaskRunner } from '../../lib/coalescing-task-runner.ts'
import { createProblemWithoutObject, type Problem } from '../../lib/config-problem.ts'
import { getErrorCode, OperationalError } from '../../lib/errors.ts'
import {
  buildObjectKey,
  type EventWrite,
  getObjectKey,
  type KubeObject,
  type ObjectSource,
  type ObjectWatchEvent,
  type ObjectWatchListener,
  type StatusAndEventSink,
  type StatusWrite,
  type StatusWriteOutcome,
} from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import { DirectoryWatcher } from './directory-watcher.ts'
import { type DirectoryErrorDetails, describeFileError, runFileWriteWrappingErrors } from './errors.ts'
import { EventFileStore } from './event-files.ts'
import { ManifestCache } from './manifest-cache.ts'
import { StatusFileStore } from './status-files.ts'
import { applyStatusOverlay, StatusOverlay, type WrittenStatus } from './status-overlay.ts'

export type DirectoryStoreOptions = Readonly<{
  /** MetalLB's namespace. metallb.io objects must be in it, and default to it. */
  namespace: string
  log: Log
  /** Role of this process. Only the controller writes, and only one controller may use a directory. */
  role: 'controller' | 'speaker'
  clock?: Clock
}>

/**
 * Debounce delay before changed manifests are read. The writes of an editor or a copy arrive within a millisecond or
 * two, and a half-written file would be reported as invalid.
 */
const DEBOUNCE_MS = 25
/** Maximum delay between the first change and reading the manifests, however often the directory keeps changing. */
const MAX_DEBOUNCE_MS = 250

/**
 * Creates an object store backed by a manifest directory. Nothing is read or written before `start`, which throws
 * OperationalError if the directory is unusable.
 */
export function createDirectoryStore(dir: string, options: DirectoryStoreOptions): ObjectSource & StatusAndEventSink {
  return new DirectoryStore(dir, options)
}

/** An object as last delivered to the listener, with the manifest and written status that it was merged from. */
type DeliveredObject = Readonly<{ object: KubeObject; manifest: KubeObject; written: WrittenStatus | undefined }>

class DirectoryStore implements ObjectSource, StatusAndEventSink {
  readonly #dir: string
  readonly #options: DirectoryStoreOptions
  readonly #clock: Clock
  readonly #loop = new CoalescingTaskRunner(() => this.#sync())
  readonly #manifestWatcher = new DirectoryWatcher(() => this.#scheduleReload())
  /**
   * Status changes are not debounced. The controller writes whole files, and an address that it removed from a Service
   * must stop being announced promptly.
   */
  readonly #statusWatcher = new DirectoryWatcher(() => this.#loop.trigger())
  readonly #manifests: ManifestCache
  readonly #files: StatusFileStore
  readonly #statuses: StatusOverlay
  readonly #events: EventFileStore
  readonly #delivered = new Map<string, DeliveredObject>()
  #listener: ObjectWatchListener | null = null
  #problems: readonly Problem[] = []
  #isFirstSync = true
  /** Whether the status files left over from earlier runs have been removed. */
  #isSwept = false
  /** Whether the manifests have changed and the debounce delay has elapsed. */
  #needsManifestReload = false
  #debounce: { timer: Timer; sinceMs: number } | null = null

  constructor(dir: string, options: DirectoryStoreOptions) {
    this.#dir = dir
    this.#options = options
    this.#clock = options.clock ?? systemClock
    this.#manifests = new ManifestCache({ root: dir, namespace: options.namespace, watcher: this.#manifestWatcher })
    this.#files = new StatusFileStore(dir)
    this.#statuses = new StatusOverlay(this.#files, options.role)
    this.#events = new EventFileStore(this.#files)
  }

  async start(listener: ObjectWatchListener): Promise<void> {
    assert(!this.#listener, 'a directory store can be started only once')
    requireDirectory(this.#dir)

    if (this.#options.role === 'controller') {
      this.#files.createDirectories()
      acquireLock(this.#files.root)
      this.#files.removeTemporaryFiles()
    }

    this.#listener = listener
    await this.refresh()
    const error = this.#manifests.readErrors.get(this.#dir)
    if (error !== undefined) {
      throw new OperationalError<DirectoryErrorDetails>({ code: 'noDirectory', path: this.#dir }, error)
    }
  }

  async refresh(): Promise<void> {
    this.#reloadNow()
    await this.#loop.idle()
  }

  locate(problem: Problem): Problem {
    return this.#manifests.objects.locate(problem)
  }

  /** Stops watching the directory. Writes still work afterwards, so that in-flight results are not lost. */
  stop(): Promise<void> {
    this.#debounce?.timer.cancel()
    this.#manifestWatcher.close()
    this.#statusWatcher.close()
    this.#loop.close()
    return Promise.resolve()
  }

  async writeStatus(write: StatusWrite): Promise<StatusWriteOutcome> {
    this.#assertWriter()

    const { kind, namespace, name } = write.object
    const key = buildObjectKey(kind, namespace, name)
    const manifest = this.#delivered.get(key)?.manifest
    const isWritten = this.#statuses.write(write, manifest)

    // The listener made this write itself. Recording the result as delivered keeps the next sync from reporting it.
    if (manifest) this.#recordDelivered(key, manifest)
    return { type: isWritten ? 'written' : 'gone' }
  }

  async writeEvent(event: EventWrite): Promise<void> {
    this.#assertWriter()
    this.#events.write(event, new Date(this.#clock.wallMs()).toISOString())
  }

  #assertWriter(): void {
    assert.equal(this.#options.role, 'controller', 'only the controller writes')
  }

  #scheduleReload(): void {
    const nowMs = this.#clock.monotonicMs()
    const sinceMs = this.#debounce?.sinceMs ?? nowMs
    this.#debounce?.timer.cancel()

    const delayMs = Math.max(0, Math.min(DEBOUNCE_MS, sinceMs + MAX_DEBOUNCE_MS - nowMs))
    this.#debounce = { timer: this.#clock.after(delayMs, () => this.#reloadNow()), sinceMs }
  }

  #reloadNow(): void {
    this.#debounce?.timer.cancel()
    this.#debounce = null
    this.#needsManifestReload = true
    this.#loop.trigger()
  }

  /** Reads what has changed on disk, and tells the listener. It yields at points where it may be interrupted. */
  *#sync(): Generator<void> {
    if (this.#needsManifestReload) {
      this.#needsManifestReload = false
      yield* this.#readManifests()
    }

    // Watch `.status` itself and the folders in it before reading them, so that no change is missed. `sweep` then closes
    // the watches of all other directories.
    this.#statusWatcher.add(this.#files.root)
    for (const folder of this.#statuses.folders) this.#statusWatcher.add(join(this.#files.root, folder))
    yield* this.#statuses.refresh()
    this.#statusWatcher.sweep()

    const changes = yield* this.#takeChanges()
    this.#publish(changes)
  }

  *#readManifests(): Generator<void> {
    const root = resolve(this.#dir)
    try {
      this.#manifestWatcher.add(dirname(root), basename(root))
    } catch {
      // The parent directory's watch is needed only to notice that the whole directory was replaced.
    }

    yield* this.#manifests.refresh()
    this.#manifestWatcher.sweep()
  }

  /**
   * Returns the events that bring the listener up to date with the current objects, and records those objects as
   * delivered. Yields at points where it may be interrupted.
   */
  *#takeChanges(): Generator<void, ObjectWatchEvent[]> {
    const retentionRecords = this.#statuses
      .listRetentionRecords()
      .map((object) => ({ key: getObjectKey(object), object }))
    const entries = [...this.#manifests.objects.entries, ...retentionRecords]
    const keys = new Set(entries.map(({ key }) => key))

    const events: ObjectWatchEvent[] = []
    for (const [key, { object }] of this.#delivered) {
      if (keys.has(key)) continue
      this.#delivered.delete(key)
      events.push({ type: 'deleted', object })
    }

    for (const { key, object } of entries) {
      // An object that became invalid keeps its last valid version.
      const manifest = object ?? this.#delivered.get(key)?.manifest
      const changed = manifest && this.#recordDelivered(key, manifest)
      if (changed) events.push({ type: 'applied', object: changed })
      yield
    }
    return events
  }

  /**
   * Merges a manifest with its written status and records the result as delivered. Returns the result, or null if it
   * equals the object that was delivered before.
   */
  #recordDelivered(key: string, manifest: KubeObject): KubeObject | null {
    const before = this.#delivered.get(key)
    const written = this.#statuses.getStatus(manifest)
    if (before?.manifest === manifest && before.written === written) return null

    const object = applyStatusOverlay(manifest, written)
    this.#delivered.set(key, { object, manifest, written })
    return isDeepStrictEqual(before?.object, object) ? null : object
  }

  /**
   * Passes the problems to the listener if they have changed, and then the events. The first call passes the events
   * even if there are none. Before that, the controller removes the status files of deleted objects.
   */
  #publish(changes: readonly ObjectWatchEvent[]): void {
    const isController = this.#options.role === 'controller'
    if (isController) this.#removeStaleStatuses(changes)

    // The controller does not watch the AddressReservation statuses. It reads the statuses that the previous controller
    // wrote only once, at startup.
    const storedReservations = isController && this.#isFirstSync ? this.#statuses.readStoredReservations() : []
    const reservationEvents = storedReservations.map((object): ObjectWatchEvent => ({ type: 'applied', object }))
    const events = [...reservationEvents, ...changes]

    const problems = this.#collectProblems()
    if (!isDeepStrictEqual(problems, this.#problems)) {
      this.#problems = problems
      this.#listener?.onProblems(problems)
    }

    if (events.length > 0 || this.#isFirstSync) this.#listener?.onEvents(events)
    this.#isFirstSync = false
  }

  #collectProblems(): Problem[] {
    const readErrors = this.#manifests.readErrors
      .values()
      .map((message) => createProblemWithoutObject('error', 'unreadable', message))
    return [...readErrors, ...this.#manifests.objects.problems, ...this.#statuses.listProblems()]
  }

  /**
   * Removes the status files of deleted objects. Leftovers from earlier runs are swept only once all manifests are
   * readable, because an unreadable file may still define the objects.
   */
  #removeStaleStatuses(events: readonly ObjectWatchEvent[]): void {
    try {
      for (const { type, object } of events) {
        if (type === 'deleted') this.#statuses.forget(object)
      }

      if (this.#isSwept || !this.#manifests.isComplete) return
      this.#statuses.sweep(this.#manifests.objects.entries.map(({ ref }) => ref))
      this.#isSwept = true
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      this.#options.log.warn('cannot remove the status file of a deleted object', { error: thrown.message })
    }
  }
}

/** Throws OperationalError `noDirectory` unless `dir` is an accessible directory. */
function requireDirectory(dir: string): void {
  const createError = (reason: string, cause?: unknown) => {
    const message = `${dir}: ${reason}; expected a directory of manifests (--manifests)`
    return new OperationalError<DirectoryErrorDetails>({ code: 'noDirectory', path: dir }, message, cause)
  }

  let isDirectory: boolean
  try {
    isDirectory = statSync(dir).isDirectory()
  } catch (thrown) {
    const isSystemError = getErrorCode(thrown) !== ''
    throw isSystemError ? createError(describeFileError(thrown), thrown) : thrown
  }

  if (!isDirectory) throw createError('it is not a directory')
}

const LOCK_FILE_PATTERN = /^controller\.(\d+)\.(\d+)\.([\da-f]+)\.lock$/

/**
 * Acquires the lock that prevents a second controller from writing to the same directory. Throws OperationalError if
 * another process holds it or `dir` is not writable.
 *
 * Each controller creates a file named after its process and only then checks for other lock files. If two start
 * together, at least one sees the other, so they never both proceed. The name contains the PID and start time, so a
 * dead process's file can be removed without affecting a live one. The lock is never released; it ends with the
 * process, after the last write. It works only between processes on one machine.
 */
function acquireLock(dir: string): void {
  const bootId = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(0, 8)
  const lockName = `controller.${process.pid}.${getProcessStartTime(process.pid)}.${bootId}.lock`
  runFileWriteWrappingErrors(join(dir, lockName), (path) => writeFileSync(path, ''))

  for (const name of readdirSync(dir)) {
    const [, pid = '', start, lockBootId] = LOCK_FILE_PATTERN.exec(name) ?? []
    if (pid === '' || name === lockName) continue

    if (lockBootId === bootId && getProcessStartTime(Number(pid)) === start) {
      rmSync(join(dir, lockName))
      throw createLockedError(dir, Number(pid))
    }
    runFileWriteWrappingErrors(join(dir, name), (path) => rmSync(path, { force: true }))
  }
}

function createLockedError(dir: string, pid: number): OperationalError<DirectoryErrorDetails> {
  const hint = 'stop it, or use a separate directory for this controller'
  return new OperationalError(
    { code: 'locked', path: dir, pid },
    `another controller, process ${pid}, already writes to ${dir}; ${hint}`,
  )
}

/**
 * Returns the start time of a process in clock ticks since boot (proc(5), field 22), or null if the process does not
 * exist.
 */
function getProcessStartTime(pid: number): string | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // Field 2 is the command name in parentheses, and may itself contain spaces and parentheses.
    const fromField3 = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return fromField3[22 - 3] ?? null
  } catch {
    return null
  }
}
