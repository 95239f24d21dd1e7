// SPDX-License-Identifier: Apache-2.0
/** Keeps this speaker in the memberlist: it joins, stays out during a node name conflict, resynchronizes and leaves. */
import type { Memberlist, MemberView } from '../../gossip/memberlist.ts'
import { runInBackground } from '../../lib/background-task.ts'
import { awaitWithTimeout, sleep, type Timer } from '../../lib/clock.ts'
import type { SocketAddress } from '../../net/socket-interfaces.ts'
import { decodeSpeakerMetadata, type SpeakerMetadata } from '../../plan/members/node-meta.ts'
import { advanceJoinState, hasJoined, hasNameConflict, INITIAL_JOIN_STATE, type JoinEvent } from './join-fsm.ts'
import { MemberlistJoinLoop } from './join-loop.ts'
import { NameConflictDetector, type NodeNameHolder } from './name-conflict.ts'
import type { SpeakerListOptions } from './speaker-list-options.ts'

/** Maximum time for which the first plan waits for peers to be found. */
const JOIN_TIMEOUT_MS = 2000
/** Delay before joining again while another machine uses this node's name. */
const NAME_CONFLICT_BACKOFF_MS = 5000
/** Time to wait for a peer after a process pause. After that, this node continues with the members that it knew. */
const RESYNC_TIMEOUT_MS = 2000
/**
 * Maximum time to read queued gossip. It is short, because the node announces nothing meanwhile, and because any host
 * can keep sending.
 */
const BACKLOG_TIMEOUT_MS = 250
/** Timeout for broadcasting the leave message. */
const LEAVE_TIMEOUT_MS = 1000

export type MemberlistListeners = Parameters<Memberlist['listen']>[0]

type GossipSessionOptions = SpeakerListOptions &
  Readonly<{
    /** Returns the metadata that this node has published. */
    getMeta(): Uint8Array
    isAnnouncing(): boolean
    isAlone(): boolean
    listLivePeers(): readonly MemberView[]
    /** Returns the listeners for a new memberlist, which replaces the previous one. */
    subscribe(): MemberlistListeners
    /** Receives the addresses of the other speakers at the beginning of each join round. */
    onDiscovered(peers: readonly SocketAddress[]): void
    /** Called when a node name conflict begins or ends after the first join. */
    onNameConflictChange(): void
    /** Called when a node name conflict has closed the memberlist. */
    onClosed(): void
    /** Called after the backoff, before the next memberlist is opened. */
    onReopening(): void
  }>

/** Runs the effects of join-fsm.ts on the memberlist. */
export class GossipSession {
  readonly #options: GossipSessionOptions
  readonly #nameConflicts: NameConflictDetector
  #gossip: Memberlist
  #joinLoop: MemberlistJoinLoop
  #state = INITIAL_JOIN_STATE
  #backoffTimer: Timer | undefined
  /** Resolves when the peers have learned about this speaker. */
  #aliveBroadcast: Promise<unknown> = Promise.resolve()
  #resyncFailedMs = -Infinity

  constructor(gossip: Memberlist, options: GossipSessionOptions) {
    this.#options = options
    this.#gossip = this.#subscribe(gossip)
    this.#joinLoop = new MemberlistJoinLoop({ ...options, gossip })

    this.#nameConflicts = new NameConflictDetector({
      ...options,
      getSelf: () => this.#getSelf(),
      getGossip: () => this.#gossip,
      onConflict: () => runInBackground('resolving a node name conflict', this.#withdrawOnNameConflict()),
    })
  }

  /** The current memberlist. A node name conflict replaces it. */
  get gossip(): Memberlist {
    return this.#gossip
  }

  get hasJoined(): boolean {
    return hasJoined(this.#state)
  }

  get hasNameConflict(): boolean {
    return hasNameConflict(this.#state)
  }

  get isLeaving(): boolean {
    return this.#state.isLeaving
  }

  /** Whether no other member is alive. */
  get isAlone(): boolean {
    return this.#options.isAlone()
  }

  /** Why this speaker stays out of the memberlist, or null if there is no node name conflict. */
  get nameConflictReason(): string | null {
    if (!this.hasNameConflict) return null
    return `stays out of the memberlist: another machine also uses the node name "${this.#options.node}"`
  }

  /** The metadata of this node's previous speaker, if the peers still considered it alive when this one joined. */
  get predecessor(): SpeakerMetadata | null {
    return this.#gossip.predecessor && decodeSpeakerMetadata(this.#gossip.predecessor)
  }

  /** Like `predecessor`, but also if that speaker has left or died, for as long as the peers remember it. */
  get formerMetadata(): SpeakerMetadata | null {
    return this.#gossip.formerMeta && decodeSpeakerMetadata(this.#gossip.formerMeta)
  }

  /** Returns the discovered speaker addresses at which the memberlist has no member. */
  listMissing(): readonly string[] {
    return this.#state.phase === 'joined' ? this.#joinLoop.listMissing() : []
  }

  /** Whether the missing speakers appear to use a different encryption key. */
  get hasKeyMismatch(): boolean {
    return this.#joinLoop.hasKeyMismatch
  }

  /** Whether no gossip has arrived since a `resync` failed. The members may have declared this node dead long ago. */
  get isOutOfSync(): boolean {
    return !this.isAlone && this.#gossip.heardMs < this.#resyncFailedMs
  }

  /** Whether any host has ever sent gossip that was encrypted with another key. */
  get hasReceivedUndecryptableGossip(): boolean {
    return this.#gossip.counters().drops.notDecrypted > 0
  }

  /** Resolves when the peers are found or after a short timeout. */
  async join(): Promise<void> {
    await this.#joinWithRetry()
    this.#dispatch({ type: 'joinCompleted' })
  }

  /**
   * Starts a join round for the missing speakers immediately. Call it after a change that may have made them reachable.
   */
  joinMissing(): void {
    const isMember = this.#state.phase === 'joined' && !this.isLeaving
    if (isMember) runInBackground('joining peer speakers', this.#joinLoop.run())
  }

  /** A speaker starts hidden from its peers. Once it has found a peer or begun to announce, it may show itself. */
  showIfDue(): void {
    const isDue = !this.hasNameConflict && (this.#options.isAnnouncing() || !this.isAlone)
    if (isDue) runInBackground('joining the memberlist', this.#broadcastAlive())
  }

  /**
   * Runs a push/pull with a peer after a process pause or a link outage, so that any `dead` message about this node is
   * refuted before the node announces again.
   */
  async resync(): Promise<void> {
    if (!this.hasJoined || this.isAlone) return

    const { clock, log } = this.#options
    const isSynced = await awaitWithTimeout(clock, RESYNC_TIMEOUT_MS, this.#gossip.resync())
    if (isSynced) return

    this.#resyncFailedMs = clock.monotonicMs()
    log.warn('no peer speaker responds; continuing with the previously known members', {})
  }

  /**
   * Resolves when the gossip that has queued up is read and applied, which is when a whole iteration of the event loop
   * has received nothing and no update waits. Under a flood, it resolves after a timeout.
   */
  async drainBacklog(): Promise<void> {
    const { clock } = this.#options
    const deadlineMs = clock.monotonicMs() + BACKLOG_TIMEOUT_MS

    let lastReceived = -1 // The first sleep may end before the socket is polled again, so it proves nothing.
    while (clock.monotonicMs() < deadlineMs) {
      await sleep(clock, 0)
      const { received, unapplied } = this.#gossip.counters()
      if (received === lastReceived && unapplied === 0) return
      lastReceived = received
    }
  }

  /** Begins the shutdown. The speaker stays a member until `leave` or `close`. */
  stopJoining(): void {
    this.#dispatch({ type: 'leave' })
    this.#joinLoop.stop()
  }

  /** Broadcasts that this speaker leaves. */
  async leave(): Promise<void> {
    await this.#gossip.leave(LEAVE_TIMEOUT_MS)
  }

  close(): void {
    this.#backoffTimer?.cancel()
    this.#gossip.close()
  }

  /** Advances the join state machine and returns the effect that the caller must run, if any. */
  #dispatch(event: JoinEvent) {
    const { state, effect } = advanceJoinState(this.#state, event)
    this.#state = state
    return effect
  }

  /** Listens to a new memberlist, and returns it. */
  #subscribe(gossip: Memberlist): Memberlist {
    gossip.listen({
      ...this.#options.subscribe(),
      onMalformedStream: () => {
        // The sender may be a speaker with another key, which learns of this memberlist only if this node contacts it.
        if (!this.hasJoined) return
        const isAllowed = this.#joinLoop.allowTriggeredRound()
        if (isAllowed) this.joinMissing()
      },
      onNameConflict: (conflictingNode) => {
        if (!this.isLeaving) this.#nameConflicts.handleReport(conflictingNode)
      },
    })
    return gossip
  }

  /**
   * Tries to join the memberlist. If another machine uses this node's name, the attempt is repeated after a backoff,
   * until the name is free or the speaker leaves.
   */
  async #joinWithRetry(): Promise<void> {
    do {
      const round = this.#joinLoop.run().then(() => this.#broadcastAlive())
      await awaitWithTimeout(this.#options.clock, JOIN_TIMEOUT_MS, round)
      const isNameTaken = await this.#nameConflicts.hasConflict()

      const effect = this.#dispatch({ type: 'attemptEnded', isNameTaken })
      if (effect !== 'retry') return
      await this.#reopenAfterBackoff()
    } while (!this.isLeaving)
  }

  /**
   * Broadcasts `alive` for this speaker, which has only observed the memberlist so far. In two cases the broadcast
   * waits until the node replies to ARP/NDP:
   *
   * - MetalLB's speakers are present. They release addresses as soon as they learn of a member, whereas metallb-ts
   *   speakers wait for `announces` in the metadata.
   * - Peers consider a previous instance of this speaker alive. Addresses would otherwise move away and back.
   */
  async #broadcastAlive(): Promise<void> {
    if (this.#gossip.isHidden && !this.isLeaving && !this.#mustStayHidden()) {
      this.#gossip.broadcastAlive()
      // This join round finds the speakers that were also only observing during the previous one.
      this.#aliveBroadcast = Promise.all([this.#gossip.resync(), this.#joinLoop.run()])
    }
    await this.#aliveBroadcast
  }

  #mustStayHidden(): boolean {
    const { isAnnouncing, listLivePeers } = this.#options
    if (isAnnouncing()) return false

    return Boolean(this.#gossip.predecessor) || listLivePeers().some(({ meta }) => !decodeSpeakerMetadata(meta))
  }

  /**
   * Withdraws from the memberlist when a node name conflict is detected after the join, and rejoins once the name is
   * free.
   */
  async #withdrawOnNameConflict(): Promise<void> {
    const effect = this.#dispatch({ type: 'conflictDetected' })
    if (effect !== 'withdraw') return

    this.#options.onNameConflictChange()
    await this.#reopenAfterBackoff()
    await this.#joinWithRetry()

    // The name is free again, unless the speaker is shutting down.
    this.#options.onNameConflictChange()
  }

  /** Closes the memberlist and opens a new one after the name conflict backoff. */
  async #reopenAfterBackoff(): Promise<void> {
    const { clock, openGossip, getMeta, onClosed, onReopening } = this.#options
    this.#joinLoop.stop()
    this.#gossip.close()
    onClosed()

    await new Promise<void>((resolve) => {
      this.#backoffTimer = clock.after(NAME_CONFLICT_BACKOFF_MS, resolve)
    })

    this.#nameConflicts.reset()
    onReopening()
    this.#gossip = this.#subscribe(await openGossip(getMeta()))
    this.#joinLoop = new MemberlistJoinLoop({ ...this.#options, gossip: this.#gossip })
  }

  #getSelf(): NodeNameHolder {
    const { node, isAnnouncing } = this.#options
    const self = this.#gossip.members().find(({ name }) => name === node)
    return { address: self?.address ?? '', incarnation: self?.incarnation ?? 0, announces: isAnnouncing() }
  }
}
