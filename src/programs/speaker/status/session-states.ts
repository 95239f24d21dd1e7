// SPDX-License-Identifier: Apache-2.0
/**
 * Reconciles this node's BGPSessionState objects. Only changes are written, and the sessions never wait for the writes.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { Fault } from '../../../lib/fault.ts'
import type { Log } from '../../../lib/log.ts'
import type { ObjectEvent } from '../../../lib/object.ts'
import { WorkQueue } from '../../../lib/workqueue.ts'
import type { Pace } from './pace.ts'
import { isSame, readSessionState, type SessionState, WRITES_PER_MINUTE, writeAtMs } from './session-state.ts'

/** API client for BGPSessionState objects. All methods throw KubeError on failure. */
export interface SessionStateApi {
  /** Writes the status, and creates the object if it does not exist. */
  write(name: string, state: SessionState): Promise<void>
  delete(name: string): Promise<void>
}

export type SessionStatesOptions = Readonly<{
  api: SessionStateApi
  /** Returns the current session states by object name. */
  read(): ReadonlyMap<string, SessionState>
  pace: Pick<Pace, 'turn'>
  clock: Clock
  log: Log
}>

type Entry = { wanted: SessionState | null; told: SessionState | null; sinceMs: number; writtenMs: number[] }

/** Interval for rereading the BFD timers, which are renegotiated without a state change or event (RFC 5880 §6.8.3). */
const BFD_RESYNC_MS = 5000

/** Creates, updates and deletes this node's BGPSessionState objects, with debouncing and rate limiting. */
export class SessionStates {
  readonly #options: SessionStatesOptions
  readonly #entries = new Map<string, Entry>()
  readonly #queue: WorkQueue
  #timer: Timer | undefined
  #resyncTimer: Timer | undefined
  #isOpen = false

  constructor(options: SessionStatesOptions) {
    const { clock, log } = options
    this.#options = options
    this.#queue = new WorkQueue({
      name: 'BGPSessionState',
      workers: 1,
      work: (name) => this.#write(name),
      onFault: (name, { message }) =>
        log.debug?.('a BGPSessionState cannot be written, will be retried', {
          object: `BGPSessionState/${name}`,
          error: message,
        }),
      clock,
      random: Math.random,
    })
  }

  /**
   * Handles a watch event and returns whether it concerns a BGPSessionState. Rewrites the object if another client
   * changed or deleted it.
   */
  take({ type, object }: ObjectEvent): boolean {
    if (object.kind !== 'BGPSessionState') return false
    const entry = this.#entryOf(object.metadata.name)
    const told = type === 'applied' ? readSessionState(object['status']) : null
    // Ignore the creation event, which arrives after the status was written.
    if (type === 'deleted' || told || !entry.told) entry.told = told
    this.#look()
    return true
  }

  /** Starts reconciling. Must be called after the existing objects have been listed. */
  begin(): void {
    this.#isOpen = true
    this.changed()
  }

  /** Rereads the session states and schedules the necessary writes. Must be called when a session may have changed. */
  changed(): void {
    if (!this.#isOpen) return
    const states = this.#options.read()
    for (const name of states.keys()) this.#entryOf(name)
    for (const [name, entry] of this.#entries) {
      const wasRight = isSame(entry.wanted, entry.told)
      entry.wanted = states.get(name) ?? null
      if (wasRight) entry.sinceMs = this.#options.clock.monotonicMs()
    }
    this.#resyncTimer?.cancel()
    if (states.values().some(({ bfdStatus }) => bfdStatus === 'up')) {
      this.#resyncTimer = this.#options.clock.after(BFD_RESYNC_MS, () => this.changed())
    }
    this.#look()
  }

  /** Stops all BGPSessionState writes. */
  close(): void {
    this.#isOpen = false
    this.#timer?.cancel()
    this.#resyncTimer?.cancel()
    this.#queue.close()
  }

  #entryOf(name: string): Entry {
    const known = this.#entries.get(name)
    if (known) return known
    const entry = { wanted: null, told: null, sinceMs: this.#options.clock.monotonicMs(), writtenMs: [] }
    this.#entries.set(name, entry)
    return entry
  }

  /** Enqueues the writes that are due, and sets one timer for the remaining ones. */
  #look(): void {
    if (!this.#isOpen) return
    const { clock } = this.#options
    const nowMs = clock.monotonicMs()
    let nextMs = Number.POSITIVE_INFINITY
    for (const [name, entry] of this.#entries) {
      const atMs = writeAtMs(entry)
      if (atMs <= nowMs) this.#queue.add(name)
      else nextMs = Math.min(nextMs, atMs)
      if (entry.wanted === null && entry.told === null) this.#entries.delete(name)
    }
    this.#timer?.cancel()
    this.#timer = nextMs === Number.POSITIVE_INFINITY ? undefined : clock.after(nextMs - nowMs, () => this.#look())
  }

  async #write(name: string): Promise<void> {
    const { api, clock, log, pace } = this.#options
    const entry = this.#entries.get(name)
    if (!entry || writeAtMs(entry) > clock.monotonicMs()) return
    await pace.turn()
    const { wanted } = entry // Read after the wait, to write the latest state.
    if (isSame(wanted, entry.told)) return
    let writes = 1
    try {
      await (wanted ? api.write(name, wanted) : api.delete(name))
      entry.told = wanted
    } catch (thrown) {
      const code = thrown instanceof Fault ? thrown.kind.code : null
      if (!(thrown instanceof Fault) || (code !== 'invalid' && code !== 'notFound')) throw thrown
      if (code === 'invalid')
        log.warn('the API server refuses a BGPSessionState', {
          object: `BGPSessionState/${name}`,
          error: thrown.message,
        })
      // A name that is too long for a label stays invalid, but a missing CRD may be installed within the next minute.
      entry.told = code === 'invalid' ? wanted : null
      if (code === 'notFound') writes = WRITES_PER_MINUTE
    }
    const written = Array.from({ length: writes }, () => clock.monotonicMs())
    entry.writtenMs = [...entry.writtenMs, ...written].slice(-WRITES_PER_MINUTE)
    this.#look()
  }
}
