// SPDX-License-Identifier: Apache-2.0
/**
 * Remembers how other speakers have died or left. It also recognizes the end of a partition or of this node's own
 * outage, after which the node must announce its addresses again.
 */
import type { MemberView } from '../../gossip/memberlist.ts'
import type { PushPullMemberState } from '../../gossip/messages.ts'
import { setEvictingOldest } from '../../lib/bounded-map.ts'
import type { Clock } from '../../lib/clock.ts'
import { Listeners } from '../../lib/listeners.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { BfdFailureDetector } from './bfd-failure-detector.ts'
import type { MembershipEventLog } from './event-log.ts'
import type { GossipSession } from './gossip-session.ts'
import type { Departure } from './membership.ts'
import { REANNOUNCE_DELAY_MS, type Reannouncer } from './reannouncer.ts'

/** Maximum number of dead members' names to remember, since names can be forged. */
const MAX_DEAD_MEMBERS = 1024
/** For this long after a partition, the other side may still gossip that this node is dead. */
const STALE_GOSSIP_MS = 5000
/** Time in which the BFD sessions and the peers' metadata are up to date again after a loss of carrier. */
const CATCH_UP_MS = 3000

type OutageTrackerOptions = Readonly<{
  session: GossipSession
  detector: BfdFailureDetector
  reannouncer: Reannouncer
  eventLog: MembershipEventLog
  clock: Clock
}>

export class OutageTracker {
  /** Called when this node learns that it was declared dead. For `isCutOff`, see `BfdFailureDetector.isCutOff`. */
  readonly declaredDeadListeners = new Listeners<[isCutOff: boolean]>()
  /** Called when this node learns that it was declared dead, and the outage was its own. `atMs` is monotonic. */
  readonly returnListeners = new Listeners<[atMs: number]>()
  readonly departures = new Map<string, Departure>()
  readonly #options: OutageTrackerOptions
  readonly #dead = new Map<string, true>()
  /** The live peers as this node knew them while it was unplugged. */
  #peersBeforeOutage: readonly MemberView[] = []
  #healedMs = -Infinity
  /** Whether this node has refuted its death since a BFD session last returned. */
  #hasRefutedDeath = false

  constructor(options: OutageTrackerOptions) {
    this.#options = options
  }

  /**
   * Called after refuting a `dead` message about this node. It notifies `declaredDeadListeners` and re-announces
   * the addresses, because neighbor caches may point to the node that took over.
   *
   * A node that is alone, or that learns of its death in a push/pull (`from` is empty), may still have the addresses of
   * the other side of a partition. Such a node re-announces only after it has had time to release these addresses.
   */
  onDeathRefuted(from: string): void {
    const { session, detector, reannouncer, eventLog, clock } = this.#options
    if (!session.isLeaving) this.declaredDeadListeners.emit(detector.isCutOff)

    // If this node had also declared the peer dead, the outage may have been the peer's.
    const isFromPushPull = from === ''
    const mayBeMutual = isFromPushPull || this.#dead.has(from) || clock.monotonicMs() - this.#healedMs < STALE_GOSSIP_MS
    if (detector.isCutOff || !mayBeMutual) this.returnListeners.emit(clock.monotonicMs())

    if (isFromPushPull) {
      this.onPartitionHealed()
      return
    }

    eventLog.logRefutation(from)
    this.#hasRefutedDeath = true

    // If this node is alone, `onMemberUpdate` schedules the re-announcement when a dead peer returns.
    if (!session.isAlone) reannouncer.request('deathRefuted')
  }

  /**
   * Handles a member list in which this node is dead or missing. There may be no `dead` message to refute, because the
   * peers forget a dead member.
   */
  onUnlisted(states: readonly PushPullMemberState[]): void {
    const { detector, clock } = this.#options
    if (!detector.isCutOff) return

    // A speaker that is starting does not know this node either, but has not stood in for it.
    const live = states.filter(({ state }) => state === 'alive')
    const hasStandIn = live.some(({ meta }) => decodeSpeakerMetadata(meta)?.announces !== false)
    if (hasStandIn) this.returnListeners.emit(clock.monotonicMs())
  }

  /** Notes that this node has had no carrier for so long that working peers have declared it dead. */
  onUnplugged(peers: readonly MemberView[]): void {
    this.#peersBeforeOutage = peers
  }

  /**
   * Finds out whether the peers have kept working while this node was unplugged. A loss of carrier changes a speaker's
   * metadata, and so raises its incarnation. This node therefore has no `dead` message to refute. However, a peer whose
   * incarnation is unchanged must have kept its carrier.
   */
  onPluggedIn(): void {
    const { session, detector, clock } = this.#options
    const incarnations = new Map(this.#peersBeforeOutage.map(({ name, incarnation }) => [name, incarnation]))
    this.#peersBeforeOutage = []
    if (incarnations.size === 0) return

    const atMs = clock.monotonicMs()
    const hasKeptWorking = ({ name, incarnation }: MemberView) =>
      incarnations.get(name) === incarnation && detector.isUp(name)
    clock.after(CATCH_UP_MS, () => {
      if (session.gossip.members().some(hasKeptWorking)) this.returnListeners.emit(atMs)
    })
  }

  /** Records that a live member has died or left. Call it before the failure detector forgets the member. */
  recordDeparture(member: MemberView): void {
    const { detector, clock } = this.#options
    const isDead = member.state === 'dead'
    const lastHeardMs = isDead ? detector.getLastHeardMs(member) : clock.monotonicMs()

    const instanceId = decodeSpeakerMetadata(member.meta)?.instanceId
    const id = instanceId && `${instanceId}-${member.incarnation}`
    const value = { isDead, lastHeardMs, wasCutOff: detector.isCutOff, ...(id && { id }) }
    setEvictingOldest(this.departures, { key: member.name, value, maxSize: MAX_DEAD_MEMBERS })
  }

  onMemberUpdate({ name, state, meta }: MemberView): void {
    const { session } = this.#options

    if (state === 'dead') {
      setEvictingOldest(this.#dead, { key: name, value: true, maxSize: MAX_DEAD_MEMBERS })
      // If the last peer is gone, this node may be the partitioned one.
      if (session.isAlone && session.listMissing().length > 0) session.joinMissing()
    } else if (state === 'alive') {
      // A member that returns from a partition has declared this node dead too. A restarted speaker, in contrast, has
      // announced nothing.
      const wasDead = this.#dead.delete(name)
      const hasRestarted = wasDead && decodeSpeakerMetadata(meta)?.announces === false
      if (wasDead && !hasRestarted) this.onPartitionHealed()
    }
  }

  /**
   * A node that could not send has refuted its death in vain. The peers give its addresses back only now, so its
   * announcements must not wait for the rate limit.
   */
  onSessionRestored(): void {
    this.#options.reannouncer.request(this.#hasRefutedDeath ? 'partitionHealed' : 'contactRestored')
    this.#hasRefutedDeath = false
  }

  onPartitionHealed(): void {
    const { detector, reannouncer, clock } = this.#options
    this.#healedMs = clock.monotonicMs()
    reannouncer.request('partitionHealed')

    // `isCutOff` is reset only after a delay. A `dead` message about this node may still arrive, and the listeners
    // must then learn of the outage.
    clock.after(REANNOUNCE_DELAY_MS, () => {
      detector.isCutOff = false
    })
  }
}
