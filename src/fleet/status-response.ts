// SPDX-License-Identifier: Apache-2.0
/** Types of the fleet controller's response to GET /api/v1/fleet. Times are Unix milliseconds. */

import type { MemberHealth } from './member-health.ts'
import type { MemberImpairment } from './member-impairment.ts'
import type { MemberProblemCode } from './member-problems.ts'

export type FleetStatusResponse = Readonly<{
  /** Name of the local cluster. */
  cluster: string
  /**
   * Address and reachability of the witness, a host outside all clusters that is probed to detect isolation. Null if
   * none is configured.
   */
  witness: Readonly<{ address: string; isReachable: boolean }> | null
  clusters: readonly FleetClusterSummary[]
  services: readonly GlobalServiceSummary[]
  /** Zones that the clusters' DNS servers serve. Empty if there are no DNS servers. */
  dns: readonly DnsZoneSummary[]
}>

export type DnsZoneSummary = Readonly<{
  zone: string
  /** NS and glue records for the zone file of the parent zone. */
  delegation: readonly string[]
  /** CoreDNS server block that forwards this DNS zone to the fleet's name servers. */
  forward: string
}>

export type FleetClusterSummary = Readonly<{
  name: string
  isReachable: boolean
  sinceMs: number
  /** Why the remote cluster cannot be read, or '' if it has no problem. */
  problem: string
  /** Ranges of the cluster's pools, such as `lan: 192.168.1.0/24`. */
  pools: readonly string[]
}>

export type GlobalServiceSummary = Readonly<{
  namespace: string
  name: string
  /** The address that the GlobalService's clusters share, or '' if each cluster has a separate address. */
  address: string
  hostnames: readonly string[]
  policy: string
  /** Whether at most one cluster may serve the GlobalService at any time. */
  isStrict?: boolean
  /** Member clusters that currently receive the client traffic of the GlobalService. */
  serving: readonly string[]
  /** Human-readable summary of which clusters serve and why the others do not. */
  message: string
  /** Warnings about risks in a GlobalService configuration that currently works. */
  warnings?: readonly string[]
  /**
   * The `lastHeartbeatTime` of the GlobalService's status in the local API server. Present only if the next heartbeat
   * is overdue.
   */
  staleSinceMs?: number
  members: readonly FleetMemberSummary[]
}>

export type FleetMemberSummary = Readonly<{
  cluster: string
  health: MemberHealth
  sinceMs: number
  impairment: MemberImpairment
  announces: boolean
  /** The member cluster's addresses for the GlobalService. Empty if all clusters share one address. */
  addresses: readonly string[]
  /** Number of the member cluster's endpoints that can serve traffic, or null if the cluster is unreachable. */
  endpoints: number | null
  /** Code of the member cluster's problem, if it has one. */
  code?: MemberProblemCode | undefined
  /** The member cluster's problem or the reason why its last health probe failed, or '' if there is neither. */
  problem: string
}>
