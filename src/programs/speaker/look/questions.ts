// SPDX-License-Identifier: Apache-2.0
/**
 * Every question that this speaker puts to a link while it runs normally. All speakers take turns, so that a cluster asks
 * at most five times a second, apart from one burst for a new pool. Callers are served in the order of their arrival.
 */
import { Asker, type AskerOptions } from '../../../l2/asker.ts'
import { isPlugged, localLinks, type NamePattern } from '../../../l2/scan.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { Link, Links } from '../../../lib/net.ts'
import type { ProbeSources } from '../layer2/probe-sources.ts'
import { Pace } from '../status/pace.ts'

export type QuestionsOptions = Readonly<{
  node: string
  /** Nodes with a live speaker. They share the rate. */
  ring(): ReadonlySet<string>
  links: Links
  excludeInterfaces: readonly NamePattern[]
  probeSources: Pick<ProbeSources, 'select' | 'isEnabled'>
  openPort: AskerOptions['openPort']
  clock: Clock
  log: Log
}>

/** For a whole cluster. */
export const QUESTIONS_PER_SECOND = 5
/**
 * Time for the replies. Linux delays those of proxy ARP by a random time of up to 800 ms (`proxy_delay`). Further probes are
 * sent meanwhile.
 */
const REPLY_TIMEOUT_MS = 900
/** The same in a burst, for which allocations wait. A host that has the address answers without that delay. */
const BURST_REPLY_TIMEOUT_MS = 200
/**
 * To wake the process costs more than a question. So the answers to a routine question are read when the next turn begins,
 * if there are few speakers. With fewer than three, turns are left out: this keeps the cost near 0.1 % of a core.
 * Such a probe can miss a slow reply, which a later round then finds.
 */
const ROUTINE_MS = 550
const FEW_SPEAKERS = 5
/** A turn in which answers were read can be used for a question within this time. */
const SPARE_MS = 20
/** Of one question: a hostile host can answer with any number of MAC addresses. */
const MOST_ANSWERS = 8

/** A probe that was sent, and the MAC addresses that have answered so far. */
type PendingProbe = Readonly<{ ip: string; linkIndex: number; macs: Set<string> }>

export class Questions {
  readonly #options: QuestionsOptions
  readonly #pace: Pace
  /** By the index of the link. */
  readonly #askers = new Map<number, Asker>()
  #links: readonly Link[] | null = null
  readonly #pending = new Set<PendingProbe>()
  /** Ends when the next probe may take its turn. */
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

  /** --l2-probes */
  get isEnabled(): boolean {
    return this.#options.probeSources.isEnabled
  }

  /** Whether a probe for the address would be sent: probes are on, and the link has a permanent address for it. */
  canProbe(ip: string, link: Link): boolean {
    return this.#options.probeSources.select(link, ip) !== null
  }

  /**
   * Asks once who has an address (canonical text) on a link, when its turn has come. Resolves with the MAC addresses that
   * answer; this node's own answer is never among them. After `close` it does not resolve, so callers simply end.
   * `isRoutine`: nobody waits for the answers. Unless `canProbe`, nothing is sent and the result is empty.
   */
  ask(ip: string, link: Link, isRoutine = false): Promise<ReadonlySet<string>> {
    if (!this.#isClosed && !this.canProbe(ip, link)) return Promise.resolve(new Set())
    const sent = this.#queue.then(() => this.#send(ip, link))
    const endsWithTurn = isRoutine && this.#options.ring().size <= FEW_SPEAKERS
    const answers = sent.then((probe) => (probe ? this.#collect(probe, endsWithTurn) : new Set<string>()))
    this.#queue = endsWithTurn ? answers : sent
    return answers
  }

  /**
   * Like `ask`, but sends the probe without waiting for a turn, and waits only briefly for the replies. The caller must bound
   * the number of such probes (burst-planner.ts).
   */
  async probeAtOnce(ip: string, link: Link): Promise<ReadonlySet<string>> {
    this.#readReplies(link.index) // What has arrived so far is no reply to this probe.
    const probe = this.#isClosed ? null : this.#transmit(ip, link)
    if (!probe) return new Set()
    await sleep(this.#options.clock, BURST_REPLY_TIMEOUT_MS)
    return this.#finish(probe)
  }

  close(): void {
    this.#isClosed = true
    this.#forgetLinks()
  }

  /** Resolves with null if no probe could be sent. */
  async #send(ip: string, link: Link): Promise<PendingProbe | null> {
    const isSpare = this.#options.clock.monotonicMs() - this.#spareMs <= SPARE_MS
    this.#spareMs = Number.NEGATIVE_INFINITY
    if (!isSpare) await this.#pace.turn()
    if (this.#isClosed) return await new Promise(() => {})
    if (!isSpare) this.#readReplies(link.index) // What has arrived so far is no reply to this probe.
    return this.#transmit(ip, link)
  }

  #transmit(ip: string, link: Link): PendingProbe | null {
    if (!this.#askerOn(link)?.ask({ ip, to: null })) return null
    const probe = { ip, linkIndex: link.index, macs: new Set<string>() }
    this.#pending.add(probe)
    return probe
  }

  async #collect(probe: PendingProbe, endsWithTurn: boolean): Promise<ReadonlySet<string>> {
    const { clock } = this.#options
    if (endsWithTurn) {
      await this.#pace.turn(ROUTINE_MS)
      this.#spareMs = clock.monotonicMs()
    } else await sleep(clock, REPLY_TIMEOUT_MS)
    return this.#finish(probe)
  }

  #finish(probe: PendingProbe): ReadonlySet<string> {
    this.#readReplies(probe.linkIndex)
    this.#pending.delete(probe)
    return probe.macs
  }

  /** Gives each reply that has arrived on the link to the probes that wait for it. */
  #readReplies(linkIndex: number): void {
    for (const { ip, mac } of this.#askers.get(linkIndex)?.answers() ?? []) {
      for (const probe of this.#pending) {
        if (probe.ip !== ip || probe.linkIndex !== linkIndex || probe.macs.size >= MOST_ANSWERS) continue
        // Another interface of this node may be in the same network.
        if (!this.#options.links.list().some((link) => link.mac === mac)) probe.macs.add(mac)
      }
    }
  }

  /** Null if the link has gone meanwhile. */
  #askerOn({ index }: Link): Asker | null {
    const link = this.links.find((one) => one.index === index)
    if (!link) return null
    const { probeSources, openPort, log } = this.#options
    const asker =
      this.#askers.get(index) ?? new Asker({ links: [link], selectSource: probeSources.select, openPort, log })
    this.#askers.set(index, asker)
    return asker
  }

  #forgetLinks(): void {
    const before = JSON.stringify(this.#links)
    this.#links = null
    // The links of Pods come and go all the time, and a socket that is closed loses its answers.
    if (!this.#isClosed && (this.#askers.size === 0 || before === JSON.stringify(this.links))) return
    for (const [index, asker] of this.#askers) {
      this.#readReplies(index)
      asker.close()
    }
    this.#askers.clear()
  }
}
