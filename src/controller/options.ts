// SPDX-License-Identifier: Apache-2.0
/** Options and dependencies of the controller, shared with the Service reconciler that runs while it is the leader. */

import type { AnnouncementIndexHooks, SpeakerStatusWatch } from '../cluster-state/announcement-index.ts'
import type { CrdPresenceChecker } from '../daemon/crd-presence.ts'
import type { Clock } from '../lib/clock.ts'
import type { ObjectSource, StatusAndEventSink } from '../lib/kube-object.ts'
import type { Log } from '../lib/log.ts'
import type { CompatibilityMode } from '../model/service/compatibility.ts'
import type { Service } from '../model/service/service.ts'
import type { NotAnnouncedStatus } from '../plan/not-announced-reason.ts'
import type { ClusterState } from '../plan/planner-input.ts'
import type { ControllerHooks } from './feature.ts'
import type { CompetingControllerOptions } from './guards/competing-controller.ts'
import type { LastGoodConfigWriter } from './last-good-config-writer.ts'
import type { OtherClassAddressApprover } from './other-class-address-approver.ts'
import type { NotAnnouncedReasonSources } from './status/not-announced-reason.ts'

export type ControllerOptions = Readonly<{
  source: ObjectSource
  sink: StatusAndEventSink
  log: Log
  clock: Clock
  /** The namespace whose metallb.io objects configure the controller. */
  namespace: string
  /** The load balancer classes from --lb-class; empty if the flag is not set. */
  classes: readonly string[]
  /** The value of --compatibility. */
  compatibility?: readonly CompatibilityMode[]
  /** Whether to apply the Service defaults that an API server would set. Needed for manifests read from files. */
  fillDefaults: boolean
  /** The value of --control-plane-address. */
  controlPlaneAddress?: string
  /** The value of --watch-static-pods. */
  watchesStaticPods?: boolean
  features?: readonly ControllerHooks[]
  /** Whether to wait for leader election: nothing is reconciled until `startLeading` is called. */
  standby?: boolean
  /** Persists the last valid configuration across restarts. */
  lastGoodWriter?: Pick<LastGoodConfigWriter, 'load' | 'save' | 'reset'>
  /**
   * Approves the addresses of other load balancer classes that speakers may announce. Not needed with a manifest
   * directory, where speakers read the AddressReservations themselves.
   */
  approver?: OtherClassAddressApprover
  /** Reports what speakers announce. If absent, the condition metallb.io/Announced is not maintained. */
  announcements?: SpeakerStatusReader
  /**
   * Checks whether a pool is missing for a reason other than its deletion, such as the removal of its CRD. Not needed
   * with a manifest directory.
   */
  installation?: Pick<CrdPresenceChecker, 'check'>
  /** Identifies a competing controller that writes the addresses of a Service. Not needed with a manifest directory. */
  findWriter?: CompetingControllerOptions['findWriter']
}>

/** Reads the status objects that speakers write. */
export type SpeakerStatusReader = Readonly<{
  /** Starts watching the status objects of the speakers. Called only while this controller is the leader. */
  startWatch(hooks: AnnouncementIndexHooks): SpeakerStatusWatch
  /**
   * Resolves with the reason why no node announces a Service, or null if none is known. Rejects with an operational
   * error if the reason cannot be queried at the moment.
   */
  diagnose(
    service: Service,
    clusterState: ClusterState,
    reports: NotAnnouncedReasonSources,
  ): Promise<NotAnnouncedStatus | null>
}>
