// SPDX-License-Identifier: Apache-2.0
/**
 * The SWIM membership state machine, with memberlist's rules for incarnation numbers. Only a member itself increments
 * its incarnation. At equal incarnations the more severe state wins: alive < suspect < dead. A member refutes a suspect
 * or dead message about itself with a higher incarnation. This module performs no I/O and returns its results as
 * effects.
 */
import {
  aliveOf,
  canSpeak,
  type Detour,
  isDeadOrLeft,
  isUsableAddress,
  isUsableName,
  LAST_INCARNATION,
  LONGEST_META_BYTES,
  type Member,
  sameBytes,
} from './member.ts'
import type { Members, Random } from './members.ts'
import type { Alive, Dead, RemoteState, Suspect } from './messages.ts'
import { Suspicion, suspicionTimes } from './suspicion.ts'

export type News = Alive | Suspect | Dead

type Spread = Readonly<{ type: 'spread'; about: string; news: News; urgent: boolean }>

export type Effect =
  /** Broadcasts an update. An `urgent` update originates from this member and is also sent directly to all members. */
  | Spread
  | Readonly<{ type: 'report'; member: Member }>
  /** The fallback path over which the member is reachable has changed. */
  | Readonly<{ type: 'detour'; member: Member }>
  | Readonly<{ type: 'score'; delta: number }>
  /** This member was declared dead and has refuted it. */
  | Readonly<{ type: 'accused'; from: string }>
  /** Another node uses the name of a known member or of this member. */
  | Readonly<{ type: 'conflict'; member: Member; alive: Alive }>

type Rules = Readonly<{
  suspicionMult: number
  suspicionMaxTimeoutMult: number
  probeIntervalMs: number
  random: Random
  /**
   * Returns whether a faster failure detector (BFD) considers the member alive. If so, the member gets 3 s to refute
   * before it is declared dead.
   */
  hasProofOfLife: (name: string) => boolean
  /**
   * Returns whether BFD has recently received a packet from the member. As long as it has, the suspicion is extended by
   * 3 s at a time.
   */
  hasFreshProof: (member: Member) => boolean
}>

/** Applies alive, suspect and dead messages to the member table and manages the suspicion timers. */
export class SwimMembership {
  readonly members: Members
  readonly #rules: Rules
  readonly #suspicions = new Map<string, Suspicion>()
  /** For members that BFD considers alive, the highest incarnation for which a dead message has been forwarded. */
  readonly #doubted = new Map<string, number>()
  #leaving = false

  constructor(members: Members, rules: Rules) {
    this.members = members
    this.#rules = rules
  }

  /** Returns whether an update about another member duplicates one that was already applied, as most updates do. */
  isKnown(news: News): boolean {
    const known = this.members.get(news.node)
    if (!known || known === this.members.self || news.incarnation > known.incarnation) return false
    return news.type === 'alive' ? hasAddressOf(known, news) : isDeadOrLeft(known)
  }

  hear(news: News, nowMs: number): Effect[] {
    switch (news.type) {
      case 'alive':
        return this.#alive(news, nowMs)
      case 'suspect':
        return this.#suspect(news, nowMs)
      case 'dead':
        return this.#dead(news, nowMs)
    }
  }

  /**
   * Merges the states received in a push/pull. A member that the sender considers dead only becomes suspect here, so
   * that it can refute.
   */
  merge(states: readonly RemoteState[], nowMs: number): Effect[] {
    return states.flatMap((state) => {
      const { name: node, incarnation, address, port, meta, versions } = state
      // A suspicion of another node with this member's name is not about this member. Treating it as `alive` reports
      // the name conflict.
      const isNamesake = node === this.members.self.name && !hasAddressOf(this.members.self, state)
      if (state.state === 'alive' || (isNamesake && state.state === 'suspect')) {
        return this.#alive({ type: 'alive', incarnation, node, address, port, meta, versions }, nowMs)
      }
      if (state.state === 'left') return this.#dead({ type: 'dead', incarnation, node, from: node }, nowMs)
      return this.#suspect({ type: 'suspect', incarnation, node, from: this.members.self.name }, nowMs)
    })
  }

  /** Marks a member as suspect after it failed a probe. */
  accuse(name: string, incarnation: number, nowMs: number): Effect[] {
    return this.#suspect({ type: 'suspect', incarnation, node: name, from: this.members.self.name }, nowMs)
  }

  /** Declares a member dead immediately, because a faster failure detector (BFD) has lost it. */
  declareDead(name: string, nowMs: number): Effect[] {
    const member = this.members.get(name)
    if (!member || member === this.members.self || isDeadOrLeft(member)) return []
    return this.#die(member, this.#deathOf(member), nowMs)
  }

  /**
   * Makes the members that have died since `sinceMs` alive again. Their `alive` messages displace the queued `dead`
   * messages. The incarnations stay, so a member that has seen such a death for itself ignores them.
   */
  revokeDeaths(sinceMs: number, nowMs: number): Effect[] {
    const dead = this.members.all().filter((member) => member.state === 'dead' && member.sinceMs >= sinceMs)
    return dead.flatMap((member) => {
      this.#become(member, 'alive', member.incarnation, nowMs)
      return [spread(aliveOf(member)), { type: 'report', member }]
    })
  }

  setMeta(meta: Uint8Array): Effect[] {
    this.members.self.meta = meta
    return this.#leaving ? [] : [this.#outdo(0)]
  }

  /**
   * Reclaims this member's name from a dead node that some members still associate with it: a previous process at
   * another address, or a departed member. Broadcasts a leave for that node, followed by an alive message with the
   * local address.
   */
  replace(incarnation: number): Effect[] {
    const { name } = this.members.self
    if (this.#leaving) return []
    const left = spread({ type: 'dead', incarnation, node: name, from: name })
    return [{ ...left, urgent: true }, this.#outdo(incarnation)]
  }

  leave(nowMs: number): Effect[] {
    if (this.#leaving) return []
    this.#leaving = true
    return this.#die(this.members.self, this.#deathOf(this.members.self), nowMs)
  }

  /** Returns the earliest suspicion deadline in monotonic milliseconds, or undefined if there are no suspects. */
  nextDeadlineMs(): number | undefined {
    let next: number | undefined
    for (const { deadlineMs } of this.#suspicions.values())
      if (next === undefined || deadlineMs < next) next = deadlineMs
    return next
  }

  /**
   * Declares suspects dead whose deadline has passed. A suspect that has shown a sign of life gets another suspect
   * message and more time instead.
   */
  expire(nowMs: number): Effect[] {
    const effects: Effect[] = []
    const due = [...this.#suspicions].filter(([, { deadlineMs }]) => deadlineMs <= nowMs)
    for (const [name, suspicion] of due) {
      const member = this.members.get(name)
      if (member?.state !== 'suspect') this.#suspicions.delete(name)
      else if (suspicion.hasAnswered) effects.push(this.#suspectAgain(member, nowMs))
      else if (this.#rules.hasProofOfLife(name) && suspicion.spare(nowMs)) effects.push(this.#tellSuspect(member))
      else if (this.#rules.hasFreshProof(member)) {
        suspicion.prolong(nowMs)
        effects.push(this.#tellSuspect(member), ...this.reachedBy(member, { way: 'watch' }))
      } else effects.push(...this.#die(member, this.#deathOf(member), nowMs))
    }
    return effects
  }

  /**
   * Records that a suspect acked a probe. Only its own alive message clears the suspicion, but the ack keeps this
   * member from declaring it dead.
   */
  answered(name: string): void {
    const suspicion = this.#suspicions.get(name)
    if (suspicion) suspicion.hasAnswered = true
  }

  /** Records the path over which a member acked. Undefined means the direct UDP path. */
  reachedBy(member: Member, detour: Detour | undefined): Effect[] {
    if (member.detour?.way === detour?.way) return []
    member.detour = detour
    return [{ type: 'detour', member }]
  }

  /**
   * Returns the suspect with the earliest deadline that has not responded over any path since it was suspected, or
   * undefined if there is none.
   */
  mostEndangered(): string | undefined {
    let next: readonly [string, number] | undefined
    for (const [name, { deadlineMs, hasAnswered }] of this.#suspicions) {
      const isSafe = hasAnswered || this.members.get(name)?.detour?.way === 'watch'
      if (!isSafe && (!next || deadlineMs < next[1])) next = [name, deadlineMs]
    }
    return next?.[0]
  }

  /** Extends all suspicion deadlines by the time for which this process was paused and may have missed refutations. */
  shift(byMs: number): void {
    for (const suspicion of this.#suspicions.values()) suspicion.shift(byMs)
  }

  #alive(alive: Alive, nowMs: number): Effect[] {
    const { members } = this
    const known = members.get(alive.node)
    if (this.isKnown(alive) || !this.#isAcceptable(alive)) return []
    if (known === members.self) return this.#ours(alive)
    const member = known ?? newMember(alive, members.endOf(alive.node), nowMs)
    if (!known && (alive.incarnation === 0 || !members.add(member, this.#rules.random))) return []
    if (!known && alive.incarnation <= member.incarnation) return [this.#question(member)]
    const moved = !hasAddressOf(member, alive)
    // A new owner can take a name if the old one has left, or has died with a lower incarnation.
    const isFree = member.state === 'left' || (member.state === 'dead' && alive.incarnation > member.incarnation)
    if (moved && !isFree) return [{ type: 'conflict', member, alive }]
    this.#forget(member.name)
    const wasAlive = member.state === 'alive'
    const reported = !wasAlive || !sameBytes(member.meta, alive.meta)
    const { incarnation, address, port, meta } = alive
    Object.assign(member, { incarnation, address, port, meta, state: 'alive' })
    if (alive.versions.length > 0) member.versions = alive.versions
    if (!wasAlive) member.sinceMs = nowMs
    return [spread(alive), ...(reported ? [{ type: 'report', member } as const] : [])]
  }

  #isAcceptable({ node, meta, address, port, versions }: Alive): boolean {
    const usable = isUsableName(node) && meta.length <= LONGEST_META_BYTES && port > 0 && isUsableAddress(address)
    return usable && canSpeak(versions, this.members.self.versions)
  }

  /**
   * Handles an alive message about the local member. An older incarnation is an echo. So is an equal one, unless it
   * carries the metadata of a previous process.
   */
  #ours(alive: Alive): Effect[] {
    const { self } = this.members
    if (this.#leaving) return []
    if (!hasAddressOf(self, alive)) return [{ type: 'conflict', member: self, alive }]
    if (alive.incarnation < self.incarnation) return []
    const isEcho = alive.incarnation === self.incarnation && sameBytes(alive.meta, self.meta)
    return isEcho && sameBytes(alive.versions, self.versions) ? [] : this.#refute(alive.incarnation)
  }

  #suspect(suspect: Suspect, nowMs: number): Effect[] {
    const member = this.members.get(suspect.node)
    if (!member || suspect.incarnation < member.incarnation) return []
    const suspicion = this.#suspicions.get(suspect.node)
    if (suspicion) return suspicion.confirm(suspect.from) ? [spread(suspect)] : []
    if (member.state !== 'alive') return []
    if (member === this.members.self) return this.#refute(suspect.incarnation)
    this.#become(member, 'suspect', suspect.incarnation, nowMs)
    this.#suspicions.set(member.name, this.#suspicion(suspect.from, nowMs))
    return [spread(suspect), { type: 'report', member }]
  }

  #dead(dead: Dead, nowMs: number): Effect[] {
    const member = this.members.get(dead.node)
    if (!member || dead.incarnation < member.incarnation || isDeadOrLeft(member)) return []
    if (member === this.members.self) {
      const refuted = this.#refute(dead.incarnation)
      const isEcho = refuted.length === 0 || dead.from === dead.node // The latter is a previous process's leave.
      return isEcho ? refuted : [...refuted, { type: 'accused', from: dead.from }]
    }
    const isLeave = dead.from === dead.node
    return !isLeave && this.#rules.hasProofOfLife(dead.node)
      ? this.#doubt(member, dead, nowMs)
      : this.#die(member, dead, nowMs)
  }

  /**
   * Treats a dead message as a suspicion, because BFD considers the member alive. Forwards the message once, so that
   * the member receives it and can refute.
   */
  #doubt(member: Member, dead: Dead, nowMs: number): Effect[] {
    const { incarnation, from } = dead
    const suspected = this.#suspect({ type: 'suspect', incarnation, node: member.name, from }, nowMs)
    this.#suspicions.get(member.name)?.spare(nowMs)
    if ((this.#doubted.get(member.name) ?? -1) >= incarnation) return suspected
    this.#doubted.set(member.name, incarnation)
    return [...suspected.filter(({ type }) => type === 'report'), spread(dead)]
  }

  #die(member: Member, dead: Dead, nowMs: number): Effect[] {
    this.#forget(member.name)
    if (member.detour) member.detour = undefined
    const isOurs = dead.from === this.members.self.name
    this.#become(member, dead.from === dead.node ? 'left' : 'dead', dead.incarnation, nowMs)
    const news = { ...spread(dead), urgent: isOurs }
    return member === this.members.self ? [news] : [news, { type: 'report', member }]
  }

  /** Refutes a suspect or dead message about this member with a higher incarnation number (SWIM §4.2). */
  #refute(accused: number): Effect[] {
    return this.#leaving ? [] : [{ type: 'score', delta: 1 }, this.#outdo(accused)]
  }

  /**
   * Broadcasts an alive message with an incarnation above both the given and the current one. The number saturates at
   * its maximum, because a wrapped value would appear older.
   */
  #outdo(incarnation: number): Spread {
    const { self } = this.members
    self.incarnation = Math.min(Math.max(self.incarnation, incarnation) + 1, LAST_INCARNATION)
    return { ...spread(aliveOf(self)), urgent: true }
  }

  /** Restarts a suspicion with the minimum timeout, because the member has already had a long one. */
  #suspectAgain(member: Member, nowMs: number): Effect {
    const times = { ...suspicionTimes(this.#rules, this.members.size), wanted: 0 }
    this.#suspicions.set(member.name, new Suspicion(this.members.self.name, times, nowMs))
    return this.#tellSuspect(member)
  }

  /**
   * Sends a suspect message for a reaped member whose alive message may be a replay. If the member is alive, it refutes
   * the message.
   */
  #question(member: Member): Effect {
    return { ...this.#tellSuspect(member), urgent: true }
  }

  #tellSuspect({ name, incarnation }: Member): Spread {
    return spread({ type: 'suspect', incarnation, node: name, from: this.members.self.name })
  }

  #become(member: Member, state: Member['state'], incarnation: number, nowMs: number): void {
    member.incarnation = incarnation
    if (member.state !== state) member.sinceMs = nowMs
    member.state = state
  }

  #forget(name: string): void {
    this.#suspicions.delete(name)
    this.#doubted.delete(name)
  }

  #suspicion(from: string, nowMs: number): Suspicion {
    return new Suspicion(from, suspicionTimes(this.#rules, this.members.size), nowMs)
  }

  #deathOf({ name, incarnation }: Member): Dead {
    return { type: 'dead', incarnation, node: name, from: this.members.self.name }
  }
}

function spread(news: News): Spread {
  return { type: 'spread', about: news.node, news, urgent: false }
}

/** Creates a member record from an alive message. Its state is `dead` until the message is applied. */
function newMember({ node, address, port, meta, versions }: Alive, incarnation: number, sinceMs: number): Member {
  return { name: node, address, port, meta, versions, state: 'dead', incarnation, sinceMs }
}

function hasAddressOf(member: Member, { address, port }: Pick<Member, 'address' | 'port'>): boolean {
  return member.port === port && sameBytes(member.address, address)
}
