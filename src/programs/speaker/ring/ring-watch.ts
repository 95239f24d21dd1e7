// SPDX-License-Identifier: Apache-2.0
/**
 * BFD failure detector for the memberlist. It selects the peers with which to run BFD, and resolves disagreements
 * between BFD and gossip.
 *
 * If the gossip port is blocked, a member stays in the memberlist as long as its BFD session is up, so each address
 * keeps one owner. No gossip updates pass in that state, which is safe only while both sides know each other's
 * metadata: otherwise a drained node would leave its addresses to a peer that does not know about the drain. A speaker
 * whose metadata changes therefore closes these sessions, and both sides announce independently.
 *
 * In a large memberlist, a member may fail together with all of its BFD peers. Its new neighbors never establish a
 * session with it, and a session that was never up proves nothing. A speaker that has lost several neighbors at once
 * therefore also pings the new ones.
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

/** Delay before retrying a failed join with a lost member whose BFD session is up again. */
const REUNITE_MS = 1000
/** Neighbors that are lost within this time are treated as one correlated failure. */
const TOGETHER_MS = 3000
/** Time for a new neighbor to establish BFD or respond to a ping. TCP retransmits a lost SYN after a second. */
const ANSWER_MS = 1200

/** The operations on the BFD mesh sessions that the failure detector uses. */
export type RingWatches = Pick<Watches, 'set' | 'isUp' | 'poll' | 'stateOf' | 'close'>

export type WatchHooks = Readonly<Record<'onUp' | 'onLost' | 'onEnded', (name: string) => void>>

export type RingWatchOptions = Readonly<{
  node: string
  /** Creates the BFD mesh sessions, or returns null if BFD is disabled. */
  openWatches(hooks: WatchHooks): RingWatches | null
  gossip(): Pick<Gossip, 'members' | 'join' | 'answers' | 'declareDead'>
  /** Called when BFD detects that a member is dead, just before it is declared dead in the memberlist. */
  onLost(name: string): void
  /** Returns the link monitor. Without it, the local link is assumed to be always up. */
  linkMonitor?: (() => Readonly<{ confirmPeerLoss(name: string): boolean }>) | undefined
  clock: Clock
  log: Log
}>

/** Detects failed peer speakers with BFD and declares them dead in the memberlist. */
export class RingWatch {
  readonly lost = new LostMembers()
  /** The BFD mesh sessions, or null if BFD is disabled. */
  readonly watches: RingWatches | null
  readonly #options: RingWatchOptions
  /** The other live members that run BFD, by name. */
  readonly #live = new Map<string, MemberView>()
  /**
   * Members that have missed a change of the local metadata. They get no BFD session until they are back in the
   * memberlist.
   */
  readonly #uninformed = new Set<string>()
  /** The part of the local metadata that affects announcements, and the time of its last change. */
  #decisive: Uint8Array = new Uint8Array(0)
  #changedMs = 0
  /** Times at which this node declared its most recent members dead, up to the number of mesh neighbors per side. */
  #lossesMs: readonly number[] = []
  /** This node's live neighbors in the BFD mesh, and the names of those that are being pinged. */
  #neighbours: readonly Watched[] = []
  readonly #pinged = new Set<string>()
  /** Mesh peers whose BFD session has been up. BFD alone decides whether they are alive. */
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

  /** Returns whether the BFD session with a member is up. */
  isUp(name: string): boolean {
    return this.watches?.isUp(name) ?? false
  }

  /**
   * Handles a gossip update about a member. For a suspected member, it starts the BFD poll that `hasFreshProof` relies
   * on.
   */
  heard(member: MemberView): void {
    const { name, state } = member
    const watched = watchedOf(member)
    this.lost.heard(member, watched)
    if (isLive(member) && watched && name !== this.#options.node) this.#live.set(name, member)
    else this.#live.delete(name)
    if (state === 'suspect') this.watches?.poll(name)
    else if (state !== 'dead') this.#uninformed.delete(name)
  }

  /** Forgets the live members, before a new gossip session reports them again. */
  forget(): void {
    this.#live.clear()
  }

  /**
   * Returns whether a member stays in the memberlist after its suspicion timeout: it must still respond to BFD polls
   * and know the current local metadata.
   */
  hasFreshProof({ name, answeredMs = -Infinity }: MemberView): boolean {
    if (!this.watches?.poll(name)) return false
    if (answeredMs < this.#changedMs) this.#uninformed.add(name)
    return !this.#uninformed.has(name)
  }

  /**
   * Handles a change of the local metadata by declaring dead the members that are reachable only over BFD. MAC
   * addresses are ignored, because they change with every Pod and affect no announcement.
   */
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

  /** Updates the BFD sessions to match this node's mesh peers among the live and the lost members. */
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

  /**
   * Declares a new neighbor dead if it responds to neither BFD nor a ping, unless this node has no BFD session up at
   * all.
   */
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

  /** Returns the suspected members that only their BFD session keeps alive. */
  #keptByWatch(): readonly string[] {
    const members = this.#options.gossip().members()
    return members.flatMap(({ name, state, detour }) => (state === 'suspect' && detour?.way === 'watch' ? name : []))
  }

  /**
   * Rejoins a dead member whose BFD session is up again. That member also considers this node dead, so both sides need
   * the state exchange.
   */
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
