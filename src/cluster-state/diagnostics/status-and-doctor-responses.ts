// SPDX-License-Identifier: Apache-2.0
/** Builds the `status` and `doctor` responses from the cached objects of a cluster and the collected facts. */

import type { V1Condition } from '@kubernetes/client-node'
import * as v from 'valibot'
import { STALE_CONFIG_CODE } from '../../daemon/config-problem-logger.ts'
import { getLeaderPodName } from '../../daemon/self-pod.ts'
import { buildStaleConfigWarnings } from '../../daemon/stale-config-messages.ts'
import { MAX_PER_NODE_BGP_STATUSES } from '../../daemon/write-rate-limits.ts'
import { type FindingCode, OTHER_LOAD_BALANCER_REASON } from '../../diagnostics/catalogue.ts'
import type { FullSnapshot } from '../../diagnostics/checks/check.ts'
import { type RunningSpeakers } from '../../diagnostics/cluster-facts.ts'
import { listDoctorChecks } from '../../diagnostics/doctor-checks.ts'
import { adoptFindingCode, formatRemediation, getAffectedObjectNames } from '../../diagnostics/finding.ts'
import { adoptRootCause } from '../../diagnostics/merge-findings.ts'
import { addNodeMaintenance } from '../../diagnostics/node-maintenance.ts'
import {
  type DoctorResponse,
  listCaveats,
  listUnknownReasons,
  runDoctorChecks,
} from '../../diagnostics/run-doctor-checks.ts'
import {
  markDeadSpeakerBgpSessionsUnknown,
  markDeadSpeakerServicesNotAnnounced,
} from '../../diagnostics/speaker-liveness.ts'
import { canNodeAnnounce } from '../../diagnostics/status-findings.ts'
import {
  type AddressConflictRow,
  type ClusterOverview,
  compareServiceRows,
  findUnreadableReason,
  formatServiceNotes,
  isServiceUnhealthy,
  type NodeStatusRow,
  type PoolStatusRow,
  type PoolUtilization,
  type ServiceAnnouncer,
  type ServiceStatusRow,
  type StaleConfigSection,
  type StatusResponse,
} from '../../diagnostics/status-response.ts'
import type { PoolCounters } from '../../ipam/allocation-table.ts'
import { getPoolCapacity } from '../../ipam/free-ranges.ts'
import { INFRASTRUCTURE_ADDRESS_PROBLEM_CODE } from '../../ipam/infrastructure-addresses.ts'
import { ADDRESS_ASSIGNED_CONDITION, ANNOUNCED_CONDITION, type ServiceCondition } from '../../ipam/service-status.ts'
import { compareStrings } from '../../lib/compare.ts'
import { findCondition } from '../../lib/kube-object.ts'
import { VERSION } from '../../lib/version.ts'
import { getConfigPart } from '../../model/config/config-error-scope.ts'
import type { ConfigModel } from '../../model/config/config-model.ts'
import { loadConfig } from '../../model/config/load-config.ts'
import { isFleetManaged } from '../../model/fleet/fleet-annotations.ts'
import { isNodeDrained, isNodeExcluded, type Node } from '../../model/node/node.ts'
import { listGatewayAddresses, type Pool } from '../../model/pool/pool.ts'
import type { IPAddressPoolStatus } from '../../model/resources.generated.ts'
import { type EntriesOf, lenientObject, RawText } from '../../model/schema.ts'
import type { Service } from '../../model/service/service.ts'
import { formatIp, parseIp } from '../../net/ip.ts'
import { findLastResortReason } from '../../plan/last-resort.ts'
import { checkAdvertisedExternally, isIntentionallyNotAnnounced } from '../../plan/not-announced-reason.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { CachedService } from '../service-cache.ts'
import { findAddressConflicts } from './address-conflicts.ts'
import { DIAGNOSTICS_FEATURES } from './features.ts'
import { checkNonServiceAddressConflict, collectNonServiceAddresses } from './non-service-addresses.ts'
import { buildReservationRows } from './reservation-status-rows.ts'
import { addBackendFindings, findIneffectiveSettings, listLocalServices } from './service-backend-checks.ts'
import { buildAnnouncementPlannerInput, getDrainOnCordonPolicy } from './service-dry-run.ts'
import { addRemediation, selectNotAnnouncedEntries } from './service-remediation.ts'
import type { StatusSources } from './status-sources.ts'
import { markUnannouncedAddress } from './unannounced-addresses.ts'

/** Reasons of the AddressAssigned condition that concern the whole Service, and not one of its addresses. */
const WHOLE_SERVICE_REASONS: ReadonlySet<FindingCode> = new Set([
  'invalidRequest',
  'conflictingRequest',
  'objectTooLarge',
  OTHER_LOAD_BALANCER_REASON,
])

/** The states, by reason of the Announced condition, that are no problem and so must not hide a rejected request. */
const INTENDED_STATES = new Map<FindingCode, ServiceStatusRow['state']>([
  ['scaledToZero', 'ScaledToZero'],
  ['advertisedExternally', 'AdvertisedExternally'],
])

/** Builds the cluster status that `metallb status`, `metallb get` and the UI show. */
export async function buildStatusResponse(sources: StatusSources): Promise<StatusResponse> {
  const { status } = await buildStatusWithSymptoms(sources)
  const byService = Map.groupBy(
    status.findings.flatMap((finding) => getAffectedObjectNames(finding, 'Service').map((key) => ({ key, finding }))),
    ({ key }) => key,
  )
  const services = status.services.map((row) =>
    isServiceUnhealthy(row)
      ? adoptRootCause(row, byService.get(row.service)?.map(({ finding }) => finding) ?? [])
      : row,
  )
  return { ...status, services }
}

/**
 * Builds the status on which `metallb explain` is based. Each Service still has the code of its own condition.
 * `backends` are the checks of the Pods as the features have revised them.
 */
export async function buildStatusWithSymptoms(
  sources: StatusSources,
): Promise<Pick<FullSnapshot, 'backends'> & Readonly<{ status: StatusResponse }>> {
  const { overview, findings, checks, backends } = await collectFindings(sources)
  return { status: { ...overview, findings, unchecked: listUnknownReasons(checks), ...listCaveats(checks) }, backends }
}

/** Builds the `metallb doctor` response: the current findings together with the checks that produced them. */
export async function buildDoctorResponse(
  sources: StatusSources,
): Promise<DoctorResponse & Readonly<{ version: string }>> {
  const { overview, findings, checks } = await collectFindings(sources)
  const remarks = DIAGNOSTICS_FEATURES.flatMap((feature) => feature.listRemarks?.(overview) ?? [])
  return { version: VERSION, findings, checks, remarks: [...formatServiceNotes(overview.services), ...remarks] }
}

async function collectFindings(sources: StatusSources) {
  const { view, cluster, nowMs } = sources
  const addressConflicts = await findAddressConflicts(view)
  const baseOverview = buildOverview(sources)
  const notAnnounced = selectNotAnnouncedEntries(view, cluster)
  const rows = baseOverview.services.map((row) => addRemediation(row, notAnnounced.get(row.service), sources))
  const overview = { ...baseOverview, services: rows }
  const { objects, problems, namespace } = view.configuration
  const unusable = new Set([
    ...problems.filter(({ severity }) => severity === 'error').map(({ object }) => object.kind),
    ...Object.keys(view.unreadable ?? {}),
  ])
  const subject = {
    draft: loadConfig(objects, { namespace }),
    objects,
    services: [],
    ...collectNonServiceAddresses(view, cluster.serviceCidrs),
    invalidKinds: unusable,
  }
  let snapshot: FullSnapshot = {
    ...cluster,
    nowMs,
    namespace,
    overview,
    lintContext: subject,
    addressConflicts,
    notAnnounced,
    serviceObjects: Array.from(view.services.values(), ({ object }) => object),
    localServices: listLocalServices(view),
    mayBgpBeSampled: mayBgpStatusesBeSampled(overview),
    unconfirmedServices: view.listUnconfirmedServices?.() ?? [],
    controllerFindings: view.getFindings?.(),
    ineffectiveSettings: findIneffectiveSettings(view),
    certificate: sources.certificate?.() ?? null,
    accessReports: [
      ...(cluster.accessReports ?? []),
      { component: 'controller', node: '', problems: view.getAccessProblems?.() ?? [] } as const,
    ],
  }
  for (const feature of DIAGNOSTICS_FEATURES) snapshot = (await feature.extendSnapshot?.(snapshot, sources)) ?? snapshot
  // A feature may have direct evidence that outranks the controller's check of the Pods.
  const { backends } = snapshot
  const services = snapshot.overview.services.map((row) => addBackendFindings(row, backends, view))
  snapshot = { ...snapshot, overview: { ...snapshot.overview, services } }
  const { findings, checks } = runDoctorChecks(snapshot, listDoctorChecks(DIAGNOSTICS_FEATURES))
  return {
    overview: snapshot.overview,
    backends,
    findings,
    checks,
  }
}

function buildOverview({ view, cluster, leader, nowMs }: StatusSources): ClusterOverview {
  const { speakers, notRunningSpeakers: stalled, rollout, sessions, conflicts, states } = cluster
  const globalServices = hasSharedService(view) ? cluster.globalServices : []
  const { configuration } = view
  const announcers = view.listAnnouncers()
  // Without the Nodes, the reports of live speakers cannot be distinguished from those that dead speakers have left behind.
  const hasReports = findUnreadableReason(view, 'Node', 'ConfigurationState') === undefined
  const nodeRows = buildNodeRows(view, { speakers, stalled, announcers })
  const nodes = addNodeMaintenance(nodeRows, { rollout, states: states ?? [], nowMs })
  const rows = markDeadSpeakerServicesNotAnnounced(buildServiceRows(view, announcers), nodes)
  const bgp = {
    view,
    sessions: Map.groupBy(sessions ?? [], ({ node }) => node),
    isSampled: mayBgpStatusesBeSampled({ services: rows, nodes }),
  }
  const hasPeers = findUnreadableReason(view, 'Node', 'BGPPeer') === undefined
  const services = rows.map((row) => (hasPeers ? markUnannouncedAddress(row, bgp) : row)).toSorted(compareServiceRows)
  const reports = { nodes, services, states: states ?? [], model: configuration.model, speakers }
  const summaries: Partial<ClusterOverview> = {}
  if (hasReports) for (const feature of DIAGNOSTICS_FEATURES) Object.assign(summaries, feature.summarize?.(reports))
  const staleParts = listStaleConfigParts(configuration)
  const reservationRows = buildReservationRows(view.reservationStore)
  const blockingErrors = new Set(staleParts.flatMap(({ errors }) => errors))
  return {
    at: new Date(nowMs).toISOString(),
    version: VERSION,
    isLeader: view.isLeader(),
    leader: getLeaderPodName(leader()),
    configured: configuration.model !== null,
    staleConfig: staleParts,
    warnings: configuration.problems.filter(
      (problem) =>
        problem.code !== STALE_CONFIG_CODE &&
        !blockingErrors.has(problem) &&
        !(problem.code === 'unknownPeer' && view.unreadable?.BGPPeer !== undefined),
    ),
    nodes,
    pools: (configuration.model?.pools ?? []).map((pool) => buildPoolRow(pool, view)),
    services,
    sessions: sessions && markDeadSpeakerBgpSessionsUnknown(sessions, nodes, states ?? []),
    conflicts: conflicts && filterCurrentConflicts(conflicts, services),
    // In the JSON output, this key precedes `reservations`.
    ...(summaries.l2Probe && { l2Probe: summaries.l2Probe }),
    ...(reservationRows.length > 0 && { reservations: reservationRows }),
    ...summaries,
    globalServices: globalServices?.toSorted((a, b) => compareStrings(a.service, b.service)) ?? null,
    ...(view.unreadable && { unreadable: view.unreadable }),
  }
}

/** Reports whether a Service is shared with other clusters. Only then do GlobalServices matter. */
export function hasSharedService({ services }: ClusterView): boolean {
  return Iterator.from(services.values()).some(({ service }) => isFleetManaged(service))
}

/**
 * Returns only the conflicts about an address that the Service currently has. Events outlive a Service, and a tenant
 * can forge them.
 */
function filterCurrentConflicts(
  conflicts: readonly AddressConflictRow[],
  services: readonly ServiceStatusRow[],
): readonly AddressConflictRow[] {
  const addressesByService = new Map(services.map(({ service, addresses }) => [service, addresses]))
  return conflicts.filter(({ service, address }) => addressesByService.get(service)?.includes(address))
}

function listStaleConfigParts({ staleParts, problems }: ClusterView['configuration']): readonly StaleConfigSection[] {
  const errors = problems.filter(({ severity }) => severity === 'error')
  return staleParts.flatMap((one) => {
    const [warning] = buildStaleConfigWarnings([one])
    const partErrors = errors.filter(({ object }) => (getConfigPart(object) ?? one.part) === one.part)
    return partErrors.length === 0
      ? []
      : { part: one.part, nodes: one.nodes, message: warning?.message ?? '', errors: partErrors }
  })
}

type AnnouncersByService = ReadonlyMap<string, readonly ServiceAnnouncer[]> | null

/** Builds a status row for every node, with those that cannot announce first. */
function buildNodeRows(
  { configuration: { model } }: ClusterView,
  {
    speakers,
    stalled,
    announcers,
  }: Readonly<{
    speakers: RunningSpeakers | null
    stalled: ReadonlyMap<string, string> | null
    announcers: AnnouncersByService
  }>,
): readonly NodeStatusRow[] {
  if (!model) return []
  const counts = Map.groupBy([...(announcers?.values() ?? [])].flat(), ({ node }) => node)
  const clusterState = buildAnnouncementPlannerInput(model, speakers)
  // The label makes no difference if all nodes have it.
  const isLabelRelevant = model.nodes.values().some(({ excluded }) => !excluded)
  const buildRow = (node: Node): NodeStatusRow => {
    const { name, isUnreachable, leaving, drain, networkUnavailable, addresses } = node
    const announcements = counts.get(name) ?? []
    const layer2 = announcements.filter(({ protocol }) => protocol === 'layer2').length
    const pod = stalled?.get(name)
    const lastResort = findLastResortReason(name, clusterState)
    return {
      name,
      ready: !isUnreachable,
      speaker: speakers?.has(name) ?? null,
      excluded: isNodeExcluded(node, clusterState.ignoreExcludeLabel),
      ...(lastResort && (lastResort === 'notReady' || isLabelRelevant) && { lastResort }),
      leaving,
      drained: drain ?? (isNodeDrained(node, getDrainOnCordonPolicy(node, speakers)) ? 'cordoned' : null),
      networkUnavailable,
      ...(node.outOfService && { outOfService: true }),
      ...(pod !== undefined && { pod }),
      addresses: addresses.map(formatIp),
      announces: announcers && { layer2, bgp: announcements.length - layer2 },
    }
  }
  return [...model.nodes.values()].map(buildRow).toSorted((a, b) => {
    return Number(canNodeAnnounce(a)) - Number(canNodeAnnounce(b)) || compareStrings(a.name, b.name)
  })
}

/** Number of free addresses of each IP family that the row of a pool lists. */
const MAX_NEXT_ADDRESSES = 3

/**
 * Builds the status row of a pool. The leader uses its allocation table; followers use the counters in the pool's
 * status.
 */
function buildPoolRow(pool: Pool, view: ClusterView): PoolStatusRow {
  const { name, blocks, autoAssign, avoidBuggyIps } = pool
  const counted = view.getPoolCounters().find((counters) => counters.name === name)
  const stored: EntriesOf<IPAddressPoolStatus> = view.statuses.get('IPAddressPool', name) ?? {}
  const gateways = listGatewayAddresses(pool)
  const isCounted = counted !== undefined || stored.assignedIPv4 !== undefined
  const getCount = (field: keyof Omit<PoolCounters, 'name'>): number => Number(counted?.[field] ?? stored[field] ?? 0)
  return {
    name,
    addresses: blocks.map(({ text }) => text),
    autoAssign,
    avoidBuggyIps,
    ...(gateways.length > 0 && { gateways }),
    ipv4: isCounted
      ? toPoolUsage(getCount('assignedIPv4'), getCount('availableIPv4'), getPoolCapacity(pool, 'ipv4'))
      : null,
    ipv6: isCounted
      ? toPoolUsage(getCount('assignedIPv6'), getCount('availableIPv6'), getPoolCapacity(pool, 'ipv6'))
      : null,
    next: (['ipv4', 'ipv6'] as const).flatMap((family) =>
      Array.from(Iterator.from(view.listFreeAddresses(name, family)).take(MAX_NEXT_ADDRESSES), formatIp),
    ),
  }
}

/** Pool counters saturate at the int64 maximum, which stands for any larger value. */
const MAX_COUNT = Number(2n ** 63n - 1n)

function toPoolUsage(used: number, free: number, capacity: bigint): PoolUtilization | null {
  const total = Number(capacity)
  if (total === 0) return null
  const unavailable = Number.isSafeInteger(total) ? total - used - free : 0
  return { used, total: total >= MAX_COUNT ? null : total, ...(unavailable > 0 && { unavailable }) }
}

/** Builds a status row for every Service of type LoadBalancer. */
function buildServiceRows(view: ClusterView, announcers: AnnouncersByService): readonly ServiceStatusRow[] {
  const areClassesKnown = view.unreadable?.LoadBalancerClasses === undefined
  return [...view.services.values()].flatMap((entry) => {
    // A Service that the controller has not written to may belong to another load balancer.
    if (!areClassesKnown && !entry.current.condition && !entry.current.pool) return []
    return entry.service.type === 'LoadBalancer' ? buildCheckedServiceRow(entry, view, announcers) : []
  })
}

/**
 * Builds the status row of a Service with its most severe problem. An address that another host uses comes first,
 * because it harms that host, unless another load balancer has written it.
 */
function buildCheckedServiceRow(
  entry: CachedService,
  view: ClusterView,
  announcers: AnnouncersByService,
): ServiceStatusRow {
  const { model } = view.configuration
  const current = updateStatusFromConfig(entry, model)
  const row = buildServiceRow({ ...entry, current }, announcers)
  const problem =
    row.state === 'Pending' || row.code === OTHER_LOAD_BALANCER_REASON
      ? null
      : checkNonServiceAddressConflict(entry.service, view.getExcludedAddresses(), model)
  return problem
    ? {
        ...row,
        state: 'AddressInUse',
        code: INFRASTRUCTURE_ADDRESS_PROBLEM_CODE,
        message: formatRemediation(problem),
        ...(problem.fix !== '' && { remediation: problem }),
        since: null,
      }
    : row
}

/**
 * Corrects what follows from the configuration: whether another program advertises a Service, behind which its condition
 * lags, and its pool, whose annotation the controller does not restore.
 */
function updateStatusFromConfig({ current }: CachedService, model: ConfigModel | null): CachedService['current'] {
  const ip = parseIp(current.ips[0] ?? '')
  const pool = ip && model?.poolIndex.find(ip)
  const external = model && pool && checkAdvertisedExternally(pool, model)
  const stored = current.announced?.reason === 'advertisedExternally' ? null : current.announced
  return {
    ...current,
    pool: pool && current.condition ? pool.name : current.pool,
    announced: external ? { status: 'False', ...external } : stored,
  }
}

const ConditionFields = lenientObject({ lastTransitionTime: RawText } satisfies EntriesOf<V1Condition>)
const NO_PROBLEM = { code: null, message: '' }

type ServiceRowInput = Pick<CachedService, 'current' | 'object'> &
  Readonly<{ service: Pick<Service, 'key'> & Partial<Pick<Service, 'clusterFamilies'>> }>

/** Builds a Service's row of the `metallb status` response from its conditions and announcing nodes. */
export function buildServiceRow(
  { service, current, object }: ServiceRowInput,
  announcers: AnnouncersByService,
): ServiceStatusRow {
  const announcements = announcers && (announcers.get(service.key) ?? [])
  const common = { service: service.key, addresses: current.ips, pool: current.pool, announcers: announcements }
  const readSince = (type: string) => v.parse(ConditionFields, findCondition(object, type)).lastTransitionTime || null
  const failure = current.condition && current.condition.reason !== 'Assigned' ? toProblem(current.condition) : null
  const since = readSince(ADDRESS_ASSIGNED_CONDITION)
  if (current.ips.length === 0)
    return {
      ...common,
      state: 'Pending',
      ...(failure ?? NO_PROBLEM),
      since: since ?? object.metadata.creationTimestamp ?? null,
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

/** Returns the state of a Service that no node announces, or null if the rejection of its request matters more. */
function getUnannouncedState(
  reason: FindingCode,
  rejection: FindingCode | undefined,
): ServiceStatusRow['state'] | null {
  const intended = INTENDED_STATES.get(reason)
  if (rejection === OTHER_LOAD_BALANCER_REASON || (rejection !== undefined && intended)) return null
  return intended ?? (isIntentionallyNotAnnounced(reason) ? 'Standby' : 'NotAnnounced')
}

function toProblem({ reason, message }: ServiceCondition) {
  return { code: adoptFindingCode(reason), message }
}

/** Reports whether the cluster is so large that only one of the nodes that announce a Service by BGP may report it. */
function mayBgpStatusesBeSampled({ services, nodes }: Pick<ClusterOverview, 'services' | 'nodes'>): boolean {
  return services.length * nodes.length > MAX_PER_NODE_BGP_STATUSES / 2
}
