// SPDX-License-Identifier: Apache-2.0
/**
 * The speakers of a cluster, and which of them live. They speak memberlist's protocol, as MetalLB's speakers do. Our
 * speakers also watch each other more closely, which finds a dead node in a fraction of a second. The ring spreads this
 * by memberlist's own messages, and a speaker that was wrongly declared dead protests there.
 *
 * This class connects the parts: gossip knows the members, the watch observes them, and the plan gets the view of both.
 */
import type { Gossip, MemberView } from '../../../gossip/session.ts'
import { type Clock, sleep, type Timer, within } from '../../../lib/clock.ts'
import type { Log } from '../../../lib/log.ts'
import type { SocketAddress } from '../../../lib/sockets.ts'
import { supervise } from '../../../lib/supervise.ts'
import { VERSION } from '../../../lib/version.ts'
import type { Discovery } from './discovery.ts'
import type { DrainStep } from './drain-steps.ts'
import { GateTally } from './gate-tally.ts'
import { advanceJoin, hasJoined, hasNameConflict, INITIAL_JOIN_STATE, type JoinEvent } from './join-fsm.ts'
import { type Bearer, NodeName } from './node-name.ts'
import { RingLog } from './ring-log.ts'
import { decodeMetadata, encodeMetadata, type Metadata } from './ring-metadata.ts'
import { isLive, RingSearch } from './ring-search.ts'
import { type RingView, Roster } from './ring-view.ts'
import { RingWatch, type RingWatchOptions } from './ring-watch.ts'

/** The first plan waits this long for the others to be found. */
const JOIN_MS = 2000
/** Another machine has our name: it may be free after this time. */
const AWAY_MS = 5000
/** By then each side has given up the addresses of the other, and clients can be told the right owner. */
const REUNITED_MS = 1000
/** Most names of dead members to remember, since names can be made up. */
const MOST_DEAD = 1024
/** After a pause: how long the ring has to answer before this node goes on with what it knew. */
const RESYNC_MS = 2000
/** Time limit for sending our last message. */
const LEAVE_MS = 1000
/** Then others plan and announce our addresses while we still answer: for this time, and longer for many Services. */
const HANDOVER_MS = 500
const HANDOVER_MS_PER_SERVICE = 0.5
const LONGEST_HANDOVER_MS = 3000

export type RingOptions = Readonly<{
  node: string
  /** Port of our own watch; 0: there is none. */
  watchPort: number
  /** Random, new for each process. */
  start: string
  openGossip(meta: Uint8Array): Promise<Gossip>
  openWatches: RingWatchOptions['openWatches']
  linkMonitor?: RingWatchOptions['linkMonitor']
  discovery: Discovery
  /** The MAC address at which the kernel reaches a member; null if it does not know. */
  macOf(address: string): string | null
  clock: Clock
  log: Log
  /** Others declared this node dead, and may have announced its addresses. */
  onRefuted(): void
}>

export class Ring {
  /** What members tell about health gates, as of the last view. */
  readonly gates = new GateTally()
  readonly #options: RingOptions
  #gossip: Gossip
  readonly #watch: RingWatch
  #search: RingSearch
  readonly #name: NodeName
  readonly #said: RingLog
  readonly #dead = new Set<string>()
  readonly #listeners: (() => void)[] = []
  #own: Metadata
  #published: Uint8Array
  /** The other live members, by name. */
  readonly #others = new Map<string, MemberView>()
  readonly #roster = new Roster()
  /** The same as a list, and the view, until the next change. */
  #known: { others?: readonly MemberView[]; view?: RingView } = {}
  #state = INITIAL_JOIN_STATE
  #changed = false
  #isHandingOver = false
  #return: Timer | undefined
  /** Resolves when the others have heard of this speaker. */
  #appearing: Promise<unknown> = Promise.resolve()

  /** Use `open`. */
  constructor(options: RingOptions, gossip: Gossip, own: Metadata) {
    this.#options = options
    this.#gossip = this.#listenTo(gossip)
    this.#said = new RingLog(options.log, options.clock)
    this.#search = this.#newSearch()
    this.#name = new NodeName({
      ...options,
      own: () => this.#bearer(),
      gossip: () => this.#gossip,
      onTaken: () => supervise('waiting for the own name', this.#yield()),
    })
    this.#own = own
    this.#published = encodeMetadata(own)
    const onLost = (name: string) => this.#said.lost(name)
    this.#watch = new RingWatch({ ...options, gossip: () => this.#gossip, onLost })
    if (!this.#watch.watches) this.say({ watchPort: 0 })
  }

  /** Binds the sockets. Throws a Fault if it cannot. */
  static async open(options: RingOptions): Promise<Ring> {
    const own: Metadata = {
      announces: false,
      mute: false,
      drained: false,
      unheard: false,
      version: VERSION,
      watchPort: options.watchPort,
      start: options.start,
      gates: new Map(),
      lacking: new Set(),
      unplugged: new Set(),
      networks: [],
      macs: [],
      mtu: 0,
    }
    return new Ring(options, await options.openGossip(encodeMetadata(own)), own)
  }

  /** The listener is called when something that decides announcements may have changed. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener)
  }

  /** Advances the join state machine and returns the effect that the caller must run, if any. */
  #dispatch(event: JoinEvent) {
    const { state, effect } = advanceJoin(this.#state, event)
    this.#state = state
    return effect
  }

  #listenTo(gossip: Gossip): Gossip {
    for (const name of this.#others.keys()) this.#roster.delete(name)
    this.#others.clear()
    this.#known = {}
    gossip.listen({
      onChange: (member) => this.#heard(member),
      onAccused: (from) => this.#accused(from),
      onUnreadable: () => {
        if (hasJoined(this.#state) && this.#search.mayAnswerUnreadable()) this.seek()
      },
      onNamesake: (namesake) => {
        if (!this.#state.isLeaving) this.#name.told(namesake)
      },
      onDetour: (member) => {
        this.#said.detour(member)
        if (isLive(member)) this.#others.set(member.name, member)
        this.#tell()
      },
      hasProofOfLife: (name) => this.#watch.isUp(name),
      hasFreshProof: (member) => this.#watch.hasFreshProof(member),
    })
    return gossip
  }

  /** Searches for the others. Resolves when it has found them, or soon. Goes on for those that did not answer. */
  async join(): Promise<void> {
    await this.#enter()
    this.#dispatch({ type: 'joinCompleted' })
    this.#said.joined(this.others().map(({ name }) => name))
    this.#tell()
  }

  /** Searches for the others. While another machine has our name, stays out of the ring and does not resolve. */
  async #enter(): Promise<void> {
    do {
      const search = this.#search.run().then(() => this.#appear())
      await within(this.#options.clock, JOIN_MS, search)
      const isNameTaken = await this.#name.isTaken()
      if (this.#dispatch({ type: 'attemptEnded', isNameTaken }) !== 'retry') return
      await this.#stayAway()
    } while (!this.#state.isLeaving)
  }

  /**
   * Lets the others hear of this speaker, which has only listened so far. MetalLB's speakers give up addresses as soon as
   * they hear of a member, so beside them this waits until we answer. Ours wait for `announces` in the metadata.
   * A speaker also waits while the others take its unwatched predecessor for alive: addresses would move away and back.
   */
  async #appear(): Promise<void> {
    const { predecessor } = this.#gossip
    const mustWait = () =>
      (predecessor && !decodeMetadata(predecessor)?.watchPort) ||
      this.others().some(({ meta }) => !decodeMetadata(meta))
    if (this.#gossip.isHidden && !this.#state.isLeaving && (this.#own.announces || !mustWait())) {
      this.#gossip.appear()
      // The search finds those that were hidden, too, when we asked them.
      this.#appearing = Promise.all([this.#gossip.resync(), this.#search.run()])
    }
    await this.#appearing
  }

  /** Leaves the ring if another machine turns out to have our name after we have joined. */
  async #yield(): Promise<void> {
    if (this.#dispatch({ type: 'conflictDetected' }) !== 'withdraw') return
    const { announces } = this.#own
    this.say({ announces: false })
    this.#tell()
    await this.#stayAway()
    await this.#enter()
    this.#tell()
    this.say({ announces })
  }

  /** Leaves the ring, and opens it again after AWAY_MS. */
  async #stayAway(): Promise<void> {
    this.#search.stop()
    this.#gossip.close()
    this.#updateWatch()
    await new Promise<void>((resolve) => (this.#return = this.#options.clock.after(AWAY_MS, resolve)))
    this.#name.forget()
    this.#watch.forget()
    this.#gossip = this.#listenTo(await this.#options.openGossip(this.#published))
    this.#search = this.#newSearch()
  }

  #newSearch(): RingSearch {
    const onPlaces = (places: readonly SocketAddress[]): void => this.#watch.lost.keepAt(places)
    return new RingSearch({ ...this.#options, gossip: this.#gossip, onPlaces })
  }

  #bearer(): Bearer {
    const self = this.members().find(({ name }) => name === this.#options.node)
    return { address: self?.address ?? '', incarnation: self?.incarnation ?? 0, announces: this.#own.announces }
  }

  /** Searches now for speakers that are not in the ring: something that may have kept them away has changed. */
  seek(): void {
    if (this.#state.phase === 'joined' && !this.#state.isLeaving) supervise('looking for speakers', this.#search.run())
  }

  /** Tells the others what has changed about this node. */
  say(fields: Partial<Metadata>): void {
    this.#own = { ...this.#own, ...fields }
    const bytes = encodeMetadata(this.#own)
    if (Buffer.compare(bytes, this.#published) === 0) return
    this.#published = bytes
    this.#gossip.setMeta(bytes)
    this.#watch.said(this.#own)
    this.#tell()
  }

  /** Tells the others whether this node is drained. `isHandingOver`: it still answers as if it were not. */
  sayDrain({ drained, isHandingOver }: DrainStep): void {
    this.#isHandingOver = isHandingOver
    this.say({ drained })
    this.#tell()
  }

  /** Why this speaker stays out of the ring; null if it does not. */
  get absence(): string | null {
    if (!hasNameConflict(this.#state)) return null
    return `stays out of the ring: another machine is node "${this.#options.node}" as well`
  }

  /** Null while nothing is known; then nothing must be planned. */
  view(): RingView | null {
    return hasJoined(this.#state) ? (this.#known.view ??= this.#newView()) : null
  }

  #newView(): RingView {
    // What others do not know about us must not decide here either, so this reads our metadata as it was sent.
    const metadata = decodeMetadata(this.#published)
    const begins = metadata?.announces === false
    const drained = metadata?.drained === true && !this.#isHandingOver
    const self = { name: this.#options.node, metadata: metadata && { ...metadata, announces: true, drained }, begins }
    if (hasNameConflict(this.#state)) this.#roster.delete(self.name)
    else this.#roster.set(self)
    return this.#roster.view(this.gates)
  }

  members(): readonly MemberView[] {
    return this.#gossip.members()
  }

  /** The other members that live, as of the last change. */
  others(): readonly MemberView[] {
    this.#known.others ??= [...this.#others.values()]
    return this.#known.others
  }

  /** Addresses at which speakers should be, if this one reaches none of them; otherwise empty. */
  unreached(): readonly string[] {
    return this.isAlone ? this.absent() : []
  }

  /** Addresses at which speakers should be, and none of the ring is. */
  absent(): readonly string[] {
    return this.#state.phase === 'joined' ? this.#search.absent() : []
  }

  /** Whether the missing speakers seem to have another key. */
  get hearsOtherKey(): boolean {
    return this.#search.hearsOtherKey
  }

  /** Whether no other member lives. */
  get isAlone(): boolean {
    return this.#others.size === 0
  }

  /** The state of the watch of a member, in the words of RFC 5880; null if it has none. */
  watchOf(name: string): string | null {
    return this.#watch.watches?.stateOf(name) ?? null
  }

  /** Whether a MAC address is that of a member, alive or lately dead. For MetalLB's speakers the kernel is asked. */
  hasMac(mac: string): boolean {
    const { macOf } = this.#options
    return this.members().some(
      ({ meta, address }) => decodeMetadata(meta)?.macs.includes(mac) ?? macOf(address) === mac,
    )
  }

  /** Asks a member after a pause what happened meanwhile, so that our protest is out before this node answers again. */
  async resync(): Promise<void> {
    if (!hasJoined(this.#state) || this.isAlone) return
    const heard = await within(this.#options.clock, RESYNC_MS, this.#gossip.resync())
    if (heard !== true) this.#options.log.warn('no other speaker answers; going on with the members known before', {})
  }

  /** Lets others take over this number of Services while we still answer. Resolves when they had time for it. */
  async leave(services: number): Promise<void> {
    this.#dispatch({ type: 'leave' })
    this.#search.stop()
    const view = this.view()
    this.#watch.close()
    if (hasNameConflict(this.#state)) return // others would take it for the leave of the machine with our name
    await this.#gossip.leave(LEAVE_MS)
    if (!view || view.speakers.size < 2) return
    const forAllMs = Math.min(HANDOVER_MS + services * HANDOVER_MS_PER_SERVICE, LONGEST_HANDOVER_MS)
    await sleep(this.#options.clock, services > 0 ? forAllMs : 0)
  }

  close(): void {
    this.#dispatch({ type: 'leave' })
    this.#return?.cancel()
    this.#search.stop()
    this.#watch.close()
    this.#gossip.close()
  }

  /** A member declared us dead. Our protest is out, but clients still believe what it has announced meanwhile. */
  #accused(from: string): void {
    this.#said.accused(from)
    if (!this.#state.isLeaving) this.#options.onRefuted()
  }

  /** Takes news of a member from gossip. */
  #heard(member: MemberView): void {
    const { name, state, meta } = member
    this.#tell()
    if (name !== this.#options.node) this.#note(member)
    this.#watch.heard(member)
    if (state === 'dead') this.#dead.add(name)
    if (state === 'dead' && this.unreached().length > 0) this.seek() // the last one: this node may be cut off
    const [oldest] = this.#dead.size > MOST_DEAD ? this.#dead : []
    if (oldest !== undefined) this.#dead.delete(oldest)
    // The member was cut off, and declared us dead as well. A speaker that starts again has announced nothing.
    const isBack = state === 'alive' && this.#dead.delete(name) && decodeMetadata(meta)?.announces !== false
    if (isBack) this.#options.clock.after(REUNITED_MS, () => this.#state.isLeaving || this.#options.onRefuted())
  }

  #note(member: MemberView): void {
    const { name, meta } = member
    this.#said.heard(member)
    if (isLive(member)) {
      this.#others.set(name, member)
      this.#roster.set({ name, metadata: decodeMetadata(meta) })
    } else if (this.#others.delete(name)) this.#roster.delete(name)
  }

  /** Runs once for all changes of one turn. */
  #tell(): void {
    this.#known = {}
    if (this.#changed) return
    this.#changed = true
    queueMicrotask(() => {
      this.#changed = false
      if (this.#state.isLeaving) return
      if (!hasNameConflict(this.#state) && (this.#own.announces || !this.isAlone))
        supervise('joining the ring', this.#appear())
      this.#updateWatch()
      for (const listener of this.#listeners) listener()
    })
  }

  #updateWatch(): void {
    if (hasNameConflict(this.#state)) this.#watch.watches?.set([])
    else this.#watch.update()
  }
}
