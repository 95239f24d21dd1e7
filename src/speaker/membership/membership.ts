// SPDX-License-Identifier: Apache-2.0
import type { L2Responder } from '../../l2/responder.ts'
import type { ConfigModel } from '../../model/config-model.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import type { MembershipView } from './member-view.ts'

/** The interface through which the speaker's reconciler observes and coordinates with its peer speakers. */
export interface SpeakerMembership {
  /**
   * Passes the addresses that this node announces on Layer 2 to the ARP/NDP responder. They are deferred while other
   * nodes may still reply for them.
   */
  readonly claims: Pick<L2Responder, 'set'>
  /** Registers a listener that is called when a membership change may affect announcements. */
  onChange(listener: () => void): void
  /**
   * Returns the speaker's current view of the memberlist, or null while the members are unknown and no announcements
   * may be planned.
   */
  view(): MembershipView | null
  /**
   * Returns the Services that must be replanned whichever members have changed: those whose health check results have
   * changed since the last call, those that the split-brain guard no longer probes, and those with a new result of the
   * standby prober.
   */
  takeAffectedServices(): readonly string[]
  /** Joins the memberlist. Resolves promptly even if no peer is found. */
  join(): Promise<void>
  /**
   * Resolves when all Layer 2 announcements that were deferred to avoid a split brain have been passed to the ARP/NDP
   * responder.
   */
  waitForClaims(): Promise<void>
  /**
   * Publishes to the memberlist that this speaker has finished starting and is announcing. Call it once all Services
   * are planned.
   */
  markAnnouncing(): void
  /** Passes a Service's newly computed announcement plan to the speaker's memberlist components. */
  onPlanned(planned: PlannedService): void
  /** Passes a changed MetalLB configuration to the speaker's memberlist components. */
  configure(model: ConfigModel): void
  /** Resyncs with the memberlist after a process pause. */
  resync(): Promise<void>
  /**
   * Leaves the memberlist, and waits long enough for peers to take over `serviceCount` Services while this node still
   * answers ARP/NDP.
   */
  leave(serviceCount: number): Promise<void>
  close(): void
}
