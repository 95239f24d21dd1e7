// SPDX-License-Identifier: Apache-2.0
/**
 * A source that outlives its API server. It stores what it delivers in the run directory. If the API server does not
 * answer after a restart, it delivers the stored objects, until the first fresh objects replace all of them.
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

/** If the API server answers within this time, the speaker need not announce what may be old. */
const GRACE_MS = 1000
/** The longest wait for the latest changes. */
const REFRESH_MS = 5000
/** The same for an API server that was away: long enough to see whether it answers again. */
const AWAY_REFRESH_MS = 500
/** Changes are written together after this time, the latest of each object. */
const WRITE_MS = 1000
/** The next attempt after a write that failed, for example on a full disk. */
const RETRY_MS = 30_000
/** With more changes than this, each an object in memory, the speaker gives the file up. */
const MOST_WAITING = 20_000

export type RememberingOptions = Readonly<{
  /** Null: there is no place for the file. */
  lastState: LastState | null
  /** Whether the file may contain passwords and keys, because it is in memory. */
  storesSecrets: boolean
  /** Whether Services keep their ports, which only the search for connections needs. */
  keepsPorts?: boolean
  clock: Clock
  log: Log
  /** Whether the API server is away, as far as is known. */
  isAway(): boolean
  /** The source itself has answered, and the stored objects are no longer in use. */
  onFresh(): void
  /** Called after each write with its error, or with null and the namespaces that exceed their quota if it succeeded. */
  onWrite?(error: string | null, omitted?: ReadonlySet<string>): void
}>

/** Delivers what `source` delivers. `start` resolves with the first objects, fresh or stored. */
export class RememberingSource implements ObjectSource {
  readonly #source: ObjectSource
  readonly #options: RememberingOptions
  /** Null if nothing can be stored. */
  #lastState: LastState | null
  /** Changes that are not stored yet, the latest of each object. */
  #waiting = new Map<string, ObjectEvent>()
  #timer: Timer | undefined
  /** Whether the last write failed. The next one then waits for RETRY_MS, whatever changes. */
  #isFailing = false
  #writing: Promise<void> = Promise.resolve()
  #fresh = false
  #stopped = false
  /** The end of each stored object that was delivered, in case the API server does not know the object any more. */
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

  /** Gives the API server time to answer, but hardly any if it is away, since this node is silent meanwhile. */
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

  /** Writes the changes that are still waiting. */
  async stop(): Promise<void> {
    this.#stopped = true
    await this.#source.stop()
    this.#timer?.cancel()
    await this.#writing
    await this.#write()
    this.#lastState?.close()
  }

  #take(events: readonly ObjectEvent[], listener: ObjectListener): void {
    // A speaker that is killed before it has stored a deletion would announce that Service again.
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

  /** Stored objects that are not among the first fresh ones were deleted meanwhile. */
  #endsWithout(fresh: readonly ObjectEvent[]): readonly ObjectEvent[] {
    const ends = this.#ends
    if (ends.size > 0) this.#options.log.info('the API server answers; its objects replace the last known state')
    this.#ends = new Map()
    for (const { object } of fresh) ends.delete(keyOfObject(object))
    return [...ends.values()]
  }

  /** Delivers the stored objects. Returns false if there are none, and logs why. */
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

  /** Holds changes that could not be written for the next attempt. */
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

/** Every node has every Service of the cluster, in memory and in the file. */
function trimmed({ type, object }: ObjectEvent, { keepsPorts }: RememberingOptions): ObjectEvent {
  return { type, object: object.kind === 'Service' ? keptBySpeaker(object, { keepsPorts }) : object }
}

/** Enough to report that the object is gone. */
function stub({ apiVersion, kind, metadata: { name, namespace } }: KubeObject): KubeObject {
  return { apiVersion, kind, metadata: { name, namespace, labels: {}, annotations: {} } }
}

/** Whether this is a Secret, or a BGPPeer that cannot be configured without one. */
function needsSecret({ kind, spec }: KubeObject): boolean {
  const { password, passwordSecret } = fieldsOf(spec)
  return kind === 'Secret' || (kind === 'BGPPeer' && Boolean(password || fieldsOf(passwordSecret)['name']))
}
