// SPDX-License-Identifier: Apache-2.0
/** Defines the view of the cached objects that the diagnostics read. */

import type { ConfigStore } from '../daemon/config-store.ts'
import type { ServiceAnnouncer, UnreadableInputs } from '../diagnostics/status-response.ts'
import type { TopicFindings } from '../findings/controller-findings.ts'
import type { PoolCounters } from '../ipam/allocation-table.ts'
import type { ExcludedAddresses } from '../ipam/infrastructure-addresses.ts'
import type { ReservationStore } from '../ipam/reservation-store.ts'
import type { ConfigModel } from '../model/config/config-model.ts'
import { findGoneSpeakers, type SpeakerPresence } from '../model/configuration-state.ts'
import type { VipReport } from '../model/node/vip-report.ts'
import type { Ip, IpFamily } from '../net/ip.ts'
import type { ServiceCache } from './service-cache.ts'

/** Read-only view of the cached objects of a cluster. */
export type ClusterView = Readonly<{
  isLeader(): boolean
  getPoolCounters(): readonly PoolCounters[]
  /** Returns the free addresses of a pool in allocation order. */
  listFreeAddresses(pool: string, family: IpFamily): Iterable<Ip>
  /** Returns the announcing nodes of each Service, or null if the speakers' status objects are unreadable. */
  listAnnouncers(): ReadonlyMap<string, readonly ServiceAnnouncer[]> | null
  /** Returns the Services for which the leader has long seen neither an announcement nor a reason for its absence. */
  listUnconfirmedServices(): readonly string[]
  /** Returns the findings that the leader has published in its term. The array is replaced when they change. */
  getFindings(): readonly TopicFindings[]
  configuration: Pick<
    ConfigStore,
    'model' | 'problems' | 'listReportedProblems' | 'updates' | 'staleParts' | 'objects' | 'previewMerge' | 'namespace'
  >
  services: Pick<ServiceCache, 'values' | 'get' | 'foreign' | 'compatibility' | 'diagnosedOtherServices'>
  reservationStore: Pick<ReservationStore, 'retentionRecords' | 'reservations' | 'copyTo'>
  /** Returns the addresses in use by something other than a Service, such as a node or a gateway. */
  getExcludedAddresses(): ExcludedAddresses
  /**
   * Returns the VIPs of the API server with the statuses of their speakers, which are at most `maxAgeMs` old. Returns
   * the same array as long as nothing changes.
   */
  readControlPlane?(maxAgeMs?: number): Promise<readonly VipReport[]>
  /** The inputs that are missing from this view. Absent if all could be read. */
  unreadable?: UnreadableInputs
}>

/**
 * Returns the nodes whose status objects no longer count: those that are unreachable, and those whose speaker is gone.
 * No node counts as unreachable if all appear so, which indicates a control plane problem.
 */
export function findLostNodes({ nodes }: ConfigModel, states: Iterable<SpeakerPresence>): ReadonlySet<string> {
  const lost = [...nodes.values()].filter(({ isUnreachable }) => isUnreachable)
  return new Set(lost.length === nodes.size ? [] : lost.map(({ name }) => name)).union(findGoneSpeakers(states, nodes))
}
