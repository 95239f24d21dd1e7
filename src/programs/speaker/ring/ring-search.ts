// SPDX-License-Identifier: Apache-2.0
/**
 * Periodically joins the speakers that are not in the memberlist. It contacts every discovered address in small
 * batches, once a minute as MetalLB does. If some do not respond, it retries sooner with exponential backoff, since
 * they may still be starting.
 */
import type { Gossip, MemberView } from '../../../gossip/session.ts'
import { type Clock, type Timer, within } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Discovery } from './discovery.ts'

const AGAIN_MS = [500, 1000, 2000, 4000, 8000, 15_000, 30_000]
const AGAIN_LATER_MS = 60_000
/**
 * Number of speakers that are contacted at a time. Contacting all at once would cause a million push/pull exchanges in
 * a cluster of a thousand.
 */
const ASKED_AT_ONCE = 8
/**
 * Time to wait for a batch, which is enough for a live speaker to respond. The next batch then starts while late
 * responses may still arrive.
 */
const PATIENCE_MS = 250
/** Maximum number of join rounds that undecryptable messages may trigger within `JOIN_INTERVAL_MS`. */
const MOST_PROVOKED = 3

export type RingSearchOptions = Readonly<{
  node: string
  gossip: Pick<Gossip, 'join' | 'members' | 'counters'>
  discovery: Discovery
  clock: Clock
  log: Log
  /** Called with the speaker addresses each time discovery returns them. */
  onPlaces(places: readonly SocketAddress[]): void
}>

/** Joins the discovered speakers that are missing from the memberlist, and retries with backoff. */
export class RingSearch {
  readonly #options: RingSearchOptions
  /** The speaker addresses that discovery last returned. */
  #places: readonly SocketAddress[] = []
  /** Number of consecutive rounds that did not reach all speakers. */
  #failures = 0
  /** Number of unreadable gossip messages at the last check. */
  #unread = 0
  #toldUnread = false
  /** Times at which unreadable messages triggered join rounds, most recent first. */
  #provokedMs: readonly number[] = []
  #next: Timer | undefined
  #stopped = false

  constructor(options: RingSearchOptions) {
    this.#options = options
  }

  /** Runs one join round and schedules the next. Resolves when all discovered speakers have been contacted. */
  async run(): Promise<void> {
    this.#next?.cancel()
    const { discovery, clock, log, gossip, onPlaces } = this.#options
    const places = await discovery.peers()
    if (this.#stopped) return
    this.#places = places
    onPlaces(places)
    const asked = new Set<SocketAddress>()
    const answers: Promise<number>[] = []
    for (let few = this.#missing(places, asked); few.length > 0; few = this.#missing(places, asked)) {
      for (const place of few) asked.add(place)
      const answer = gossip.join(few)
      answers.push(answer)
      await within(clock, PATIENCE_MS, answer)
      if (this.#stopped) return
    }
    const found = (await Promise.all(answers)).reduce((sum, count) => sum + count, 0)
    if (this.#stopped) return
    const isComplete = found === asked.size
    if (!isComplete) {
      log.debug?.(`${found} of ${asked.size} speakers answered`)
      this.#failures++
      this.#tellUnread()
    } else [this.#failures, this.#toldUnread] = [0, false]
    const delayMs = isComplete ? AGAIN_LATER_MS : (AGAIN_MS[this.#failures - 1] ?? AGAIN_LATER_MS)
    this.#next?.cancel() // A concurrent round may have finished in the meantime.
    this.#next = clock.after(delayMs, () => supervise('looking for speakers', this.run()))
  }

  /** Returns the discovered speaker addresses at which the memberlist has no member. */
  absent(): readonly string[] {
    const members = this.#options.gossip.members().filter(({ name }) => name !== this.#options.node)
    // A leaving speaker keeps replying to ARP/NDP until its peers have taken over.
    const known = members.filter((member) => isLive(member) || member.state === 'left')
    const taken = new Set(known.map(({ address }) => address))
    return this.#places.flatMap(({ address }) => (taken.has(address) ? [] : [address]))
  }

  /**
   * Returns whether the rate limit allows an unreadable message to trigger a join round now, and if so records the
   * round. A speaker with a different key gets no response, so it learns about this memberlist only from this node's
   * join attempts.
   */
  mayAnswerUnreadable(): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const recent = this.#provokedMs.filter((atMs) => nowMs - atMs < AGAIN_LATER_MS)
    if (recent.length >= MOST_PROVOKED || nowMs - (recent[0] ?? -Infinity) < 1000) return false
    this.#provokedMs = [nowMs, ...recent]
    return true
  }

  /**
   * Whether speakers are missing while unreadable gossip messages arrive, which suggests that the encryption keys
   * differ.
   */
  get hearsOtherKey(): boolean {
    return this.#toldUnread
  }

  stop(): void {
    this.#stopped = true
    this.#next?.cancel()
  }

  /**
   * Returns the next batch of speakers that are not in the memberlist. A few are enough, because each returns all the
   * members that it knows.
   */
  #missing(places: readonly SocketAddress[], asked: ReadonlySet<SocketAddress>): SocketAddress[] {
    const members = this.#options.gossip.members()
    const here = new Set(members.flatMap((member) => (isLive(member) ? [`${member.address} ${member.port}`] : [])))
    const missing = places.filter((place) => !asked.has(place) && !here.has(`${place.address} ${place.port}`))
    // Each node starts at a different peer, to spread the load.
    const own = members.find(({ name }) => name === this.#options.node)?.address ?? ''
    const at = Math.max(
      0,
      missing.findIndex(({ address }) => address > own),
    )
    return [...missing.slice(at), ...missing.slice(0, at)].slice(0, ASKED_AT_ONCE)
  }

  /**
   * Logs a warning if unreadable messages have arrived while some speakers do not respond. The likely cause is a Secret
   * that was changed on only some nodes.
   */
  #tellUnread(): void {
    const { notDecrypted, notEncrypted, wrongLabel } = this.#options.gossip.counters().drops
    const before = this.#unread
    this.#unread = notDecrypted + notEncrypted + wrongLabel
    if (this.#toldUnread || this.#unread === before) return
    this.#toldUnread = true
    const about = { event: 'otherRing', details: { notDecrypted, notEncrypted, wrongLabel } }
    this.#options.log.warn(
      'some speakers do not answer, and what somebody says cannot be read: where keys differ, both announce',
      about,
    )
  }
}

/** Returns whether a memberlist member is alive or only suspected. */
export function isLive({ state }: Pick<MemberView, 'state'>): boolean {
  return state === 'alive' || state === 'suspect'
}
