// SPDX-License-Identifier: Apache-2.0
/**
 * Searches for speakers that are not in the ring. It asks all that discovery names, a few at a time: every minute, as
 * MetalLB does, and sooner if some did not answer, since these may still be starting.
 */
import type { Gossip, MemberView } from '../../../gossip/session.ts'
import { type Clock, type Timer, within } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { supervise } from '../../../lib/supervise.ts'
import type { Discovery } from './discovery.ts'

const AGAIN_MS = [500, 1000, 2000, 4000, 8000, 15_000, 30_000]
const AGAIN_LATER_MS = 60_000
/** Speakers that are asked at a time. To ask all at once would cause a million member lists in a ring of a thousand. */
const ASKED_AT_ONCE = 8
/** A live speaker has answered by then. The next ones are asked while the missing answers may still come. */
const PATIENCE_MS = 250
/** Searches that unreadable messages may cause within AGAIN_LATER_MS. */
const MOST_PROVOKED = 3

export type RingSearchOptions = Readonly<{
  node: string
  gossip: Pick<Gossip, 'join' | 'members' | 'counters'>
  discovery: Discovery
  clock: Clock
  log: Log
  /** Gets the addresses of speakers each time that discovery has returned them. */
  onPlaces(places: readonly SocketAddress[]): void
}>

export class RingSearch {
  readonly #options: RingSearchOptions
  /** Addresses of speakers, as discovery last returned them. */
  #places: readonly SocketAddress[] = []
  /** Successive searches that did not reach all speakers. */
  #failures = 0
  /** Number of unreadable messages, as last counted. */
  #unread = 0
  #toldUnread = false
  /** When unreadable messages have last caused searches, the latest first. */
  #provokedMs: readonly number[] = []
  #next: Timer | undefined
  #stopped = false

  constructor(options: RingSearchOptions) {
    this.#options = options
  }

  /** Resolves when all known speakers were asked, and then repeats the search by itself. */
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
    this.#next?.cancel() // another search may have ended meanwhile
    this.#next = clock.after(delayMs, () => supervise('looking for speakers', this.run()))
  }

  /** Addresses at which speakers should be, and none of the ring is. */
  absent(): readonly string[] {
    const members = this.#options.gossip.members().filter(({ name }) => name !== this.#options.node)
    // A speaker that leaves answers until others have taken over.
    const known = members.filter((member) => isLive(member) || member.state === 'left')
    const taken = new Set(known.map(({ address }) => address))
    return this.#places.flatMap(({ address }) => (taken.has(address) ? [] : [address]))
  }

  /**
   * Whether an unreadable message may cause a search now. A speaker with another key gets no answer, so it learns of our
   * ring only from our search.
   */
  mayAnswerUnreadable(): boolean {
    const nowMs = this.#options.clock.monotonicMs()
    const recent = this.#provokedMs.filter((atMs) => nowMs - atMs < AGAIN_LATER_MS)
    if (recent.length >= MOST_PROVOKED || nowMs - (recent[0] ?? -Infinity) < 1000) return false
    this.#provokedMs = [nowMs, ...recent]
    return true
  }

  /** Whether speakers are missing while messages arrive that cannot be read. */
  get hearsOtherKey(): boolean {
    return this.#toldUnread
  }

  stop(): void {
    this.#stopped = true
    this.#next?.cancel()
  }

  /** A few of the speakers that are not in the ring: each one tells about all members that it knows. */
  #missing(places: readonly SocketAddress[], asked: ReadonlySet<SocketAddress>): SocketAddress[] {
    const members = this.#options.gossip.members()
    const here = new Set(members.flatMap((member) => (isLive(member) ? [`${member.address} ${member.port}`] : [])))
    const missing = places.filter((place) => !asked.has(place) && !here.has(`${place.address} ${place.port}`))
    // Each node starts with another one.
    const own = members.find(({ name }) => name === this.#options.node)?.address ?? ''
    const at = Math.max(
      0,
      missing.findIndex(({ address }) => address > own),
    )
    return [...missing.slice(at), ...missing.slice(0, at)].slice(0, ASKED_AT_ONCE)
  }

  /** Warns if some did not answer and messages are unreadable: probably a Secret was changed on some nodes only. */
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

/** Whether a member counts as live. */
export function isLive({ state }: Pick<MemberView, 'state'>): boolean {
  return state === 'alive' || state === 'suspect'
}
