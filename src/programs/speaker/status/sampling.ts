// SPDX-License-Identifier: Apache-2.0
/**
 * Decides for which Services this node writes a status object, if every node that announces a Service could write one.
 * As long as these would be few in the whole cluster, it is all of them. Otherwise one node writes for each Service.
 *
 * Nodes need not agree. Each one compares its own Services with its share of MOST_REPORTS, so that all those that write
 * for everything stay below it together.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { MOST_REPORTS } from '../../daemon/status-budget.ts'
import { type StatusForm, Usual } from './status-forms.ts'

/** What was written stays so long after another node has taken over, which may write it minutes later. */
export const KEEP_MS = 600_000

export type SamplingOptions<Answer> = Readonly<{
  form: Pick<StatusForm<Answer>, 'same'>
  clock: Clock
  /** Nodes with a live speaker. */
  ring(): ReadonlySet<string>
  /**
   * The number of Services that this node announces, including those for which `set` is yet to be called. Without it, the
   * limit is noticed midway through a bulk change, and all earlier Services are decided again in one turn.
   */
  countServices?(): number
  /** Whether this node is the one that writes for the Service, if only one does. */
  reports(service: string): boolean
  /** Whether there is a status object of this node for the Service. */
  isWritten(service: string): boolean
  /** Sets the content of the status object; null: this node writes none. */
  tell(service: string, answer: Answer | null): void
}>

export class Sampling<Answer> {
  readonly #options: SamplingOptions<Answer>
  readonly #usual: Usual<Answer>
  /** What this node does, by Service. */
  readonly #answers = new Map<string, Answer>()
  /** Services for which this node writes. */
  readonly #told = new Set<string>()
  /** Those of them for which another node should write, until their objects are removed. */
  readonly #spare = new Map<string, Timer>()
  #areMany = false

  constructor(options: SamplingOptions<Answer>) {
    this.#options = options
    this.#usual = new Usual(options.form)
  }

  /** Call this whenever the Service was planned; null: this node does nothing for it. */
  set(service: string, answer: Answer | null): void {
    if (answer === null) this.#answers.delete(service)
    else this.#answers.set(service, this.#usual.share(answer))
    if (!this.review() || answer === null) this.#decide(service)
  }

  /** Call this when the ring has another size. Returns whether that has decided all Services again. */
  review(): boolean {
    const most = this.#areMany ? MOST_REPORTS / 2 : MOST_REPORTS // a node that restarts changes nothing
    const services = this.#options.countServices?.() ?? this.#answers.size
    const areMany = services * this.#options.ring().size > most
    if (areMany === this.#areMany) return false
    this.#areMany = areMany
    for (const each of this.#answers.keys()) this.#decide(each)
    return true
  }

  close(): void {
    for (const timer of this.#spare.values()) timer.cancel()
  }

  #decide(service: string): void {
    const answer = this.#answers.get(service) ?? null
    const isOurs = answer !== null && (!this.#areMany || this.#options.reports(service))
    const isThere = this.#told.has(service) && this.#options.isWritten(service)
    const isSpare = answer !== null && !isOurs && isThere
    if (isSpare) this.#keep(service)
    else this.#release(service)
    if (isOurs || isSpare) this.#told.add(service)
    else this.#told.delete(service)
    this.#options.tell(service, isOurs || isSpare ? answer : null)
  }

  #keep(service: string): void {
    if (this.#spare.has(service)) return
    const end = () => {
      this.#told.delete(service)
      this.#decide(service)
    }
    this.#spare.set(service, this.#options.clock.after(KEEP_MS, end))
  }

  #release(service: string): void {
    this.#spare.get(service)?.cancel()
    this.#spare.delete(service)
  }
}
