// SPDX-License-Identifier: Apache-2.0
/**
 * Applies news about members, by SWIM's rules for incarnations as memberlist has them. Only a member itself raises its
 * incarnation. With equal incarnations the worse news wins: alive < suspect < dead. A member refutes bad news about
 * itself with a higher incarnation than the accuser's. The consequences are returned as effects; there is no I/O here.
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
  /** `urgent`: also sent straight to all members, because it is our own news. */
  | Spread
  | Readonly<{ type: 'report'; member: Member }>
  /** The `detour` of the member has changed. */
  | Readonly<{ type: 'detour'; member: Member }>
  | Readonly<{ type: 'score'; delta: number }>
  /** We were reported dead, and have refuted it. */
  | Readonly<{ type: 'accused'; from: string }>
  /** Another member uses the name of a known member, or ours. */
  | Readonly<{ type: 'conflict'; member: Member; alive: Alive }>

type Rules = Readonly<{
  suspicionMult: number
  suspicionMaxTimeoutMult: number
  probeIntervalMs: number
  random: Random
  /** Whether a faster check (BFD) sees that the member lives. It then has 3 s to refute before it counts as dead. */
  hasProofOfLife: (name: string) => boolean
  /** Whether the member has answered that check lately. It then stays a suspect for 3 s more, again and again. */
  hasFreshProof: (member: Member) => boolean
}>

export class SwimMembership {
  readonly members: Members
  readonly #rules: Rules
  readonly #suspicions = new Map<string, Suspicion>()
  /** The incarnation up to which a member's death was passed on although there is proof of its life. */
  readonly #doubted = new Map<string, number>()
  #leaving = false

  constructor(members: Members, rules: Rules) {
    this.members = members
    this.#rules = rules
  }

  /** Whether this is a copy of news about another member that was applied before. Most news is. */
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

  /** Applies all states from another member. A member that is dead there is a suspect here, so that it can refute. */
  merge(states: readonly RemoteState[], nowMs: number): Effect[] {
    return states.flatMap((state) => {
      const { name: node, incarnation, address, port, meta, versions } = state
      // A suspicion of a namesake is not one of us: treated as `alive`, it is a conflict.
      const isNamesake = node === this.members.self.name && !hasAddressOf(this.members.self, state)
      if (state.state === 'alive' || (isNamesake && state.state === 'suspect')) {
        return this.#alive({ type: 'alive', incarnation, node, address, port, meta, versions }, nowMs)
      }
      if (state.state === 'left') return this.#dead({ type: 'dead', incarnation, node, from: node }, nowMs)
      return this.#suspect({ type: 'suspect', incarnation, node, from: this.members.self.name }, nowMs)
    })
  }

  /** Suspects a member that did not answer a probe. */
  accuse(name: string, incarnation: number, nowMs: number): Effect[] {
    return this.#suspect({ type: 'suspect', incarnation, node: name, from: this.members.self.name }, nowMs)
  }

  /** A faster check than ours has found the member dead. */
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
   * Some members take a dead namesake for us: an earlier process of ours at another address, or a member that has gone.
   * They are told that it has left, and where we are.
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

  /** The next deadline of a suspect; undefined: there are no suspects. */
  nextDeadlineMs(): number | undefined {
    let next: number | undefined
    for (const { deadlineMs } of this.#suspicions.values())
      if (next === undefined || deadlineMs < next) next = deadlineMs
    return next
  }

  /** Suspects die at their deadline. Those that have given a sign of life are told again that they are suspects. */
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

  /** The member has answered a probe. Only its own message makes it alive, but we do not declare it dead. */
  answered(name: string): void {
    const suspicion = this.#suspicions.get(name)
    if (suspicion) suspicion.hasAnswered = true
  }

  /** Notes the way by which the member has answered; undefined: the direct one. */
  reachedBy(member: Member, detour: Detour | undefined): Effect[] {
    if (member.detour?.way === detour?.way) return []
    member.detour = detour
    return [{ type: 'detour', member }]
  }

  /** The suspect with the least time left that has not answered us since, by any way; undefined: there is none. */
  mostEndangered(): string | undefined {
    let next: readonly [string, number] | undefined
    for (const [name, { deadlineMs, hasAnswered }] of this.#suspicions) {
      const isSafe = hasAnswered || this.members.get(name)?.detour?.way === 'watch'
      if (!isSafe && (!next || deadlineMs < next[1])) next = [name, deadlineMs]
    }
    return next?.[0]
  }

  /** This process was stopped for so long, and may have missed refutations. */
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

  /** News about us. An older incarnation is an echo; so is an equal one, except with metadata of an earlier process. */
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
      const isEcho = refuted.length === 0 || dead.from === dead.node // of the leave of an earlier process
      return isEcho ? refuted : [...refuted, { type: 'accused', from: dead.from }]
    }
    const isLeave = dead.from === dead.node
    return !isLeave && this.#rules.hasProofOfLife(dead.node)
      ? this.#doubt(member, dead, nowMs)
      : this.#die(member, dead, nowMs)
  }

  /** Passes the death on once, so that the member hears of it and can refute. */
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

  /** §4.2 of SWIM: refutes with a higher incarnation than the accuser's. */
  #refute(accused: number): Effect[] {
    return this.#leaving ? [] : [{ type: 'score', delta: 1 }, this.#outdo(accused)]
  }

  /** Tells all that we live, with a higher incarnation than this one and ours. The last one stays: a wrap would be older. */
  #outdo(incarnation: number): Spread {
    const { self } = this.members
    self.incarnation = Math.min(Math.max(self.incarnation, incarnation) + 1, LAST_INCARNATION)
    return { ...spread(aliveOf(self)), urgent: true }
  }

  /** With the shortest timeout, because the member has already had a long one. */
  #suspectAgain(member: Member, nowMs: number): Effect {
    const times = { ...suspicionTimes(this.#rules, this.members.size), wanted: 0 }
    this.#suspicions.set(member.name, new Suspicion(this.members.self.name, times, nowMs))
    return this.#tellSuspect(member)
  }

  /** The member was dead and forgotten, and this may be a replay. A live member refutes the suspicion. */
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

/** The new member is dead until the news about it is applied. */
function newMember({ node, address, port, meta, versions }: Alive, incarnation: number, sinceMs: number): Member {
  return { name: node, address, port, meta, versions, state: 'dead', incarnation, sinceMs }
}

function hasAddressOf(member: Member, { address, port }: Pick<Member, 'address' | 'port'>): boolean {
  return member.port === port && sameBytes(member.address, address)
}
