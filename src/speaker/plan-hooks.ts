// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the two hooks through which an optional data plane, such as connection forwarding, takes part in planning.
 */
import type { ClusterState, PlanContext } from '../plan/cluster-state.ts'
import type { ServicePlans } from './planner.ts'
import type { CachedService } from './service-cache.ts'

/** Receives each plan before it is announced, even while the readiness gate is closed. */
export interface PlanObserver {
  /** Receives the plans of one Service. Dependencies recorded in `context` cause replanning on membership changes. */
  onServicePlanned(service: CachedService, plans: ServicePlans, context: Omit<PlanContext, 'node'>): void
  /** Reports that the Service with the key `namespace/name` was deleted, or is no longer handled by this speaker. */
  onServiceDeleted(key: string): void
  /** Reports that every Service is planned. It is not called before the speaker has joined the memberlist. */
  onAllPlanned(cluster: ClusterState): void
  /** Registers a listener that replans all Services. The observer calls it when one of its inputs has changed. */
  onReplanNeeded(listener: () => void): void
}

/** Keeps the speaker from announcing at startup. Its owner must request a replan when it opens. */
export interface ReadinessGate {
  isOpen(): boolean
  /** Resolves when the gate is open. Resolves immediately before the first `onAllPlanned`, so startup cannot hang. */
  waitUntilOpen(): Promise<void>
}

export type PlanHooks = Readonly<{ planObserver: PlanObserver; readinessGate: ReadinessGate }>
