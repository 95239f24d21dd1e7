// SPDX-License-Identifier: Apache-2.0
/**
 * Limits the number of per-node status objects in the cluster. While the total is small, every node writes one for each
 * Service that it announces. Above the limit, only one node writes for each Service.
 *
 * Nodes need not agree. Each compares its number of Services with its share of `MOST_REPORTS`, so that the nodes that
 * write for all their Services together stay below the limit.
 */
import type { Clock, Timer } from '../../../lib/clock.ts'
import { MOST_REPORTS } from '../../daemon/status-budget.ts'
import { type StatusForm, Usual } from './status-forms.ts'

/**
 * How long a status object is retained after another node becomes its reporter, because that node may write its object
 * minutes later.
 */
export const KEEP_MS = 600_000

export type SamplingOptions<Answer> = Readonly<{
  form: Pick<StatusForm<Answer>, 'same'>
  clock: Clock
  /** Returns the nodes with a live speaker. */
  ring(): ReadonlySet<string>
  /**
   * Returns the number of Services that this node announces, including those not yet passed to `set`. Without it, the
   * limit is reached midway through a bulk change, and all earlier Services are re-evaluated in a single event loop
   * iteration.
   */
  countServices?(): number
  /** Returns whether this node is the Service's designated reporter when sampling is active. */
  reports(service: string): boolean
  /** Returns whether this node has a status object for the Service. */
  isWritten(service: string): boolean
  /** Sets the content of this node's status object for the Service; null if it should have none. */
  tell(service: string, answer: Answer | null): void
}>

/** Decides for which Services this node writes a per-node status object. */
export class Sampling<Answer> {
  readonly #options: SamplingOptions<Answer>
  readonly #usual: Usual<Answer>
  /** Status content of each Service that this node announces. */
  readonly #answers = new Map<string, Answer>()
  /** Services for which this node writes a status object. */
  readonly #told = new Set<string>()
  /** Expiry timers of the status objects that are retained although another node is now their reporter. */
  readonly #spare = new Map<string, Timer>()
  #areMany = false

  constructor(options: SamplingOptions<Answer>) {
    this.#options = options
    this.#usual = new Usual(options.form)
  }

  /** Updates the status content of a Service after it was planned; null if this node does not announce it. */
  set(service: string, answer: Answer | null): void {
    if (answer === null) this.#answers.delete(service)
    else this.#answers.set(service, this.#usual.share(answer))
    if (!this.review() || answer === null) this.#decide(service)
  }

  /**
   * Turns sampling on or off, for example after the number of speakers has changed. Returns true if the mode changed
   * and all Services were re-evaluated.
   */
  review(): boolean {
    // Hysteresis, so that a node restart does not change the mode.
    const most = this.#areMany ? MOST_REPORTS / 2 : MOST_REPORTS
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
