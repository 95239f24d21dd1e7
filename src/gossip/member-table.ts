// SPDX-License-Identifier: Apache-2.0
/**
 * The table of members, kept in probe order. Each member is probed once per round and the order is shuffled after each
 * round, so a crash is detected within two rounds. Dead members are kept for a while, so that they can receive the dead
 * message and refute it. They are reaped at the end of a later round.
 */
import { setEvictingOldest } from '../lib/bounded-map.ts'
import { isDeadOrLeft, MAX_INCARNATION, type Member } from './member.ts'

/** Returns a random number in [0, 1). */
export type RandomSource = () => number

/**
 * Maximum size of the member table. Real clusters have at most a few thousand members, so more indicates forged
 * messages.
 */
export const MAX_MEMBERS = 10_000

export class MemberTable {
  readonly self: Member
  readonly #byName = new Map<string, Member>()
  readonly #order: Member[] = []
  /** The last incarnation number of each reaped member, with the most recently reaped last. */
  readonly #reapedIncarnations = new Map<string, number>()
  #next = 0

  constructor(self: Member) {
    this.self = self
    this.#byName.set(self.name, self)
    this.#order.push(self)
  }

  /** Returns the number of known members. Dead members are included, as in memberlist's formulas. */
  get size(): number {
    return this.#order.length
  }

  get(name: string): Member | undefined {
    return this.#byName.get(name)
  }

  all(): readonly Member[] {
    return this.#order
  }

  /** Returns the last incarnation number of the reaped member with this name, or 0 if there was none. */
  getReapedIncarnation(name: string): number {
    return this.#reapedIncarnations.get(name) ?? 0
  }

  /**
   * Inserts a member at a random position, so that new members are not always probed last. Returns false if the table
   * is full or the name exists.
   */
  add(member: Member, random: RandomSource): boolean {
    if (this.#order.length >= MAX_MEMBERS || this.#byName.has(member.name)) return false

    this.#byName.set(member.name, member)
    const index = Math.floor(random() * this.#order.length)
    const displaced = this.#order[index]
    this.#order[index] = member
    if (displaced) this.#order.push(displaced)
    return true
  }

  /** Returns up to `count` distinct random members that match the filter, excluding the local member. */
  pickRandom(count: number, random: RandomSource, filter: (member: Member) => boolean): Member[] {
    const picked = new Set<Member>()
    const { length } = this.#order

    // In a large table, three random draws per wanted member usually suffice, and avoid a scan of all members.
    const isLargeTable = length > 4 * count
    const draws = isLargeTable ? 3 * count : 0
    for (let draw = 0; draw < draws && picked.size < count; draw++) {
      const member = this.#order[Math.floor(random() * length)]
      if (member && member !== this.self && filter(member)) picked.add(member)
    }
    if (picked.size >= count) return [...picked]

    // The table is small, or few members match. Pick the rest from a list of all remaining candidates.
    const others = this.#order.filter((member) => member !== this.self && filter(member) && !picked.has(member))
    while (picked.size < count && others.length > 0) {
      const [member] = others.splice(Math.floor(random() * others.length), 1)
      if (member) picked.add(member)
    }
    return [...picked]
  }

  /**
   * Returns the next member to probe, or null if there is none. At the end of a round, reaps the members that died
   * before `reapBeforeMs`.
   */
  nextToProbe(reapBeforeMs: number, random: RandomSource): Member | null {
    for (let visited = 0; visited <= this.#order.length; visited++) {
      if (this.#next >= this.#order.length) this.#startRound(reapBeforeMs, random)
      const member = this.#order[this.#next]
      this.#next++
      if (member && member !== this.self && !isDeadOrLeft(member)) return member
    }
    return null
  }

  #startRound(reapBeforeMs: number, random: RandomSource): void {
    const isExpired = (member: Member): boolean =>
      member !== this.self && isDeadOrLeft(member) && member.sinceMs < reapBeforeMs
    const kept = this.#order.filter((member) => !isExpired(member))
    for (const member of this.#order) {
      if (isExpired(member)) this.#reap(member)
    }

    shuffle(kept, random)
    this.#order.splice(0, this.#order.length, ...kept)
    this.#next = 0
  }

  #reap({ name, incarnation }: Member): void {
    this.#byName.delete(name)
    // Storing the maximum incarnation number would make the name unusable forever.
    const value = Math.min(incarnation, MAX_INCARNATION - 1)
    setEvictingOldest(this.#reapedIncarnations, { key: name, value, maxSize: MAX_MEMBERS })
  }
}

/** Shuffles the members in place (Fisher–Yates). */
function shuffle(members: Member[], random: RandomSource): void {
  for (let last = members.length - 1; last > 0; last--) {
    const other = Math.floor(random() * (last + 1))
    const lastMember = members[last]
    const otherMember = members[other]
    if (lastMember && otherMember) {
      members[last] = otherMember
      members[other] = lastMember
    }
  }
}

/** Cluster size above which the push/pull interval is scaled up. */
const PUSH_PULL_SCALE_THRESHOLD = 32

/**
 * Returns the push/pull interval for a cluster size, adding one `intervalMs` for each doubling above 32 members. An
 * interval of 0 (disabled) stays 0.
 */
export function scalePushPullIntervalMs(intervalMs: number, members: number): number {
  if (members <= PUSH_PULL_SCALE_THRESHOLD) return intervalMs

  const doublings = Math.ceil(Math.log2(members) - Math.log2(PUSH_PULL_SCALE_THRESHOLD))
  return intervalMs * (doublings + 1)
}
