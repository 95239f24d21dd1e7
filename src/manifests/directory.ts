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
import { type Clock, systemClock, type Timer } from '../lib/clock.ts'
import { errnoOf, Fault } from '../lib/fault.ts'
import type { Log } from '../lib/log.ts'
import { Loop } from '../lib/loop.ts'
import {
  type EventWrite,
  type KubeObject,
  keyOf,
  keyOfObject,
  type ObjectEvent,
  type ObjectListener,
  type ObjectSink,
  type ObjectSource,
  type StatusWrite,
  type WriteOutcome,
} from '../lib/object.ts'
import { generalProblem, type Problem } from '../lib/problem.ts'
import { EventFiles } from './event-files.ts'
import { attemptWrite, type DirectoryFault, whyOf } from './faults.ts'
import { ManifestFiles } from './manifest-files.ts'
import { StatusFiles } from './status-files.ts'
import { DirectoryWatches } from './watches.ts'
import { overlay, type Written, WrittenStatuses } from './written-statuses.ts'

export type DirectoryOptions = Readonly<{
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
const SETTLE_MS = 25
/** Maximum delay between the first change and reading the manifests, however often the directory keeps changing. */
const SETTLE_AT_MOST_MS = 250

/**
 * Creates an object store backed by a manifest directory. Nothing is read or written before `start`, which throws
 * OperationalError if the directory is unusable.
 */
export function openDirectory(dir: string, options: DirectoryOptions): ObjectSource & ObjectSink {
  return new Directory(dir, options)
}

/** An object as last delivered to the listener, with the manifest and written status that it was merged from. */
type Delivered = Readonly<{ object: KubeObject; manifest: KubeObject; written: Written | undefined }>

class Directory implements ObjectSource, ObjectSink {
  readonly #dir: string
  readonly #options: DirectoryOptions
  readonly #clock: Clock
  readonly #loop = new Loop(() => this.#work())
  readonly #watches = new DirectoryWatches(() => this.#settle())
  /**
   * Status changes are not debounced. The controller writes whole files, and an address that it removed from a Service
   * must stop being announced promptly.
   */
  readonly #statusWatches = new DirectoryWatches(() => this.#loop.poke())
  readonly #manifests: ManifestFiles
  readonly #files: StatusFiles
  readonly #statuses: WrittenStatuses
  readonly #events: EventFiles
  readonly #delivered = new Map<string, Delivered>()
  #listener: ObjectListener | null = null
  #problems: readonly Problem[] = []
  #isFirst = true
  #isSwept = false
  /** Whether the manifests have changed and the debounce delay has elapsed. */
  #isSettled = false
  #settling: { timer: Timer; sinceMs: number } | null = null

  constructor(dir: string, options: DirectoryOptions) {
    this.#dir = dir
    this.#options = options
    this.#clock = options.clock ?? systemClock
    this.#manifests = new ManifestFiles({ root: dir, namespace: options.namespace, watches: this.#watches })
    this.#files = new StatusFiles(dir)
    this.#statuses = new WrittenStatuses(this.#files, options.role)
    this.#events = new EventFiles(this.#files)
  }

  async start(listener: ObjectListener): Promise<void> {
    assert(!this.#listener, 'a directory is started once')
    requireDirectory(this.#dir)
    if (this.#options.role === 'controller') {
      this.#files.prepare()
      lock(this.#files.root)
      this.#files.clean()
    }
    this.#listener = listener
    await this.refresh()
    const fault = this.#manifests.faults.get(this.#dir)
    if (fault !== undefined) throw new Fault<DirectoryFault>({ code: 'noDirectory', path: this.#dir }, fault)
  }

  async refresh(): Promise<void> {
    this.#settled()
    await this.#loop.idle()
  }

  locate(problem: Problem): Problem {
    return this.#manifests.objects.locate(problem)
  }

  /** Stops watching the directory. Writes still work afterwards, so that in-flight results are not lost. */
  stop(): Promise<void> {
    this.#settling?.timer.cancel()
    this.#watches.close()
    this.#statusWatches.close()
    this.#loop.close()
    return Promise.resolve()
  }

  async writeStatus(write: StatusWrite): Promise<WriteOutcome> {
    this.#assertWriter()
    const { kind, namespace, name } = write.object
    const key = keyOf(kind, namespace, name)
    const manifest = this.#delivered.get(key)?.manifest
    const isWritten = this.#statuses.write(write, manifest)
    // No event is emitted, because the listener made this write itself.
    if (manifest) this.#deliver(key, manifest)
    return { type: isWritten ? 'written' : 'gone' }
  }

  async writeEvent(event: EventWrite): Promise<void> {
    this.#assertWriter()
    this.#events.write(event, new Date(this.#clock.wallMs()).toISOString())
  }

  #assertWriter(): void {
    assert.equal(this.#options.role, 'controller', 'only the controller writes')
  }

  #settle(): void {
    const nowMs = this.#clock.monotonicMs()
    const sinceMs = this.#settling?.sinceMs ?? nowMs
    this.#settling?.timer.cancel()
    const delayMs = Math.max(0, Math.min(SETTLE_MS, sinceMs + SETTLE_AT_MOST_MS - nowMs))
    this.#settling = { timer: this.#clock.after(delayMs, () => this.#settled()), sinceMs }
  }

  #settled(): void {
    this.#settling?.timer.cancel()
    this.#settling = null
    this.#isSettled = true
    this.#loop.poke()
  }

  *#work(): Generator<void> {
    if (this.#isSettled) {
      this.#isSettled = false
      yield* this.#readManifests()
    }
    for (const folder of ['', ...this.#statuses.folders]) this.#statusWatches.add(join(this.#files.root, folder))
    yield* this.#statuses.refresh()
    this.#statusWatches.sweep()
    this.#publish(yield* this.#changes())
  }

  *#readManifests(): Generator<void> {
    const root = resolve(this.#dir)
    try {
      this.#watches.add(dirname(root), basename(root))
    } catch {
      // The parent directory's watch is needed only to notice that the whole directory was replaced.
    }
    yield* this.#manifests.refresh()
    this.#watches.sweep()
  }

  /**
   * Returns the events that bring the listener up to date with the current objects. Yields at points where it may be
   * interrupted.
   */
  *#changes(): Generator<void, ObjectEvent[]> {
    const notes = this.#statuses.listNotes().map((object) => ({ key: keyOfObject(object), object }))
    const entries = [...this.#manifests.objects.entries, ...notes]
    const keys = new Set(entries.map(({ key }) => key))
    const events: ObjectEvent[] = []
    for (const [key, { object }] of this.#delivered) {
      if (!keys.has(key) && this.#delivered.delete(key)) events.push({ type: 'deleted', object })
    }
    for (const { key, object } of entries) {
      // An object that became invalid keeps its last valid version.
      const manifest = object ?? this.#delivered.get(key)?.manifest
      const changed = manifest && this.#deliver(key, manifest)
      if (changed) events.push({ type: 'applied', object: changed })
      yield
    }
    return events
  }

  /**
   * Merges a manifest with its written status and records the result as delivered. Returns it, or null if it is
   * unchanged.
   */
  #deliver(key: string, manifest: KubeObject): KubeObject | null {
    const before = this.#delivered.get(key)
    const written = this.#statuses.of(manifest)
    if (before?.manifest === manifest && before.written === written) return null
    const object = overlay(manifest, written)
    this.#delivered.set(key, { object, manifest, written })
    return isDeepStrictEqual(before?.object, object) ? null : object
  }

  #publish(changes: readonly ObjectEvent[]): void {
    const isController = this.#options.role === 'controller'
    if (isController) this.#tidy(changes)
    const remembered = isController && this.#isFirst ? this.#statuses.reservations() : []
    const events = [...remembered.map((object) => ({ type: 'applied', object }) as const), ...changes]
    const problems = this.#currentProblems()
    if (!isDeepStrictEqual(problems, this.#problems)) {
      this.#problems = problems
      this.#listener?.onProblems(problems)
    }
    if (events.length > 0 || this.#isFirst) this.#listener?.onEvents(events)
    this.#isFirst = false
  }

  #currentProblems(): Problem[] {
    const faults = this.#manifests.faults.values().map((message) => generalProblem('error', 'unreadable', message))
    return [...faults, ...this.#manifests.objects.problems, ...this.#statuses.problems()]
  }

  /**
   * Removes the status files of deleted objects. Leftovers from earlier runs are swept only once all manifests are
   * readable, because an unreadable file may still define the objects.
   */
  #tidy(events: readonly ObjectEvent[]): void {
    try {
      for (const { type, object } of events) if (type === 'deleted') this.#statuses.forget(object)
      if (this.#isSwept || !this.#manifests.isComplete) return
      this.#statuses.sweep(this.#manifests.objects.entries.map(({ ref }) => ref))
      this.#isSwept = true
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#options.log.warn('a status of a deleted object stays behind', { error: thrown.message })
    }
  }
}

function requireDirectory(dir: string): void {
  const expected = 'expected a directory of manifests (--manifests)'
  const refuse = (why: string, cause?: unknown): never => {
    throw new Fault<DirectoryFault>({ code: 'noDirectory', path: dir }, `${dir}: ${why}; ${expected}`, cause)
  }
  try {
    if (!statSync(dir).isDirectory()) refuse('it is not a directory')
  } catch (thrown) {
    if (errnoOf(thrown) === '') throw thrown
    refuse(whyOf(thrown), thrown)
  }
}

const LOCK = /^controller\.(\d+)\.(\d+)\.([\da-f]+)\.lock$/

/**
 * Acquires the lock that prevents a second controller from writing to the same directory. Throws OperationalError if
 * another process holds it or `dir` is not writable.
 *
 * Each controller creates a file named after its process and only then checks for other lock files. If two start
 * together, at least one sees the other, so they never both proceed. The name contains the PID and start time, so a
 * dead process's file can be removed without affecting a live one. The lock is never released; it ends with the
 * process, after the last write. It works only between processes on one machine.
 */
function lock(dir: string): void {
  const boot = readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(0, 8)
  const mine = `controller.${process.pid}.${startOf(process.pid)}.${boot}.lock`
  attemptWrite(join(dir, mine), (path) => writeFileSync(path, ''))
  for (const name of readdirSync(dir)) {
    const [, pid = '', start, since] = LOCK.exec(name) ?? []
    if (pid === '' || name === mine) continue
    if (since === boot && startOf(Number(pid)) === start) {
      rmSync(join(dir, mine))
      throw locked(dir, Number(pid))
    }
    attemptWrite(join(dir, name), (path) => rmSync(path, { force: true }))
  }
}

function locked(dir: string, pid: number): Fault<DirectoryFault> {
  const advice = 'stop it, or give this controller a directory of its own'
  return new Fault(
    { code: 'locked', path: dir, pid },
    `another controller, process ${pid}, already writes to ${dir}; ${advice}`,
  )
}

/**
 * Returns the start time of a process in clock ticks since boot (proc(5), field 22), or null if the process does not
 * exist.
 */
function startOf(pid: number): string | null {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8')
    // Field 2 is the command name in parentheses, and may itself contain spaces and parentheses.
    return stat.slice(stat.lastIndexOf(')') + 2).split(' ')[19] ?? null
  } catch {
    return null
  }
}
