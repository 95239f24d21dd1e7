// SPDX-License-Identifier: Apache-2.0
/** Recognizes the end of a partition or of this node's own outage, after which it must announce its addresses again. */
import type { MemberView } from '../../gossip/memberlist.ts'
import { setEvictingOldest } from '../../lib/bounded-map.ts'
import type { Clock } from '../../lib/clock.ts'
import { decodeSpeakerMetadata } from '../../plan/members/node-meta.ts'
import type { BfdFailureDetector } from './bfd-failure-detector.ts'
import type { MembershipEventLog } from './event-log.ts'
import type { GossipSession } from './gossip-session.ts'
import { REANNOUNCE_DELAY_MS, type Reannouncer } from './reannouncer.ts'

/** Maximum number of dead members' names to remember, since names can be forged. */
const MAX_DEAD_MEMBERS = 1024

type OutageTrackerOptions = Readonly<{
  session: GossipSession
  detector: BfdFailureDetector
  reannouncer: Reannouncer
  eventLog: MembershipEventLog
  clock: Clock
}>

export class OutageTracker {
  /** Called when this node learns that it was declared dead. For `isCutOff`, see `BfdFailureDetector.isCutOff`. */
  onDeclaredDead: (isCutOff: boolean) => void = () => {}
  readonly #options: OutageTrackerOptions
  readonly #dead = new Map<string, true>()

  constructor(options: OutageTrackerOptions) {
    this.#options = options
  }

  /**
   * Called after refuting a `dead` message about this node. It notifies the `onDeclaredDead` listener and re-announces
   * the addresses, because neighbor caches may point to the node that took over.
   *
   * A node that is alone, or that learns of its death in a push/pull (`from` is empty), may still have the addresses of
   * the other side of a partition. Such a node re-announces only after it has had time to release these addresses.
   */
  onDeathRefuted(from: string): void {
    const { session, detector, reannouncer, eventLog } = this.#options
    if (!session.isLeaving) this.onDeclaredDead(detector.isCutOff)

    const isFromPushPull = from === ''
    if (isFromPushPull) {
      this.onPartitionHealed()
      return
    }

    eventLog.logRefutation(from)

    // If this node is alone, `onMemberUpdate` schedules the re-announcement when a dead peer returns.
    if (!session.isAlone) reannouncer.request('deathRefuted')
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

  onPartitionHealed(): void {
    const { detector, reannouncer, clock } = this.#options
    reannouncer.request('partitionHealed')

    // `isCutOff` is reset only after a delay. A `dead` message about this node may still arrive, and `onDeclaredDead`
    // must then report the outage.
    clock.after(REANNOUNCE_DELAY_MS, () => {
      detector.isCutOff = false
    })
  }
}
