// SPDX-License-Identifier: Apache-2.0
/**
 * Defines the hooks through which an optional data plane, such as connection forwarding, takes part in the
 * speaker's planning of announcements.
 */
import type { ClusterState, PlanContext } from '../plan/planner-input.ts'
import type { ServicePlans } from './planner.ts'
import type { CachedService } from './service-cache.ts'

/**
 * Receives each Service's announcement plan before the speaker applies it, even while the speaker is not yet allowed to
 * announce.
 */
export interface PlanObserver {
  /** Receives the plans of one Service. Dependencies recorded in `context` cause replanning on membership changes. */
  onServicePlanned(service: CachedService, plans: ServicePlans, context: Omit<PlanContext, 'node'>): void
  /** Reports that the Service with the key `namespace/name` was deleted, or is no longer handled by this speaker. */
  onServiceDeleted(key: string): void
  /** Reports that every Service is planned. It is not called before the speaker has joined the memberlist. */
  onAllPlanned?(cluster: ClusterState): void
  /** Registers a listener that replans all Services. The observer calls it when one of its inputs has changed. */
  onReplanNeeded?(listener: () => void): void
}

/**
 * An observer that is also a readiness gate: at startup, the speaker announces nothing until the gate is open. When the
 * gate opens, the observer must request that the Services are planned again.
 */
export interface PlanHooks extends Required<PlanObserver> {
  isOpen(): boolean
  /** Resolves when `isOpen` holds. Resolves immediately before the first `onAllPlanned`, so startup cannot hang. */
  waitUntilOpen(): Promise<void>
}
