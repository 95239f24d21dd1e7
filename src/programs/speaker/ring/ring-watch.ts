// SPDX-License-Identifier: Apache-2.0
/**
 * What the ring does with the watch: whom it watches, and what follows when the watch and the member list disagree.
 *
 * If the port of the member list is closed, a member stays in the ring as long as it answers the watch, so each address
 * keeps one owner. No news passes then. That is safe only while both sides know each other's metadata: a node that is
 * drained would otherwise leave its addresses to one that has not heard of it. So a speaker whose metadata changes ends
 * these watches, and both sides announce without each other.
 *
 * In a large ring, a member may die together with all that watch it. Its new neighbours get no watch with it, and a
 * watch that never came up proves nothing. So a speaker that has lost several neighbours at once also pings the new ones.
 */
import type { Watched, Watches } from '../../../bfd/watches.ts'
import type { Gossip, MemberView } from '../../../gossip/session.ts'
import { type Clock, sleep } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import { supervise } from '../../../lib/supervise.ts'
import { LostMembers, watchedOf } from './lost-members.ts'
import { encodeMetadata, type Metadata } from './ring-metadata.ts'
import { isLive } from './ring-search.ts'
import { REACH, watchPeers } from './watch-peers.ts'

/** Packets of a lost member arrive again, but it did not answer: ask again after this time. */
const REUNITE_MS = 1000
/** Neighbours that were lost within this time have died together. */
const TOGETHER_MS = 3000
/** Time for a new neighbour to answer the watch or a ping. TCP repeats a lost first packet after a second. */
const ANSWER_MS = 1200

/** What the ring uses of the watch. */
export type RingWatches = Pick<Watches, 'set' | 'isUp' | 'poll' | 'stateOf' | 'close'>

export type WatchHooks = Readonly<Record<'onUp' | 'onLost' | 'onEnded', (name: string) => void>>

export type RingWatchOptions = Readonly<{
  node: string
  /** Null: there is no watch. */
  openWatches(hooks: WatchHooks): RingWatches | null
  gossip(): Pick<Gossip, 'members' | 'join' | 'answers' | 'declareDead'>
  /** The watch has found the member dead; the member list hears of it next. */
  onLost(name: string): void
  /** Unset: the link of this node always works. */
  linkMonitor?: (() => Readonly<{ confirmPeerLoss(name: string): boolean }>) | undefined
  clock: Clock
  log: Log
}>

export class RingWatch {
  readonly lost = new LostMembers()
  /** Null: there is no watch. */
  readonly watches: RingWatches | null
  readonly #options: RingWatchOptions
  /** The other live members that have a watch, by name. */
  readonly #live = new Map<string, MemberView>()
  /** Members that have missed a change of our metadata. They are not watched until they are back in the ring. */
  readonly #uninformed = new Set<string>()
  /** The part of our metadata that decides announcements, and when it last changed. */
  #decisive: Uint8Array = new Uint8Array(0)
  #changedMs = 0
  /** When the last REACH members were declared dead here. */
  #lossesMs: readonly number[] = []
  /** The live members of which this node is a neighbour, and those of them that are being pinged. */
  #neighbours: readonly Watched[] = []
  readonly #pinged = new Set<string>()
  /** Watched members whose watch has been up. The watch alone decides about them. */
  #heardOf = new Set<string>()
  #isClosed = false

  constructor(options: RingWatchOptions) {
    this.#options = options
    this.watches = options.openWatches({
      onUp: (name) => {
        this.#heardOf.add(name)
        options.log.debug?.('this speaker and another watch each other', { event: 'watchUp', node: name })
        supervise('hearing a lost speaker', this.#reunite(name))
      },
      onLost: (name) => this.#declareDead(name),
      onEnded: (name) => {
        if (this.#keptByWatch().includes(name)) this.#declareDead(name)
      },
    })
  }

  /** Whether the watch of a member shows that it lives. */
  isUp(name: string): boolean {
    return this.watches?.isUp(name) ?? false
  }

  /** Takes news of a member. A suspect is asked for the answer that `hasFreshProof` needs. */
  heard(member: MemberView): void {
    const { name, state } = member
    const watched = watchedOf(member)
    this.lost.heard(member, watched)
    if (isLive(member) && watched && name !== this.#options.node) this.#live.set(name, member)
    else this.#live.delete(name)
    if (state === 'suspect') this.watches?.poll(name)
    else if (state !== 'dead') this.#uninformed.delete(name)
  }

  /** Forgets the live members, before another member list tells of them. */
  forget(): void {
    this.#live.clear()
  }

  /** Whether a suspect whose time is over stays in the ring: it still answers the watch, and knows our metadata. */
  hasFreshProof({ name, answeredMs = -Infinity }: MemberView): boolean {
    if (!this.watches?.poll(name)) return false
    if (answeredMs < this.#changedMs) this.#uninformed.add(name)
    return !this.#uninformed.has(name)
  }

  /** Takes our own metadata. MAC addresses change with each Pod, and decide no announcement. */
  said(own: Metadata): void {
    const decisive = encodeMetadata({ ...own, macs: [], mtu: 0 })
    if (Buffer.compare(decisive, this.#decisive) === 0) return
    this.#decisive = decisive
    this.#changedMs = this.#options.clock.monotonicMs()
    for (const name of this.#keptByWatch()) {
      if (this.#options.linkMonitor?.().confirmPeerLoss(name) === false) continue
      this.#uninformed.add(name)
      this.#options.gossip().declareDead(name)
    }
  }

  /** Watches those of the present and the lost members that are this node's share. */
  update(): void {
    if (!this.watches) return
    const { node } = this.#options
    const live = this.#live
    const peers = watchPeers(node, [...live.keys()]).flatMap((name) => live.get(name) ?? [])
    this.#neighbours = peers.flatMap((member) => watchedOf(member) ?? [])
    const all = [...this.#neighbours, ...this.lost.toWatch(node, live)]
    for (const name of this.#uninformed) if (!live.has(name) && !this.lost.get(name)) this.#uninformed.delete(name)
    this.watches.set(all.filter(({ name }) => !this.#uninformed.has(name)))
    this.#heardOf = this.#heardOf.intersection(new Set(all.map(({ name }) => name)))
    const sinceMs = this.#options.clock.monotonicMs() - (this.#lossesMs.at(-REACH) ?? -Infinity)
    for (const one of sinceMs < TOGETHER_MS ? this.#neighbours : []) supervise('pinging a speaker', this.#examine(one))
  }

  /** Declares a new neighbour dead that answers neither the watch nor a ping, unless this node hears nobody at all. */
  async #examine({ name, start }: Watched): Promise<void> {
    if (this.#heardOf.has(name) || this.#pinged.has(name)) return
    const { gossip, clock } = this.#options
    this.#pinged.add(name)
    const [answers] = await Promise.all([gossip().answers(name, ANSWER_MS), sleep(clock, ANSWER_MS)])
    this.#pinged.delete(name)
    if (answers || this.#isClosed || this.#heardOf.has(name)) return
    const isSame = this.#neighbours.some((one) => one.name === name && one.start === start)
    if (isSame && this.#neighbours.some((one) => this.isUp(one.name))) this.#declareDead(name)
  }

  close(): void {
    this.#isClosed = true
    this.watches?.close()
  }

  /** The suspects that would be dead without the watch. */
  #keptByWatch(): readonly string[] {
    const members = this.#options.gossip().members()
    return members.flatMap(({ name, state, detour }) => (state === 'suspect' && detour?.way === 'watch' ? name : []))
  }

  /** Packets pass again between us and a member that is dead here. We are dead there, too, so both must hear of it. */
  async #reunite(name: string): Promise<void> {
    const place = this.lost.get(name)
    if (!place || this.#isClosed || !this.isUp(name)) return
    if ((await this.#options.gossip().join([place])) > 0) return
    this.#options.clock.after(REUNITE_MS, () => supervise('hearing a lost speaker', this.#reunite(name)))
  }

  #declareDead(name: string): void {
    if (this.#options.linkMonitor?.().confirmPeerLoss(name) === false) return
    this.#lossesMs = [...this.#lossesMs, this.#options.clock.monotonicMs()].slice(-REACH)
    this.#options.onLost(name)
    this.#options.gossip().declareDead(name)
  }
}
