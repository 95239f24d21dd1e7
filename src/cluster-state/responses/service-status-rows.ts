// SPDX-License-Identifier: Apache-2.0
/** Derives the state of each Service from its conditions and its announcing nodes. */

import type { ServiceAnnouncer, ServiceStatusRow } from '../../diagnostics/status-response.ts'
import { type FindingCode, OTHER_LOAD_BALANCER_REASON } from '../../findings/catalogue.ts'
import { adoptFindingCode, formatRemediation } from '../../findings/finding.ts'
import { INFRASTRUCTURE_ADDRESS_PROBLEM_CODE } from '../../ipam/infrastructure-addresses.ts'
import { ADDRESS_ASSIGNED_CONDITION, ANNOUNCED_CONDITION, type ServiceCondition } from '../../ipam/service-status.ts'
import { findCondition } from '../../lib/kube-object.ts'
import { getNestedString } from '../../lib/unstructured.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import type { Service } from '../../model/service/service.ts'
import { parseIp } from '../../net/ip.ts'
import { resolveAssignedAddresses } from '../../plan/eligibility.ts'
import { checkAdvertisedExternally, isIntentionallyNotAnnounced } from '../../plan/not-announced-reason.ts'
import type { ClusterView } from '../cluster-view.ts'
import { checkNonServiceAddressConflict } from '../non-service-addresses.ts'
import type { CachedService } from '../service-cache.ts'

/** The announcing nodes by `namespace/name`, or null if they are unknown. */
export type AnnouncersByService = ReadonlyMap<string, readonly ServiceAnnouncer[]> | null

/** Reasons of the AddressAssigned condition that concern the whole Service, and not one of its addresses. */
const WHOLE_SERVICE_REASONS: ReadonlySet<FindingCode> = new Set([
  'invalidRequest',
  'conflictingRequest',
  'objectTooLarge',
  OTHER_LOAD_BALANCER_REASON,
])

/**
 * The states of Services that are unannounced on purpose, keyed by the reason of the Announced condition. These states
 * are not problems. If the controller has rejected the Service's request, that rejection is shown instead.
 */
const INTENDED_STATES = new Map<FindingCode, ServiceStatusRow['state']>([
  ['scaledToZero', 'ScaledToZero'],
  ['advertisedExternally', 'AdvertisedExternally'],
])

/**
 * Builds a status row for every Service of type LoadBalancer. If the controller's load balancer classes are unknown,
 * only the Services that it has written to get a row.
 */
export function buildServiceRows(view: ClusterView, announcers: AnnouncersByService): readonly ServiceStatusRow[] {
  const areClassesKnown = view.unreadable?.LoadBalancerClasses === undefined
  return [...view.services.values()].flatMap((entry) => {
    // A Service that the controller has not written to may belong to another load balancer.
    const isWrittenByController = entry.current.condition || entry.current.pool
    const isOwnerKnown = areClassesKnown || isWrittenByController
    if (!isOwnerKnown) return []

    return entry.service.type === 'LoadBalancer' ? buildCheckedServiceRow(entry, view, announcers) : []
  })
}

/**
 * Builds the status row of a Service with its most severe problem. The most severe problem is an address that another
 * host uses, because the Service harms that host. This problem is not reported if another load balancer has written the
 * address.
 */
function buildCheckedServiceRow(
  entry: CachedService,
  view: ClusterView,
  announcers: AnnouncersByService,
): ServiceStatusRow {
  const { model } = view.configuration
  const current = updateStatusFromConfig(entry, model, announcers)
  const row = buildServiceRow({ ...entry, current }, announcers)
  if (row.state === 'Pending' || row.code === OTHER_LOAD_BALANCER_REASON) return row

  const problem = checkNonServiceAddressConflict(entry.service, view.getExcludedAddresses(), model)
  if (!problem) return row

  return {
    ...row,
    state: 'AddressInUse',
    code: INFRASTRUCTURE_ADDRESS_PROBLEM_CODE,
    message: formatRemediation(problem),
    ...(problem.fix !== '' && { remediation: problem }),
    since: null,
  }
}

/**
 * Corrects the parts of a Service's status that follow from the configuration:
 * - whether another program advertises the Service, because the condition lags behind the configuration;
 * - the pool, because the controller does not restore the pool annotation;
 * - the Announced condition while no pool exists, because the controller then writes no condition.
 */
function updateStatusFromConfig(
  { service, current }: CachedService,
  model: ConfigModel | null,
  announcers: AnnouncersByService,
): CachedService['current'] {
  const isKnownUnannounced = announcers !== null && !announcers.get(service.key)?.length
  if (model?.pools.length === 0 && isKnownUnannounced) {
    const assigned = resolveAssignedAddresses(service, model)
    if (!assigned.ok) return { ...current, announced: { status: 'False', ...assigned.skipped } }
  }

  const ip = parseIp(current.ips[0] ?? '')
  const pool = ip && model?.poolIndex.find(ip)
  const isHandledByController = Boolean(current.condition)

  // Only the configuration decides whether another program advertises the Service. A stored condition that says so is
  // therefore discarded.
  const externalReason = model && pool && checkAdvertisedExternally(pool, model)
  const storedCondition = current.announced?.reason === 'advertisedExternally' ? null : current.announced

  return {
    ...current,
    pool: pool && isHandledByController ? pool.name : current.pool,
    announced: externalReason ? { status: 'False', ...externalReason } : storedCondition,
  }
}

const NO_PROBLEM = { code: null, message: '' }

type ServiceRowInput = Pick<CachedService, 'current' | 'object'> &
  Readonly<{ service: Pick<Service, 'key'> & Partial<Pick<Service, 'clusterFamilies'>> }>

/** Builds a Service's row of the `metallb status` response from its conditions and announcing nodes. */
export function buildServiceRow(
  { service, current, object }: ServiceRowInput,
  announcers: AnnouncersByService = null,
): ServiceStatusRow {
  const announcements = announcers && (announcers.get(service.key) ?? [])
  const common = { service: service.key, addresses: current.ips, pool: current.pool, announcers: announcements }
  const readSince = (type: string) => getNestedString(findCondition(object, type), 'lastTransitionTime') || null
  const failure = current.condition && current.condition.reason !== 'Assigned' ? toProblem(current.condition) : null
  const since = readSince(ADDRESS_ASSIGNED_CONDITION)

  if (current.ips.length === 0) {
    return {
      ...common,
      state: 'Pending',
      ...(failure ?? NO_PROBLEM),
      since: since ?? object.metadata.creationTimestamp ?? null,
    }
  }

  if (current.announced?.status === 'False') {
    const problem = toProblem(current.announced)
    const state = getUnannouncedState(problem.code, failure?.code)
    if (state) return { ...common, state, ...problem, since: readSince(ANNOUNCED_CONDITION) }
  }

  if (!failure) return { ...common, state: announcements?.length ? 'Announced' : 'Assigned', ...NO_PROBLEM, since }

  const lacksFamily = current.ips.length < (service.clusterFamilies?.length ?? 0)
  return {
    ...common,
    state: 'RequestRejected',
    ...(lacksFamily && !WHOLE_SERVICE_REASONS.has(failure.code) && { lacksSecondAddress: true }),
    ...failure,
    since,
  }
}

/**
 * Returns the state of a Service that no node announces. Returns null if the controller has rejected the Service's
 * request and that rejection should be shown instead.
 */
function getUnannouncedState(
  reason: FindingCode,
  rejection: FindingCode | undefined,
): ServiceStatusRow['state'] | null {
  const intended = INTENDED_STATES.get(reason)
  if (rejection === OTHER_LOAD_BALANCER_REASON) return null
  if (intended) return rejection === undefined ? intended : null
  return isIntentionallyNotAnnounced(reason) ? 'Standby' : 'NotAnnounced'
}

function toProblem({ reason, message }: ServiceCondition) {
  return { code: adoptFindingCode(reason), message }
}
