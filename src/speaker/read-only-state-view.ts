// SPDX-License-Identifier: Apache-2.0

import type { ConfigStore } from '../daemon/config-store.ts'
import { ENTRY_PLACEHOLDERS, type NotAnnouncedEntry, toNotAnnouncedEntry } from '../findings/not-announced-report.ts'
import type { L2Responder } from '../l2/responder.ts'
import type { Ip } from '../net/ip.ts'
import type { PlanDependencyIndex } from '../plan/dependency-index.ts'
import { findOtherBgpAnnouncer, isBgpStatusReporter } from '../plan/elect-bgp-status-writer.ts'
import { runL2Election } from '../plan/l2.ts'
import {
  getNotAnnouncedDependencies,
  getNotAnnouncedReport,
  isNotAnnouncedReporter,
  type NotAnnouncedReporterContext,
} from '../plan/not-announced-reason.ts'
import type { ClusterState, PlanContext } from '../plan/planner-input.ts'
import type { AnnounceDecision, AnnounceProtocol } from './announce-decision-log.ts'
import type { AddressConflictStats } from './layer2/address-conflict-reporter.ts'
import type { ServiceCache } from './service-cache.ts'

type AddressLeader = Readonly<{ ip: string; service: string; leader: string | null }>

/** A read-only view of a running speaker's state, used by the metrics, the admin API and the status reporters. */
export type SpeakerStateView = Readonly<{
  node: string
  /** Returns the number of errors found in Kubernetes objects so far. */
  getErrorCount(): number
  configuration: Pick<ConfigStore, 'model' | 'problems' | 'listReportedProblems' | 'findLostPeer' | 'updates'>
  /**
   * Returns the latest decision per Service key: the announced addresses, or the reason for not announcing. For BGP it
   * covers only the Services that a BGPAdvertisement selects.
   */
  decisions(protocol: AnnounceProtocol): Iterable<readonly [string, AnnounceDecision]>
  /** Returns the nodes that are considered to have a live speaker. */
  members(): ReadonlySet<string>
  /**
   * Returns the Layer 2 leader of each address as seen from this node, or null for an address without one. It runs one
   * election per Service.
   */
  leaders(): Iterable<AddressLeader>
  /**
   * Returns whether this node writes the BGP status of a Service that it announces. This matters when not every
   * announcing node writes a status.
   */
  reportsBgp(service: string): boolean
  /** Returns another node that is known to advertise the Service's routes to a BGP peer, or null if there is none. */
  findOtherBgpSender(service: string): string | null
  /**
   * Runs a plan query for the Service with this key, or returns null if the Service is unknown. The query's
   * dependencies are recorded, so the Service is replanned when the result may change.
   */
  query<Result>(service: string, query: PlanQuery<Result>): Result | null
  /** Returns whether an address lies in one of the networks that a node has published in the memberlist. */
  isOnLink(node: string, ip: Ip): boolean
  /**
   * Returns an entry that explains to the leading controller why no node announces the Service. Returns null if the
   * Service is announced or another speaker reports the reason.
   */
  findNotAnnouncedReason(
    service: string,
    links: Omit<NotAnnouncedReporterContext, keyof PlanContext>,
  ): NotAnnouncedEntry | null
  counters(): ReturnType<L2Responder['counters']>
  conflicts: AddressConflictStats
}>

/** The speaker state on which plan queries run. `cluster` is null before the first plan. */
type SpeakerState = Readonly<{
  cluster: ClusterState | null
  dependencies: PlanDependencyIndex
  serviceCache: ServiceCache
}>

/**
 * Creates the methods of the speaker's read-only view (`SpeakerStateView`) that compute announcement plans on demand
 * from the current speaker state.
 */
export function createPlanQueries(
  getState: () => SpeakerState,
): Pick<
  SpeakerStateView,
  'members' | 'leaders' | 'reportsBgp' | 'findOtherBgpSender' | 'query' | 'isOnLink' | 'findNotAnnouncedReason'
> {
  return {
    members: () => getState().cluster?.speakers ?? new Set(),
    leaders: () => listLeaders(getState()),
    reportsBgp: (key) => runQuery(key, isBgpStatusReporter, getState()) ?? false,
    findOtherBgpSender: (key) => runQuery(key, findOtherBgpAnnouncer, getState()),
    query: (key, query) => runQuery(key, query, getState()),
    isOnLink: (node, ip) => getState().cluster?.networks?.createContainsPredicate(ip)(node) ?? false,
    findNotAnnouncedReason: (key, links) => runQuery(key, createNotAnnouncedQuery(links), getState()),
  }
}

function* listLeaders({ cluster, serviceCache }: SpeakerState): Generator<AddressLeader> {
  if (!cluster) return

  for (const key of serviceCache.keys()) {
    const cached = serviceCache.get(key)
    if (!cached) continue

    const { owner } = runL2Election(cached.service, cached.endpoints, cluster)
    for (const { ip } of cached.service.ingress) yield { ip, service: key, leader: owner }
  }
}

/** A function of a Service, its endpoints and the plan context. */
type PlanQuery<Result> = (...args: Parameters<typeof isBgpStatusReporter>) => Result

/**
 * Runs a query for the Service with this key, and records the query's inputs in the dependency index. Returns null if
 * the Service is unknown or nothing has been planned yet.
 */
function runQuery<Result>(
  key: string,
  query: PlanQuery<Result>,
  { cluster, dependencies, serviceCache }: SpeakerState,
): Result | null {
  const cached = serviceCache.get(key)
  if (!cached || !cluster) return null

  return query(cached.service, cached.endpoints, dependencies.createContext(key, cluster))
}

/**
 * Creates the plan query that finds why no node announces a Service, given the interfaces of this node. The query
 * returns null if the Service is announced, or if another speaker is responsible for reporting the reason.
 */
export function createNotAnnouncedQuery(
  links: Omit<NotAnnouncedReporterContext, keyof PlanContext>,
): PlanQuery<NotAnnouncedEntry | null> {
  return (service, endpoints, context) => {
    // The dependencies are recorded even if this speaker is not the reporter, because it may become the reporter.
    context.dependsOn?.(...getNotAnnouncedDependencies(service, endpoints, context.clusterState))
    if (!isNotAnnouncedReporter(service.key, context)) return null

    // The message says `<service>` and `<address>` instead of the real values, so that Services can share one entry.
    const serviceWithPlaceholders = { ...service, placeholders: ENTRY_PLACEHOLDERS }
    const reason = getNotAnnouncedReport(serviceWithPlaceholders, endpoints, { ...context, ...links })
    return reason && toNotAnnouncedEntry(reason)
  }
}
