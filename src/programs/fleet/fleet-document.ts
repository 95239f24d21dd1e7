// SPDX-License-Identifier: Apache-2.0
/** What a running fleet controller answers under /api/v1/fleet. Times are on the wall clock. */
import type { MemberFlaw } from '../../fleet/flaws.ts'
import type { MemberCode } from '../../fleet/problems.ts'
import type { MemberHealth } from '../../fleet/sighting.ts'

export type FleetDocument = Readonly<{
  /** Our own cluster. */
  cluster: string
  /** Whether it can be reached; null: there is none. */
  witness: Readonly<{ address: string; isReached: boolean }> | null
  clusters: readonly FleetClusterDocument[]
  services: readonly FleetServiceDocument[]
  /** What the DNS servers of the clusters answer; empty without them. */
  dns: readonly DnsZoneDocument[]
}>

export type DnsZoneDocument = Readonly<{
  zone: string
  /** Lines for the zone file of the parent zone. */
  delegation: readonly string[]
  /** A server block for CoreDNS. */
  forward: string
}>

export type FleetClusterDocument = Readonly<{
  name: string
  isReached: boolean
  sinceMs: number
  /** What is wrong with it; '': nothing. */
  problem: string
  /** What its pools contain, such as `lan: 192.168.1.0/24`. */
  pools: readonly string[]
}>

export type FleetServiceDocument = Readonly<{
  namespace: string
  name: string
  /** '': each cluster has its own. */
  address: string
  hostnames: readonly string[]
  policy: string
  /** At most one cluster serves. */
  isStrict?: boolean
  /** Clusters that clients reach. */
  serving: readonly string[]
  /** One sentence: who serves, and why not the others. */
  message: string
  /** What works now, and may go wrong. */
  warnings?: readonly string[]
  /** The `lastHeartbeatTime` of the status in our API server, if that is overdue; absent otherwise. */
  staleSinceMs?: number
  members: readonly FleetMemberDocument[]
}>

export type FleetMemberDocument = Readonly<{
  cluster: string
  health: MemberHealth
  sinceMs: number
  flaw: MemberFlaw
  announces: boolean
  /** Those of its own; none if all clusters share one. */
  addresses: readonly string[]
  /** Endpoints that can serve; null: the cluster cannot be reached. */
  endpoints: number | null
  /** Of its problem, if that has one. */
  code?: MemberCode | undefined
  /** Why it does not serve, or what is wrong with it; '': nothing. */
  problem: string
}>
