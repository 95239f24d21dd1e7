// SPDX-License-Identifier: Apache-2.0
/** Implements `SpeakerMembership` by passing each call of the reconciler to the membership components that it concerns. */
import type { Finding } from '../../diagnostics/finding.ts'
import { runInBackground } from '../../lib/background-task.ts'
import type { Timer } from '../../lib/clock.ts'
import type { EventWrite } from '../../lib/kube-object.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { isNodeDrained } from '../../model/node/node.ts'
import type { PlannedService } from '../announce-decision-observer.ts'
import type { HealthCheckSetup } from '../health-checks/setup.ts'
import type { Layer2DrainSequencer } from '../layer2/drain.ts'
import type { FailbackController } from '../layer2/failback.ts'
import type { SplitBrainGuard } from '../layer2/split-brain-guard.ts'
import type { StandbyProber } from '../layer2/standby-prober.ts'
import type { MemberlistConfig } from './config.ts'
import type { LastResortTracker } from './last-resort-tracker.ts'
import type { MembershipView } from './member-view.ts'
import type { MemberlistLinkMonitor } from './memberlist-link-monitor.ts'
import type { SpeakerMembership } from './membership.ts'
import type { NodeCache } from './node-cache.ts'
import type { SpeakerList } from './speaker-list.ts'

/** The components that a `MembershipCoordinator` drives and closes, and the speaker's settings that it needs. */
export type MembershipCoordinatorOptions = Readonly<{
  node: string
  config: MemberlistConfig
  /** Value of --drain-on-cordon. */
  drainOnCordon: boolean
  nodes: NodeCache
  speakerList: SpeakerList
  linkMonitor: MemberlistLinkMonitor
  failback: FailbackController | null
  lastResort: LastResortTracker
  portConflicts: readonly string[]
  claims: SplitBrainGuard
  standby: StandbyProber
  watchdog: Timer
  health: HealthCheckSetup
  linkMetadata: Readonly<{ configure(model: ConfigModel): void }>
  drain: Layer2DrainSequencer
}>

/** Coordinates the speaker list, link monitor, split-brain guard, health checks, drain and failback of one speaker. */
export class MembershipCoordinator implements SpeakerMembership {
  readonly speakerList: SpeakerList
  readonly config: MemberlistConfig
  readonly linkMonitor: MemberlistLinkMonitor
  readonly failback: FailbackController | null
  readonly lastResort: LastResortTracker
  readonly portConflicts: readonly string[]
  readonly claims: SplitBrainGuard
  readonly #options: MembershipCoordinatorOptions
  #isAnnouncing = false

  constructor(options: MembershipCoordinatorOptions) {
    this.speakerList = options.speakerList
    this.config = options.config
    this.linkMonitor = options.linkMonitor
    this.failback = options.failback
    this.lastResort = options.lastResort
    this.portConflicts = options.portConflicts
    this.claims = options.claims
    this.#options = options
  }

  onChange(listener: () => void): void {
    this.speakerList.onChange(listener)
    this.linkMonitor.onChange(listener)
    this.#options.standby.onChange(listener)
  }

  onEvent(listener: (event: EventWrite) => void): void {
    this.#options.health.onEvent(listener)
  }

  onFindings(listener: (findings: readonly Finding[]) => void): void {
    this.#options.health.onFindings(listener)
  }

  onPlanned(planned: PlannedService): void {
    this.#options.health.checks.onPlanned(planned)
    this.failback?.onPlanned(planned)
    this.#options.standby.onPlanned(planned)
  }

  view(): MembershipView | null {
    const view = this.speakerList.view()
    this.#options.health.checks.updateClusterResults(this.speakerList.healthChecks)
    const { outage } = this.linkMonitor
    return view && outage ? { ...view, linkOutage: outage, unanswered: this.#options.standby } : view
  }

  takeAffectedServices(): readonly string[] {
    const { health, standby } = this.#options
    return [
      health.checks.takeAffectedServices(),
      standby.takeAffectedServices(),
      this.claims.listServicesToReplan(),
    ].flat()
  }

  async join(): Promise<void> {
    await this.speakerList.join()
    this.linkMonitor.markJoined()
  }

  waitForClaims(): Promise<void> {
    return this.claims.waitForClaims()
  }

  markAnnouncing(): void {
    runInBackground('announcing', this.#publishAnnouncing())
  }

  configure(model: ConfigModel): void {
    const { node, nodes, linkMetadata, drain, drainOnCordon } = this.#options
    linkMetadata.configure(model)
    this.lastResort.configure(model)
    const haveNodesChanged = nodes.update(model.nodes)
    this.linkMonitor.updateNodes(model.nodes)
    const localNode = model.nodes.get(node)
    if (localNode) {
      // A node that learns of its drain after an outage has nothing to hand over.
      const isAnnouncing = this.#isAnnouncing && !this.linkMonitor.isRecovering
      drain.set(isNodeDrained(localNode, { onCordon: drainOnCordon }), { isAnnouncing })
      this.failback?.handleFailbackRequest(localNode.failbackRequest)
    }
    if (haveNodesChanged) this.speakerList.joinMissing()
  }

  resync(): Promise<void> {
    return this.failback?.trackResync(this.speakerList.resync()) ?? this.speakerList.resync()
  }

  leave(serviceCount: number): Promise<void> {
    return this.speakerList.leave(serviceCount)
  }

  close(): void {
    const { drain, watchdog, health } = this.#options
    drain.close()
    this.linkMonitor.close()
    this.failback?.close()
    this.lastResort.close()
    watchdog.cancel()
    this.claims.close()
    this.#options.standby.close()
    health.checks.close()
    this.speakerList.close()
  }

  async #publishAnnouncing(): Promise<void> {
    this.#isAnnouncing = true
    this.lastResort.markAnnouncing()
    await this.claims.waitForClaims()
    this.#options.health.checks.markAnnouncing()
    this.failback?.markStarted()
    this.speakerList.updateMetadata({ announces: true })
  }
}
