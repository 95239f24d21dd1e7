// SPDX-License-Identifier: Apache-2.0
/**
 * Tracks the speakers of a cluster and which of them are alive. Speakers use the memberlist protocol, as MetalLB's do.
 * They also run BFD between each other, which detects a dead node in a fraction of a second. Such failures are spread
 * with standard memberlist messages, and a speaker that was wrongly declared dead refutes them in the usual way.
 *
 * `SpeakerList` connects the parts: gossip maintains the members, the BFD failure detector monitors them, and the
 * planner receives the combined view.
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

/** Maximum time for which the first plan waits for peers to be found. */
const JOIN_MS = 2000
/** Delay before joining again while another machine uses this node's name. */
const AWAY_MS = 5000
/**
 * Delay before re-announcing after a partition heals. By then each side has released the other's addresses, so clients
 * learn the correct owner.
 */
const REUNITED_MS = 1000
/** Maximum number of dead members' names to remember, since names can be forged. */
const MOST_DEAD = 1024
/** Time to wait for a peer after a process pause. After that, this node continues with the members that it knew. */
const RESYNC_MS = 2000
/** Timeout for broadcasting the leave message. */
const LEAVE_MS = 1000
/**
 * Time for which a leaving node keeps replying while its peers plan and announce its addresses. It grows with the
 * number of Services, up to a maximum.
 */
const HANDOVER_MS = 500
const HANDOVER_MS_PER_SERVICE = 0.5
const LONGEST_HANDOVER_MS = 3000

export type RingOptions = Readonly<{
  node: string
  /** UDP port of the local BFD failure detector, or 0 if it is disabled. */
  watchPort: number
  /** Random ID that is unique to this process. */
  start: string
  openGossip(meta: Uint8Array): Promise<Gossip>
  openWatches: RingWatchOptions['openWatches']
  linkMonitor?: RingWatchOptions['linkMonitor']
  discovery: Discovery
  /** Returns the MAC address of a member from the kernel's neighbor table, or null if there is no entry. */
  macOf(address: string): string | null
  clock: Clock
  log: Log
  /** Called when peers have declared this node dead and may have announced its addresses. */
  onRefuted(): void
}>

/** Maintains the set of live speakers from memberlist gossip and BFD, and publishes this node's metadata to them. */
export class Ring {
  /** The health check results of all members, as of the most recent view. */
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
  /** Caches the list of live peers and the membership view until the next change. */
  #known: { others?: readonly MemberView[]; view?: RingView } = {}
  #state = INITIAL_JOIN_STATE
  #changed = false
  #isHandingOver = false
  #return: Timer | undefined
  /** Resolves when the peers have learned about this speaker. */
  #appearing: Promise<unknown> = Promise.resolve()

  /** Creates a speaker list on an open gossip session. Use `open` instead of calling this directly. */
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

  /** Creates the speaker list and binds its sockets. Throws OperationalError if they cannot be bound. */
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

  /** Registers a listener that is called when a membership change may affect announcements. */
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

  /**
   * Joins the memberlist. Resolves when the peers are found or after a short timeout, and keeps retrying unresponsive
   * peers in the background.
   */
  async join(): Promise<void> {
    await this.#enter()
    this.#dispatch({ type: 'joinCompleted' })
    this.#said.joined(this.others().map(({ name }) => name))
    this.#tell()
  }

  /**
   * Runs join attempts. While another machine uses this node's name, it stays out of the memberlist and does not
   * resolve.
   */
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
   * Broadcasts `alive` for this speaker, which has only observed the memberlist so far. MetalLB's speakers release
   * addresses as soon as they learn of a member, so if any are present, this waits until the node replies to ARP/NDP.
   * metallb-ts speakers wait for `announces` in the metadata instead. It also waits while peers consider a previous
   * instance without BFD alive, because addresses would otherwise move away and back.
   */
  async #appear(): Promise<void> {
    const { predecessor } = this.#gossip
    const mustWait = () =>
      (predecessor && !decodeMetadata(predecessor)?.watchPort) ||
      this.others().some(({ meta }) => !decodeMetadata(meta))
    if (this.#gossip.isHidden && !this.#state.isLeaving && (this.#own.announces || !mustWait())) {
      this.#gossip.appear()
      // This join round finds the speakers that were also only observing during the previous one.
      this.#appearing = Promise.all([this.#gossip.resync(), this.#search.run()])
    }
    await this.#appearing
  }

  /**
   * Withdraws from the memberlist when a node name conflict is detected after the join, and rejoins once the name is
   * free.
   */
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

  /** Closes the gossip session and opens a new one after the name conflict backoff. */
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

  /**
   * Starts a join round for the missing speakers immediately. Call it after a change that may have made them reachable.
   */
  seek(): void {
    if (this.#state.phase === 'joined' && !this.#state.isLeaving) supervise('looking for speakers', this.#search.run())
  }

  /** Merges the fields into this node's metadata, and gossips the result if it has changed. */
  say(fields: Partial<Metadata>): void {
    this.#own = { ...this.#own, ...fields }
    const bytes = encodeMetadata(this.#own)
    if (Buffer.compare(bytes, this.#published) === 0) return
    this.#published = bytes
    this.#gossip.setMeta(bytes)
    this.#watch.said(this.#own)
    this.#tell()
  }

  /**
   * Publishes whether this node is drained. While `isHandingOver` is set, the node keeps replying as if it were not.
   */
  sayDrain({ drained, isHandingOver }: DrainStep): void {
    this.#isHandingOver = isHandingOver
    this.say({ drained })
    this.#tell()
  }

  /** Why this speaker stays out of the memberlist, or null if there is no node name conflict. */
  get absence(): string | null {
    if (!hasNameConflict(this.#state)) return null
    return `stays out of the ring: another machine is node "${this.#options.node}" as well`
  }

  /** Returns the planner's view of the members, or null before the first join, when nothing may be planned. */
  view(): RingView | null {
    return hasJoined(this.#state) ? (this.#known.view ??= this.#newView()) : null
  }

  #newView(): RingView {
    // Use the metadata as it was published, because state that peers do not know must not affect the local election
    // either.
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

  /** Returns the other live members, as of the most recent change. */
  others(): readonly MemberView[] {
    this.#known.others ??= [...this.#others.values()]
    return this.#known.others
  }

  /**
   * Returns the addresses of the expected speakers if this speaker reaches none of them, and otherwise an empty list.
   */
  unreached(): readonly string[] {
    return this.isAlone ? this.absent() : []
  }

  /** Returns the discovered speaker addresses at which the memberlist has no member. */
  absent(): readonly string[] {
    return this.#state.phase === 'joined' ? this.#search.absent() : []
  }

  /** Whether the missing speakers appear to use a different encryption key. */
  get hearsOtherKey(): boolean {
    return this.#search.hearsOtherKey
  }

  /** Whether no other member is alive. */
  get isAlone(): boolean {
    return this.#others.size === 0
  }

  /** Returns the state of the BFD session with a member, as named in RFC 5880, or null if there is no session. */
  watchOf(name: string): string | null {
    return this.#watch.watches?.stateOf(name) ?? null
  }

  /**
   * Returns whether a MAC address belongs to a live or recently dead member. MetalLB's speakers publish no MAC
   * addresses, so they are looked up in the kernel's neighbor table.
   */
  hasMac(mac: string): boolean {
    const { macOf } = this.#options
    return this.members().some(
      ({ meta, address }) => decodeMetadata(meta)?.macs.includes(mac) ?? macOf(address) === mac,
    )
  }

  /**
   * Runs a push/pull with a peer after a process pause, so that any `dead` message about this node is refuted before it
   * replies to ARP/NDP again.
   */
  async resync(): Promise<void> {
    if (!hasJoined(this.#state) || this.isAlone) return
    const heard = await within(this.#options.clock, RESYNC_MS, this.#gossip.resync())
    if (heard !== true) this.#options.log.warn('no other speaker answers; going on with the members known before', {})
  }

  /**
   * Leaves the memberlist. Resolves when the peers have had time to take over `serviceCount` Services, during which
   * this node should keep replying.
   */
  async leave(services: number): Promise<void> {
    this.#dispatch({ type: 'leave' })
    this.#search.stop()
    const view = this.view()
    this.#watch.close()
    if (hasNameConflict(this.#state)) return // Peers would apply the leave message to the other machine with this name.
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

  /**
   * Called after refuting a `dead` message about this node. It triggers a re-announcement, because neighbor caches may
   * point to the node that took over.
   */
  #accused(from: string): void {
    this.#said.accused(from)
    if (!this.#state.isLeaving) this.#options.onRefuted()
  }

  /** Handles a gossip update about a member. */
  #heard(member: MemberView): void {
    const { name, state, meta } = member
    this.#tell()
    if (name !== this.#options.node) this.#note(member)
    this.#watch.heard(member)
    if (state === 'dead') this.#dead.add(name)
    // The last peer is gone, so this node may be the partitioned one.
    if (state === 'dead' && this.unreached().length > 0) this.seek()
    const [oldest] = this.#dead.size > MOST_DEAD ? this.#dead : []
    if (oldest !== undefined) this.#dead.delete(oldest)
    // A member that returns from a partition has declared this node dead too. A restarted speaker, in contrast, has
    // announced nothing.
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

  /**
   * Invalidates the cached view and notifies the listeners, once for all changes in the current event loop iteration.
   */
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
