// SPDX-License-Identifier: Apache-2.0
/**
 * Protects the configuration from cascading deletion. Uninstalling, deleting the daemon's namespace or upgrading an old
 * chart deletes the metallb.io objects one by one, and every Service would lose its address. This object source
 * therefore checks the CRD and the namespace of each deleted object. It forwards the deletion if both still exist.
 * Otherwise the object stays in use until a user creates a configuration again.
 */
import type { Clock, Timer } from '../../lib/clock.ts'
import type { Log } from '../../lib/log.ts'
import { keyOfObject, type ObjectEvent, type ObjectListener, type ObjectSource } from '../../lib/object.ts'
import type { Problem } from '../../lib/problem.ts'
import { supervise } from '../../lib/supervise.ts'
import { type Installation, isDefined } from './installation.ts'

/**
 * Time in milliseconds after the last new object at which a recreated configuration is considered complete. Objects
 * that are still missing then are dropped.
 */
const COMPLETE_MS = 10_000

export type LastingOptions = Readonly<{ installation: Pick<Installation, 'begin' | 'look'>; clock: Clock; log: Log }>

/**
 * Wraps an object source and suppresses the delete events that result from deleting a CRD or the daemon's namespace.
 */
export class LastingSource implements ObjectSource {
  readonly #source: ObjectSource
  readonly #options: LastingOptions
  /** The creationTimestamp of each configuration object, by key. */
  readonly #madeAt = new Map<string, string>()
  /** Delete events whose CRD and namespace have not been checked yet. */
  readonly #doubted = new Map<string, ObjectEvent>()
  /** Delete events caused by the deletion of a CRD or the namespace. Their objects stay in use. */
  readonly #kept = new Map<string, ObjectEvent>()
  #isJudging = false
  #timer: Timer | null = null
  #listener: ObjectListener | null = null

  constructor(source: ObjectSource, options: LastingOptions) {
    this.#source = source
    this.#options = options
  }

  start(listener: ObjectListener): Promise<void> {
    this.#listener = listener
    this.#options.installation.begin()
    return this.#source.start({
      onEvents: (events) => {
        const told = events.filter((event) => this.#admits(event))
        if (told.length > 0 || events.length === 0) listener.onEvents(told)
      },
      onProblems: (problems) => listener.onProblems(problems),
    })
  }

  refresh(): Promise<void> {
    return this.#source.refresh()
  }

  locate(problem: Problem): Problem {
    return this.#source.locate(problem)
  }

  stop(): Promise<void> {
    this.#listener = null
    this.#timer?.cancel()
    return this.#source.stop()
  }

  /**
   * Records a watch event and returns whether it can be forwarded immediately. Deletions of configuration objects are
   * deferred until they are checked.
   */
  #admits(event: ObjectEvent): boolean {
    const { type, object } = event
    if (!isDefined(object.kind)) return true
    const key = keyOfObject(object)
    if (type === 'applied') {
      const isNew = this.#kept.delete(key) || !this.#madeAt.has(key)
      this.#doubted.delete(key)
      this.#madeAt.set(key, object.metadata.creationTimestamp ?? '')
      if (isNew && this.#kept.size > 0) this.#completeLater()
      return true
    }
    this.#doubted.set(key, event)
    if (!this.#isJudging) supervise('looking why objects are gone', this.#judge())
    return false
  }

  async #judge(): Promise<void> {
    this.#isJudging = true
    while (this.#doubted.size > 0) {
      const asked = new Map(this.#doubted)
      const judge = await this.#options.installation.look([...asked.values()].map(({ object }) => object.kind))
      const told: ObjectEvent[] = []
      for (const [key, event] of asked) {
        if (this.#doubted.get(key) !== event) continue // The object was recreated in the meantime.
        this.#doubted.delete(key)
        const why = judge(event.object.kind, this.#madeAt.get(key) ?? '')
        if (why === null) told.push(event)
        else this.#keep(key, event, why)
      }
      for (const { object } of told) this.#madeAt.delete(keyOfObject(object))
      if (told.length > 0) this.#listener?.onEvents(told)
    }
    this.#isJudging = false
  }

  #keep(key: string, event: ObjectEvent, why: string): void {
    if (this.#kept.size === 0) {
      this.#options.log.warn('the configuration vanishes, which nobody decided: it stays in use as it was', {
        error: why,
      })
    }
    this.#kept.set(key, event)
  }

  #completeLater(): void {
    this.#timer?.cancel()
    this.#timer = this.#options.clock.after(COMPLETE_MS, () => {
      this.#options.log.info('the configuration was made anew; what it lacks is given up')
      for (const [key, event] of this.#kept) {
        this.#madeAt.delete(key) // The creation time under the previous CRD no longer applies.
        this.#doubted.set(key, event)
      }
      this.#kept.clear()
      if (!this.#isJudging) supervise('looking why objects are gone', this.#judge())
    })
  }
}
