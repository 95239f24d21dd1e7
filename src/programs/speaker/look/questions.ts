// SPDX-License-Identifier: Apache-2.0
/**
 * Every question that this speaker puts to a link while it runs normally. All speakers take turns, so that a cluster asks
 * at most five times a second. Callers are served in the order of their arrival.
 */
import { Asker, type AskerOptions } from '../../../l2/asker.ts'
import { isPlugged, localLinks, type NamePattern } from '../../../l2/scan.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { Link, Links } from '../../../lib/net.ts'
import { Pace } from '../status/pace.ts'

export type QuestionsOptions = Readonly<{
  node: string
  /** Nodes with a live speaker. They share the rate. */
  ring(): ReadonlySet<string>
  links: Links
  excludeInterfaces: readonly NamePattern[]
  openPort: AskerOptions['openPort']
  clock: Clock
  log: Log
}>

/** For a whole cluster. */
export const QUESTIONS_PER_SECOND = 5
/** Time for the answers. It ends before the next turn. */
const PATIENCE_MS = 150
/**
 * To wake the process costs more than a question. So the answers to a routine question are read when the next turn begins,
 * if there are few speakers. With fewer than three, turns are left out: this keeps the cost below 0.1 % of a core.
 */
const ROUTINE_MS = 550
const FEW_SPEAKERS = 5
/** A turn in which answers were read can be used for a question within this time. */
const SPARE_MS = 20
/** Of one question: a hostile host can answer with any number of MAC addresses. */
const MOST_ANSWERS = 8

export class Questions {
  readonly #options: QuestionsOptions
  readonly #pace: Pace
  /** By the index of the link. */
  readonly #askers = new Map<number, Asker>()
  #links: readonly Link[] | null = null
  /** Ends when the last question has its answers. */
  #queue: Promise<unknown> = Promise.resolve()
  /** When the turn began that has no question yet. */
  #spareMs = Number.NEGATIVE_INFINITY
  #isClosed = false

  constructor(options: QuestionsOptions) {
    const { node, ring, links, clock } = options
    this.#options = options
    this.#pace = new Pace(clock, { node, ring, perSecond: () => QUESTIONS_PER_SECOND })
    links.onChange(() => this.#forgetLinks())
  }

  /** The links on which this speaker can ask: Layer 2 may use them, and they have a carrier and an address. */
  get links(): readonly Link[] {
    const { links, excludeInterfaces } = this.#options
    this.#links ??= [...localLinks(links.list(), excludeInterfaces).values()].filter(
      (link) => isPlugged(link) && link.addresses.length > 0,
    )
    return this.#links
  }

  /**
   * Asks once who has an address (canonical text) on a link, when its turn has come. Resolves with the MAC addresses that
   * answer; this node's own answer is never among them. After `close` it does not resolve, so callers simply end.
   * `isRoutine`: nobody waits for the answers.
   */
  ask(ip: string, link: Link, isRoutine = false): Promise<ReadonlySet<string>> {
    const answers = this.#queue.then(() => this.#ask(ip, link, isRoutine))
    this.#queue = answers
    return answers
  }

  close(): void {
    this.#isClosed = true
    this.#forgetLinks()
  }

  async #ask(ip: string, link: Link, isRoutine: boolean): Promise<ReadonlySet<string>> {
    const { clock, ring } = this.#options
    const isSpare = clock.monotonicMs() - this.#spareMs <= SPARE_MS
    this.#spareMs = Number.NEGATIVE_INFINITY
    if (!isSpare) await this.#pace.turn()
    if (this.#isClosed) return await new Promise(() => {})
    const asker = this.#askerOn(link)
    if (!asker) return new Set()
    if (!isSpare) Array.from(asker.answers()) // older than the question
    asker.ask({ ip, to: null })
    if (isRoutine && ring().size <= FEW_SPEAKERS) {
      await this.#pace.turn(ROUTINE_MS)
      this.#spareMs = clock.monotonicMs()
    } else await sleep(clock, PATIENCE_MS)
    const macs = new Set<string>()
    for (const answer of asker.answers()) {
      // Another interface of this node may be in the same network.
      const counts = answer.ip === ip && !this.#options.links.list().some(({ mac }) => mac === answer.mac)
      if (counts && macs.size < MOST_ANSWERS) macs.add(answer.mac)
    }
    return macs
  }

  /** Null if the link has gone meanwhile. */
  #askerOn({ index }: Link): Asker | null {
    const link = this.links.find((one) => one.index === index)
    if (!link) return null
    const { openPort, log } = this.#options
    const asker = this.#askers.get(index) ?? new Asker({ links: [link], openPort, log })
    this.#askers.set(index, asker)
    return asker
  }

  #forgetLinks(): void {
    const before = JSON.stringify(this.#links)
    this.#links = null
    // The links of Pods come and go all the time, and a socket that is closed loses its answers.
    if (!this.#isClosed && (this.#askers.size === 0 || before === JSON.stringify(this.links))) return
    for (const asker of this.#askers.values()) asker.close()
    this.#askers.clear()
  }
}
