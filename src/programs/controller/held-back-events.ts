// SPDX-License-Identifier: Apache-2.0
import type { Clock, Timer } from '../../lib/clock.ts'
import type { EventWrite } from '../../lib/object.ts'
import type { ObjectRef, Problem } from '../../lib/problem.ts'

/**
 * Delay before configuration errors are recorded. Objects that are applied together arrive one at a time, so references
 * may dangle briefly.
 */
const COMPLETE_MS = 2000
/**
 * Maximum number of events recorded at once. The log has all problems, and the ConfigurationState has the first ones.
 */
const MOST_EVENTS = 100

export type HeldBackEventsOptions = Readonly<{
  clock: Clock
  event(event: EventWrite): void
  /** Returns the object's UID, or undefined if it is not stored in the API server, where an event would be useless. */
  uidOf(object: ObjectRef): string | undefined
}>

/**
 * Records a Warning event on each object whose error keeps part of the configuration stale. The webhooks normally deny
 * such objects, but they fail open while no controller is running.
 */
export class HeldBackEvents {
  readonly #options: HeldBackEventsOptions
  #events: ReadonlyMap<string, EventWrite> = new Map()
  #told: ReadonlySet<string> = new Set()
  #timer: Timer | null = null

  constructor(options: HeldBackEventsOptions) {
    this.#options = options
  }

  /** Sets the complete list of configuration problems. A persistent error is recorded only once. */
  report(problems: readonly Problem[]): void {
    const errors = problems.filter(({ severity }) => severity === 'error')
    this.#events = new Map(errors.flatMap((problem) => this.#eventOf(problem)).map((event) => [keyOf(event), event]))
    this.#told = this.#told.intersection(this.#events)
    if (this.#told.size === this.#events.size || this.#timer) return
    this.#timer = this.#options.clock.after(COMPLETE_MS, () => this.#tell())
  }

  /** Cancels all pending events. */
  close(): void {
    this.#timer?.cancel()
    this.#events = new Map()
  }

  #eventOf({ object, field, code, message }: Problem): readonly EventWrite[] {
    const uid = this.#options.uidOf(object)
    if (uid === undefined) return []
    const place = field === '' ? '' : `${field}: `
    return [{ object, uid, type: 'Warning', reason: 'heldBack', message: `${place}${message} (${code})` }]
  }

  #tell(): void {
    this.#timer = null
    const fresh = [...this.#events].filter(([key]) => !this.#told.has(key))
    for (const [, event] of fresh.slice(0, MOST_EVENTS)) this.#options.event(event)
    this.#told = new Set(this.#events.keys())
  }
}

function keyOf({ uid, message }: EventWrite): string {
  return `${uid} ${message}`
}
