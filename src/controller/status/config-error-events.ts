// SPDX-License-Identifier: Apache-2.0
import { Job } from '../../daemon/job.ts'
import type { Clock } from '../../lib/clock.ts'
import type { ObjectRef, Problem } from '../../lib/config-problem.ts'
import type { EventWrite } from '../../lib/kube-object.ts'

/**
 * Delay before configuration errors are recorded. Objects that are applied together arrive one at a time, so references
 * may dangle briefly.
 */
const DEBOUNCE_MS = 2000
/**
 * Maximum number of events recorded at once. The log has all problems, and the ConfigurationState has the first ones.
 */
const MAX_EVENTS_PER_BATCH = 100

export type ConfigErrorEventOptions = Readonly<{
  clock: Clock
  recordEvent(event: EventWrite): void
  /** Returns the object's UID, or undefined if it is not stored in the API server, where an event would be useless. */
  getUid(object: ObjectRef): string | undefined
}>

/**
 * Records a Warning event on each invalid object that prevents part of the configuration from being updated. The
 * webhooks normally deny such objects, but they fail open while no controller is running.
 */
export class ConfigErrorEventRecorder {
  readonly #options: ConfigErrorEventOptions
  #events: ReadonlyMap<string, EventWrite> = new Map()
  #recorded: ReadonlySet<string> = new Set()
  readonly #job: Job

  constructor(options: ConfigErrorEventOptions) {
    this.#options = options
    this.#job = new Job({ name: 'recording configuration errors', run: () => this.#flush(), clock: options.clock })
  }

  /** Sets the complete list of configuration problems. A persistent error is recorded only once. */
  report(problems: readonly Problem[]): void {
    const errors = problems.filter(({ severity }) => severity === 'error')
    const events = errors.flatMap((problem) => this.#buildEvent(problem))
    this.#events = new Map(events.map((event) => [formatEventKey(event), event]))

    this.#recorded = this.#recorded.intersection(this.#events)
    if (this.#recorded.size < this.#events.size) this.#job.triggerAfter(DEBOUNCE_MS)
  }

  /** Cancels all pending events. */
  close(): void {
    this.#job.close()
  }

  #buildEvent({ object, field, code, message }: Problem): readonly EventWrite[] {
    const uid = this.#options.getUid(object)
    if (uid === undefined) return []
    const fieldPrefix = field === '' ? '' : `${field}: `
    return [{ object, uid, type: 'Warning', reason: 'staleConfig', message: `${fieldPrefix}${message} (${code})` }]
  }

  #flush(): void {
    const unrecorded = [...this.#events].filter(([key]) => !this.#recorded.has(key))
    for (const [, event] of unrecorded.slice(0, MAX_EVENTS_PER_BATCH)) this.#options.recordEvent(event)
    this.#recorded = new Set(this.#events.keys())
  }
}

function formatEventKey({ uid, message }: EventWrite): string {
  return `${uid} ${message}`
}
