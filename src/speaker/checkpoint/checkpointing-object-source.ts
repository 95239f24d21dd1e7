// SPDX-License-Identifier: Apache-2.0
/**
 * An object source that lets the speaker restart during an API server outage. It checkpoints the objects that it
 * delivers in the run directory. If the API server does not respond after a restart, it delivers the checkpointed
 * objects until the first list from the API server replaces them.
 */

import { runInBackground } from '../../lib/background-task.ts'
import { awaitWithTimeout, type Clock, type Timer } from '../../lib/clock.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { OperationalError } from '../../lib/errors.ts'
import {
  getObjectKey,
  type KubeObject,
  type ObjectSource,
  type ObjectWatchEvent,
  type ObjectWatchListener,
} from '../../lib/kube-object.ts'
import type { Log } from '../../lib/log.ts'
import type { BGPPeerSpec } from '../../model/resources.generated.ts'
import { type ServiceTrimOptions, trimServiceForSpeaker } from '../../model/service/service.ts'
import type { CheckpointFile } from './checkpoint-file.ts'
import { describeNamespacesOverQuota } from './checkpoint-quota.ts'

/** Time to wait for the API server at startup before falling back to the possibly stale checkpoint. */
const API_GRACE_PERIOD_MS = 1000
/** Maximum time that `refresh` waits for the latest changes from the API server. */
const REFRESH_TIMEOUT_MS = 5000
/**
 * Maximum time that `refresh` waits for an API server that was unavailable, just long enough to detect that it is back.
 */
const UNAVAILABLE_REFRESH_TIMEOUT_MS = 500
/** Delay for batching checkpoint writes. Only the latest change of each object is written. */
const WRITE_DELAY_MS = 1000
/** Delay before retrying a failed checkpoint write, for example on a full disk. */
const RETRY_DELAY_MS = 30_000
/**
 * Maximum number of unwritten changes, each of which holds an object in memory. Above it the speaker abandons the
 * checkpoint.
 */
const MAX_PENDING_CHANGES = 20_000

export type CheckpointingObjectSourceOptions = Readonly<{
  /** The checkpoint file, or null if there is no directory for it. */
  checkpointFile: CheckpointFile | null
  /** Whether the file may contain passwords and keys, which is the case on a memory-backed file system. */
  storesSecrets: boolean
  /** Which further ports cached Services keep. */
  serviceTrimOptions?: ServiceTrimOptions
  clock: Clock
  log: Log
  /** Returns whether the API server is known to be unavailable. */
  isApiUnavailable(): boolean
  /**
   * Called when the underlying source has delivered its first objects and the checkpointed ones are no longer in use.
   */
  onSynced(): void
  /**
   * Called after each write with its error, or with null and the namespaces that exceed their quota if it succeeded.
   */
  onWrite?(error: string | null, omitted?: ReadonlySet<string>): void
}>

/**
 * Wraps the speaker's source of Kubernetes objects with an on-disk copy (checkpoint). `start` resolves once the first
 * objects are delivered, from the API server or from the checkpoint.
 */
export class CheckpointingObjectSource implements ObjectSource {
  readonly #source: ObjectSource
  readonly #options: CheckpointingObjectSourceOptions
  /** The checkpoint file, or null if checkpointing is disabled. */
  #checkpointFile: CheckpointFile | null
  /** The latest unwritten change of each object, by object key. */
  #pending = new Map<string, ObjectWatchEvent>()
  #timer: Timer | undefined
  /** Whether the last write failed. The next write then waits for RETRY_DELAY_MS regardless of new changes. */
  #isFailing = false
  #writing: Promise<void> = Promise.resolve()
  #hasSynced = false
  #isStopped = false
  /** A deletion event for each restored object, delivered if the API server no longer has that object. */
  #tombstones = new Map<string, ObjectWatchEvent>()

  constructor(source: ObjectSource, options: CheckpointingObjectSourceOptions) {
    this.#source = source
    this.#options = options
    this.#checkpointFile = options.checkpointFile
  }

  async start(listener: ObjectWatchListener): Promise<void> {
    const started = this.#source.start({
      onEvents: (events) => {
        const trimmed = events.map((event) => trimEvent(event, this.#options))
        this.#onEvents(trimmed, listener)
      },
      onProblems: (problems) => listener.onProblems(problems),
    })

    await awaitWithTimeout(this.#options.clock, API_GRACE_PERIOD_MS, started)
    if (this.#hasSynced || this.#isStopped) return started

    // The API server is slow or down. Without a checkpoint, there is nothing to do but to keep waiting.
    const isRestored = this.#restore(listener)
    if (!isRestored) return started
    runInBackground('waiting for the initial list from the API server', started)
  }

  /**
   * Waits for the latest changes from the API server. The wait is short if the API server is unavailable, because this
   * node announces nothing meanwhile.
   */
  async refresh(): Promise<void> {
    if (!this.#hasSynced) return

    const refreshed = this.#source.refresh()
    const { clock, isApiUnavailable } = this.#options
    if (isApiUnavailable()) await awaitWithTimeout(clock, UNAVAILABLE_REFRESH_TIMEOUT_MS, refreshed)
    // The API server may have come back during the short wait, so its availability is checked again.
    if (!isApiUnavailable()) await awaitWithTimeout(clock, REFRESH_TIMEOUT_MS, refreshed)
  }

  locate(problem: Problem): Problem {
    return this.#source.locate(problem)
  }

  /** Stops the underlying source and flushes the pending changes to the checkpoint. */
  async stop(): Promise<void> {
    this.#isStopped = true
    await this.#source.stop()

    this.#timer?.cancel()
    await this.#writing
    await this.#write()
    this.#checkpointFile?.close()
  }

  /** Passes events from the API server on to the listener, and queues them for the checkpoint. */
  #onEvents(events: readonly ObjectWatchEvent[], listener: ObjectWatchListener): void {
    // The deletion of a Service is written immediately. If the speaker were killed before the write, its successor
    // would announce the deleted Service again. The first list after a restore is urgent too, because it may imply
    // deletions.
    const isReplacingRestoredObjects = this.#tombstones.size > 0
    const isUrgent = isReplacingRestoredObjects || events.some(isServiceDeletion)

    if (this.#hasSynced) {
      listener.onEvents(events)
    } else {
      // This is the API server's first list. Restored objects that it lacks are delivered as deleted.
      this.#hasSynced = true
      listener.onEvents([...this.#takeTombstones(events), ...events])
      this.#options.onSynced()
    }

    // An object that must not be stored is queued as a deletion, which removes any earlier version from the file.
    const { storesSecrets } = this.#options
    for (const event of events) {
      const { object } = event
      const mayBeStored = storesSecrets || !needsSecret(object)
      this.#pending.set(getObjectKey(object), mayBeStored ? event : { type: 'deleted', object })
    }

    if (isUrgent && !this.#isFailing) this.#writeAfter(0, { replacesTimer: true })
    else this.#writeAfter(WRITE_DELAY_MS)
  }

  /** Schedules a write, after any write in progress. A scheduled write is kept unless `replacesTimer` is set. */
  #writeAfter(delayMs: number, { replacesTimer = false } = {}): void {
    if (this.#isStopped || (this.#timer && !replacesTimer)) return

    this.#timer?.cancel()
    this.#timer = this.#options.clock.after(delayMs, () => {
      this.#timer = undefined
      this.#writing = this.#writing.then(() => this.#write())
      runInBackground('writing the checkpoint', this.#writing)
    })
  }

  /** Returns deletion events for the restored objects that are missing from the API server's first list. */
  #takeTombstones(fresh: readonly ObjectWatchEvent[]): readonly ObjectWatchEvent[] {
    const tombstones = this.#tombstones
    if (tombstones.size > 0) this.#options.log.info('the API server answers; its objects replace the last known state')

    this.#tombstones = new Map()
    for (const { object } of fresh) tombstones.delete(getObjectKey(object))
    return [...tombstones.values()]
  }

  /** Delivers the checkpointed objects to the listener. Returns false and logs the reason if there are none. */
  #restore(listener: ObjectWatchListener): boolean {
    const { log, clock, isApiUnavailable } = this.#options

    // The messages read, for example, "the API server does not answer: announcing … until it does".
    const { cause, condition } = isApiUnavailable()
      ? { cause: 'the API server does not answer', condition: 'it does' }
      : { cause: 'the API server has not delivered its initial list yet', condition: 'it has' }

    const { objects, writtenMs, emptyReason } = this.#read()
    if (objects.length === 0) {
      log.warn(`${cause} and ${emptyReason}: nothing is announced until ${condition}`)
      return false
    }

    const ageSeconds = Math.max(0, Math.round((clock.wallMs() - writtenMs) / 1000))
    log.warn(`${cause}: announcing from the last known state until ${condition}`, { details: { ageSeconds } })

    // Prepare a deletion event for each restored object, in case the API server's first list no longer has it.
    this.#tombstones = new Map(
      objects.map((object) => [getObjectKey(object), { type: 'deleted', object: toTombstone(object) }]),
    )
    listener.onEvents(objects.map((object) => ({ type: 'applied', object })))
    return true
  }

  /** Reads the checkpoint. `emptyReason` is the explanation for the log in case there are no objects. */
  #read(): Readonly<{ objects: readonly KubeObject[]; writtenMs: number; emptyReason: string }> {
    const emptyReason = 'there is no last known state'
    try {
      const stored = this.#checkpointFile?.read() ?? { objects: [], writtenMs: 0 }
      return { ...stored, emptyReason }
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      return { objects: [], writtenMs: 0, emptyReason: `the last known state is unusable (${thrown.message})` }
    }
  }

  /** Writes the pending changes to the checkpoint. If that fails, they are queued again. */
  async #write(): Promise<void> {
    const events = this.#pending
    this.#pending = new Map()
    if (events.size === 0 || !this.#checkpointFile) return

    try {
      // `omitted` is the file's live set of namespaces over their quota, so it grows if this write adds one.
      const { omitted } = this.#checkpointFile
      const omittedBefore = omitted.size
      await this.#checkpointFile.write(events.values())
      if (omitted.size > omittedBefore) {
        this.#options.log.warn(describeNamespacesOverQuota(omitted), { code: 'checkpointFailed' })
      }

      if (this.#isFailing) this.#options.log.info('the last known state is stored again')
      this.#isFailing = false
      this.#options.onWrite?.(null, omitted)
    } catch (thrown) {
      if (!(thrown instanceof OperationalError)) throw thrown
      this.#requeue(events, thrown.message)
    }
  }

  /** Requeues the changes of a failed write for a retry, or abandons the checkpoint if too many are pending. */
  #requeue(events: ReadonlyMap<string, ObjectWatchEvent>, error: string): void {
    const { log } = this.#options
    const fields = { code: 'checkpointFailed', error }

    this.#isFailing = true
    this.#options.onWrite?.(error)
    // Changes that arrived during the failed write are newer, so they override its events.
    this.#pending = new Map([...events, ...this.#pending])

    if (this.#pending.size > MAX_PENDING_CHANGES) {
      this.#checkpointFile?.remove()
      this.#checkpointFile = null
      this.#pending.clear()
      log.warn('the last known state cannot be stored any more: a restart will need the API server', fields)
    } else {
      log.warn('the last known state cannot be stored; the next attempt is in 30 seconds', fields)
      this.#writeAfter(RETRY_DELAY_MS, { replacesTimer: true })
    }
  }
}

function isServiceDeletion({ type, object }: ObjectWatchEvent): boolean {
  return type === 'deleted' && object.kind === 'Service'
}

/**
 * Strips the Service fields that the speaker does not need, because every node holds every Service in memory and in the
 * checkpoint.
 */
function trimEvent(
  { type, object }: ObjectWatchEvent,
  { serviceTrimOptions }: CheckpointingObjectSourceOptions,
): ObjectWatchEvent {
  return { type, object: object.kind === 'Service' ? trimServiceForSpeaker(object, serviceTrimOptions) : object }
}

/** Returns a copy of the object with only the fields needed for a deletion event. */
function toTombstone({ apiVersion, kind, metadata: { name, namespace } }: KubeObject): KubeObject {
  return { apiVersion, kind, metadata: { name, namespace, labels: {}, annotations: {} } }
}

/** Returns whether the object is a Secret, or a BGPPeer that cannot be configured without a password. */
function needsSecret({ kind, spec }: KubeObject): boolean {
  const { password, passwordSecret } = (spec ?? {}) as Partial<BGPPeerSpec>
  return kind === 'Secret' || (kind === 'BGPPeer' && Boolean(password || passwordSecret?.name))
}
