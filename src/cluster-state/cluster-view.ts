// SPDX-License-Identifier: Apache-2.0
/** Defines the view of the cached objects that the diagnostics read. */

import type { ConfigStore } from '../daemon/config-store.ts'
import type { AccessProblem } from '../diagnostics/access-problems.ts'
import type { TopicFindings } from '../diagnostics/controller-findings.ts'
import type { ServiceAnnouncer, UnreadableInputs } from '../diagnostics/status-response.ts'
import type { PoolCounters } from '../ipam/allocation-table.ts'
import type { ExcludedAddresses } from '../ipam/infrastructure-addresses.ts'
import type { ReservationStore } from '../ipam/reservation-store.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import type { VipReport } from '../model/node/vip-report.ts'
import type { Ip, IpFamily } from '../net/ip.ts'
import type { ConfigObjectStatusCache } from './config-object-status-cache.ts'
import type { ServiceCache } from './service-cache.ts'

/** Read-only view of the cached objects of a cluster. */
export type ClusterView = Readonly<{
  isLeader(): boolean
  getPoolCounters(): readonly PoolCounters[]
  /** Returns the free addresses of a pool in allocation order. Returns none on a follower. */
  listFreeAddresses(pool: string, family: IpFamily): Iterable<Ip>
  /**
   * Returns the announcing nodes of each Service, or null while they are unknown, which is always the case on a
   * follower.
   */
  listAnnouncers(): ReadonlyMap<string, readonly ServiceAnnouncer[]> | null
  /** Returns the Services for which the leader has long seen neither an announcement nor a reason for its absence. */
  listUnconfirmedServices?(): readonly string[]
  /** Returns the findings that the leader has published in its term. The array is replaced when they change. */
  getFindings?(): readonly TopicFindings[]
  configuration: Pick<
    ConfigStore,
    'model' | 'problems' | 'listReportedProblems' | 'updates' | 'staleParts' | 'objects' | 'previewMerge' | 'namespace'
  >
  /** The pool statuses as stored in the API server. They are also available on a follower. */
  statuses: Pick<ConfigObjectStatusCache, 'get'>
  services: Pick<ServiceCache, 'values' | 'get' | 'foreign' | 'compatibility'>
  reservationStore: Pick<ReservationStore, 'retentionRecords' | 'reservations' | 'copyTo'>
  /** Returns the addresses in use by something other than a Service, such as a node or a gateway. */
  getExcludedAddresses(): ExcludedAddresses
  /**
   * Returns the VIPs of the API server with the statuses of their speakers, which are at most `maxAgeMs` old. It is the
   * same array as long as nothing changes.
   */
  readControlPlane?(maxAgeMs?: number): Promise<readonly VipReport[]>
  /** Returns the access problems of the controller that owns this view. The array is replaced when they change. */
  getAccessProblems?(): readonly AccessProblem[]
  /** The inputs that are missing from this view. A controller has read all of them before it starts. */
  unreadable?: UnreadableInputs
}>

/**
 * Returns the names of the unreachable nodes. Returns none if all nodes appear unreachable, which indicates a control
 * plane problem.
 */
export function findLostNodes({ nodes }: ConfigModel): ReadonlySet<string> {
  const lost = [...nodes.values()].filter(({ isUnreachable }) => isUnreachable)
  return new Set(lost.length === nodes.size ? [] : lost.map(({ name }) => name))
}
