// SPDX-License-Identifier: Apache-2.0
/**
 * An object source that lets the speaker restart during an API server outage. It checkpoints the objects that it
 * delivers in the run directory. If the API server does not respond after a restart, it delivers the checkpointed
 * objects until the first list from the API server replaces them.
 */
import { type Clock, type Timer, within } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import {
  type KubeObject,
  keyOfObject,
  type ObjectEvent,
  type ObjectListener,
  type ObjectSource,
} from '../../../lib/object.ts'
import type { Problem } from '../../../lib/problem.ts'
import { supervise } from '../../../lib/supervise.ts'
import { fieldsOf } from '../../../lib/unchecked.ts'
import { keptBySpeaker } from '../../../model/service.ts'
import { describeOmitted } from './checkpoint-quota.ts'
import type { LastState } from './last-state.ts'

/** Time to wait for the API server at startup before falling back to the possibly stale checkpoint. */
const GRACE_MS = 1000
/** Maximum time that `refresh` waits for the latest changes from the API server. */
const REFRESH_MS = 5000
/**
 * Maximum time that `refresh` waits for an API server that was unavailable, just long enough to detect that it is back.
 */
const AWAY_REFRESH_MS = 500
/** Delay for batching checkpoint writes. Only the latest change of each object is written. */
const WRITE_MS = 1000
/** Delay before retrying a failed checkpoint write, for example on a full disk. */
const RETRY_MS = 30_000
/**
 * Maximum number of unwritten changes, each of which holds an object in memory. Above it the speaker abandons the
 * checkpoint.
 */
const MOST_WAITING = 20_000

export type RememberingOptions = Readonly<{
  /** The checkpoint file, or null if there is no directory for it. */
  lastState: LastState | null
  /** Whether the file may contain passwords and keys, which is the case on a memory-backed file system. */
  storesSecrets: boolean
  /** Whether cached Services keep their ports, which only connection forwarding needs. */
  keepsPorts?: boolean
  clock: Clock
  log: Log
  /** Returns whether the API server is known to be unavailable. */
  isAway(): boolean
  /**
   * Called when the underlying source has delivered its first objects and the checkpointed ones are no longer in use.
   */
  onFresh(): void
  /** Called after each write with its error, or with null and the namespaces that exceed their quota if it succeeded. */
  onWrite?(error: string | null, omitted?: ReadonlySet<string>): void
}>

/**
 * Wraps an object source with an on-disk checkpoint. `start` resolves once the first objects are delivered, from the
 * API server or from the checkpoint.
 */
export class RememberingSource implements ObjectSource {
  readonly #source: ObjectSource
  readonly #options: RememberingOptions
  /** The checkpoint file, or null if checkpointing is disabled. */
  #lastState: LastState | null
  /** The latest unwritten change of each object, by object key. */
  #waiting = new Map<string, ObjectEvent>()
  #timer: Timer | undefined
  /** Whether the last write failed. The next write then waits for RETRY_DELAY_MS regardless of new changes. */
  #isFailing = false
  #writing: Promise<void> = Promise.resolve()
  #fresh = false
  #stopped = false
  /** A deletion event for each restored object, delivered if the API server no longer has that object. */
  #ends = new Map<string, ObjectEvent>()

  constructor(source: ObjectSource, options: RememberingOptions) {
    this.#source = source
    this.#options = options
    this.#lastState = options.lastState
  }

  async start(listener: ObjectListener): Promise<void> {
    const started = this.#source.start({
      onEvents: (events) =>
        this.#take(
          events.map((event) => trimmed(event, this.#options)),
          listener,
        ),
      onProblems: (problems) => listener.onProblems(problems),
    })
    await within(this.#options.clock, GRACE_MS, started)
    if (this.#fresh || this.#stopped || !this.#remember(listener)) return started
    supervise('the first objects of the API server', started)
  }

  /**
   * Waits for the latest changes from the API server. The wait is short if it is unavailable, because this node
   * announces nothing meanwhile.
   */
  async refresh(): Promise<void> {
    if (!this.#fresh) return
    const refreshed = this.#source.refresh()
    const { clock, isAway } = this.#options
    if (isAway()) await within(clock, AWAY_REFRESH_MS, refreshed)
    if (!isAway()) await within(clock, REFRESH_MS, refreshed)
  }

  locate(problem: Problem): Problem {
    return this.#source.locate(problem)
  }

  /** Stops the underlying source and flushes the pending changes to the checkpoint. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#source.stop()
    this.#timer?.cancel()
    await this.#writing
    await this.#write()
    this.#lastState?.close()
  }

  #take(events: readonly ObjectEvent[], listener: ObjectListener): void {
    // Write deletions immediately: a speaker killed before storing one would announce the deleted Service again.
    const isUrgent = this.#ends.size > 0 || events.some(isServiceDeletion)
    if (this.#fresh) listener.onEvents(events)
    else {
      this.#fresh = true
      listener.onEvents([...this.#endsWithout(events), ...events])
      this.#options.onFresh()
    }
    const { storesSecrets } = this.#options
    for (const event of events) {
      const { object } = event
      const isStored = storesSecrets || !needsSecret(object)
      this.#waiting.set(keyOfObject(object), isStored ? event : { type: 'deleted', object })
    }
    if (isUrgent && !this.#isFailing) this.#writeAfter(0, { replacesTimer: true })
    else this.#writeAfter(WRITE_MS)
  }

  #writeAfter(delayMs: number, { replacesTimer = false } = {}): void {
    if (this.#stopped || (this.#timer && !replacesTimer)) return
    this.#timer?.cancel()
    this.#timer = this.#options.clock.after(delayMs, () => {
      this.#timer = undefined
      this.#writing = this.#writing.then(() => this.#write())
      supervise('writing the last known state', this.#writing)
    })
  }

  /** Returns deletion events for the restored objects that are missing from the API server's first list. */
  #endsWithout(fresh: readonly ObjectEvent[]): readonly ObjectEvent[] {
    const ends = this.#ends
    if (ends.size > 0) this.#options.log.info('the API server answers; its objects replace the last known state')
    this.#ends = new Map()
    for (const { object } of fresh) ends.delete(keyOfObject(object))
    return [...ends.values()]
  }

  /** Delivers the checkpointed objects to the listener. Returns false and logs the reason if there are none. */
  #remember(listener: ObjectListener): boolean {
    const { log, clock, isAway } = this.#options
    const [lack, end] = isAway()
      ? ['the API server does not answer', 'it does']
      : ['the API server has not said yet what there is', 'it has']
    const { objects, writtenMs, why } = this.#read()
    if (objects.length === 0) {
      log.warn(`${lack} and ${why}: nothing is announced until ${end}`)
      return false
    }
    const ageSeconds = Math.max(0, Math.round((clock.wallMs() - writtenMs) / 1000))
    log.warn(`${lack}: announcing from the last known state until ${end}`, { details: { ageSeconds } })
    this.#ends = new Map(objects.map((object) => [keyOfObject(object), { type: 'deleted', object: stub(object) }]))
    listener.onEvents(objects.map((object) => ({ type: 'applied', object })))
    return true
  }

  #read(): Readonly<{ objects: readonly KubeObject[]; writtenMs: number; why: string }> {
    const why = 'there is no last known state'
    try {
      return { objects: [], writtenMs: 0, ...this.#lastState?.read(), why }
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      return { objects: [], writtenMs: 0, why: `the last known state is unusable (${thrown.message})` }
    }
  }

  async #write(): Promise<void> {
    const events = this.#waiting
    this.#waiting = new Map()
    if (events.size === 0 || !this.#lastState) return
    try {
      const { omitted } = this.#lastState
      const omittedBefore = omitted.size
      await this.#lastState.write(events.values())
      if (omitted.size > omittedBefore) this.#options.log.warn(describeOmitted(omitted), { code: 'checkpointFailed' })
      if (this.#isFailing) this.#options.log.info('the last known state is stored again')
      this.#isFailing = false
      this.#options.onWrite?.(null, omitted)
    } catch (thrown) {
      if (!(thrown instanceof Fault)) throw thrown
      this.#keep(events, thrown.message)
    }
  }

  /** Requeues the changes of a failed write for a retry, or abandons the checkpoint if too many are pending. */
  #keep(events: ReadonlyMap<string, ObjectEvent>, error: string): void {
    const { log } = this.#options
    const fields = { code: 'checkpointFailed', error }
    this.#isFailing = true
    this.#options.onWrite?.(error)
    this.#waiting = new Map([...events, ...this.#waiting])
    if (this.#waiting.size > MOST_WAITING) {
      this.#lastState?.remove()
      this.#lastState = null
      this.#waiting.clear()
      log.warn('the last known state cannot be stored any more: a restart will need the API server', fields)
    } else {
      log.warn('the last known state cannot be stored; the next attempt is in 30 seconds', fields)
      this.#writeAfter(RETRY_MS, { replacesTimer: true })
    }
  }
}

function isServiceDeletion({ type, object }: ObjectEvent): boolean {
  return type === 'deleted' && object.kind === 'Service'
}

/**
 * Strips the Service fields that the speaker does not need, because every node holds every Service in memory and in the
 * checkpoint.
 */
function trimmed({ type, object }: ObjectEvent, { keepsPorts }: RememberingOptions): ObjectEvent {
  return { type, object: object.kind === 'Service' ? keptBySpeaker(object, { keepsPorts }) : object }
}

/** Returns a copy of the object with only the fields needed for a deletion event. */
function stub({ apiVersion, kind, metadata: { name, namespace } }: KubeObject): KubeObject {
  return { apiVersion, kind, metadata: { name, namespace, labels: {}, annotations: {} } }
}

/** Returns whether the object is a Secret, or a BGPPeer that cannot be configured without a password. */
function needsSecret({ kind, spec }: KubeObject): boolean {
  const { password, passwordSecret } = fieldsOf(spec)
  return kind === 'Secret' || (kind === 'BGPPeer' && Boolean(password || fieldsOf(passwordSecret)['name']))
}
