// SPDX-License-Identifier: Apache-2.0
/** Builds the `status` and `doctor` responses from the controller's caches and from on-demand API server reads. */

import { STALE_CONFIG_CODE } from '../../daemon/config-problem-logger.ts'
import { getLeaderPodName } from '../../daemon/self-pod.ts'
import { buildStaleConfigWarnings } from '../../daemon/stale-config-messages.ts'
import { summarizeConnectionForwarding } from '../../diagnostics/conn-forwarding-status.ts'
import type { ClusterSnapshot } from '../../diagnostics/doctor-checks.ts'
import { OTHER_LOAD_BALANCER_REASON } from '../../diagnostics/doctor-codes.ts'
import { formatRemediation } from '../../diagnostics/finding.ts'
import {
  createProbeResultMerger,
  filterLiveProbeReports,
  parseL2ProbeReports,
  summarizeL2Probes,
} from '../../diagnostics/l2-probe-summary.ts'
import { type DoctorResponse, runDoctorChecks } from '../../diagnostics/run-doctor-checks.ts'
import { markDeadSpeakerBgpSessionsUnknown } from '../../diagnostics/speaker-liveness.ts'
import { canNodeAnnounce } from '../../diagnostics/status-findings.ts'
import type { ServiceAnnouncer } from '../../diagnostics/status-response.ts'
import {
  type AddressConflictRow,
  type ClusterOverview,
  findUnreadableReason,
  formatServiceNotes,
  type NodeStatusRow,
  type PoolStatusRow,
  type PoolUtilization,
  SERVICE_STATES,
  type ServiceStatusRow,
  type StaleConfigSection,
  type StatusResponse,
} from '../../diagnostics/status-response.ts'
import type { PoolCounters } from '../../ipam/allocation-table.ts'
import { INFRASTRUCTURE_ADDRESS_PROBLEM_CODE } from '../../ipam/infrastructure-addresses.ts'
import { ADDRESS_ASSIGNED_CONDITION, ANNOUNCED_CONDITION } from '../../ipam/service-status.ts'
import { compareStrings } from '../../lib/compare.ts'
import { findCondition } from '../../lib/kube-object.ts'
import { asRecord, getNestedString } from '../../lib/unstructured.ts'
import { VERSION } from '../../lib/version.ts'
import { getConfigPart } from '../../model/config-error-scope.ts'
import { isFleetManaged } from '../../model/fleet-annotations.ts'
import { loadConfig } from '../../model/load-config.ts'
import { isNodeDrained, type Node, shouldIgnoreExcludeFromLbLabel } from '../../model/node.ts'
import type { Pool } from '../../model/pool.ts'
import type { Service } from '../../model/service.ts'
import { formatIp } from '../../net/ip.ts'
import { isIntentionallyNotAnnounced } from '../../plan/not-announced-reason.ts'
import type { ClusterView } from '../cluster-view.ts'
import type { CachedService } from '../service-cache.ts'
import type { RunningSpeakers } from '../speaker-inventory.ts'
import { findAddressConflicts } from './address-conflicts.ts'
import type { ClusterReader } from './cluster-reader.ts'
import { checkNonServiceAddressConflict, collectNonServiceAddresses } from './non-service-addresses.ts'
import { buildReservationRows } from './reservation-status-rows.ts'
import { addBackendFindings, findAnnotationMistakes, prioritizeForPodCheck } from './service-backend-checks.ts'
import { getDrainOnCordonPolicy } from './service-dry-run.ts'
import { createRemediationResolver } from './service-remediation.ts'

export type StatusSources = Readonly<{
  view: ClusterView
  cluster: ClusterReader
  /** Returns the identity of the current leader, or null if there is none. */
  leader(): string | null
  /** Returns the expiry and Secret of the webhook certificate. Absent or null without webhooks. */
  certificate?(): ClusterSnapshot['certificate']
  nowMs: number
  /** A Service (`namespace/name`) whose Pods the diagnostics check with the highest priority. */
  focus?: string
}>

/** Builds the cluster status that `metallb status` and the UI show, and on which `metallb explain` is based. */
export async function buildStatusResponse(sources: StatusSources): Promise<StatusResponse> {
  const { overview, findings, checks, hasCluster } = await collectFindings(sources, false)
  const unchecked = new Set(hasCluster ? checks.flatMap(({ unknown }) => unknown || []) : [])
  return { ...overview, findings, unchecked: [...unchecked] }
}

/** Builds the `metallb doctor` response: the current findings together with the checks that produced them. */
export async function buildDoctorResponse(
  sources: StatusSources,
): Promise<DoctorResponse & Readonly<{ version: string }>> {
  const { overview, findings, checks } = await collectFindings(sources, true)
  return { version: VERSION, findings, checks, remarks: formatServiceNotes(overview.services) }
}

const NO_INSTALLATION = {
  speakerCreationError: () => null,
  kubeProxy: () => '',
  obsoleteKinds: () => [],
  webhookError: () => null,
}

async function collectFindings(sources: StatusSources, refresh: boolean) {
  const { view, cluster, nowMs } = sources
  const statesPromise = cluster.states()
  const [baseOverview, backends, states, installation, excluded, addressConflicts] = await Promise.all([
    buildOverview(sources, statesPromise),
    cluster.pods(prioritizeForPodCheck(view, sources.focus)),
    statesPromise,
    cluster.installation(refresh),
    collectNonServiceAddresses(view, cluster),
    findAddressConflicts(view),
  ])
  const { speakerCreationError: getCreationFailure } = installation ?? NO_INSTALLATION
  const addRemediation = createRemediationResolver({
    services: view.services,
    states: states ?? [],
    getCreationFailure,
  })
  const overview = {
    ...baseOverview,
    services: baseOverview.services.map(addRemediation).map((row) => addBackendFindings(row, backends, view)),
  }
  const { objects, problems, namespace } = view.configuration
  const unusable = new Set([
    ...problems.filter(({ severity }) => severity === 'error').map(({ object }) => object.kind),
    ...Object.keys(view.unreadable ?? {}),
  ])
  const subject = {
    draft: loadConfig(objects, { namespace }),
    objects,
    services: [],
    ...excluded,
    invalidKinds: unusable,
  }
  const snapshot = {
    nowMs,
    namespace,
    overview,
    lintContext: subject,
    states,
    addressConflicts,
    backends,
    unknownAnnotations: findAnnotationMistakes(view),
    certificate: sources.certificate?.() ?? null,
  }
  return {
    overview,
    hasCluster: installation !== null,
    ...runDoctorChecks({ ...(installation ?? NO_INSTALLATION), ...snapshot }),
  }
}

async function buildOverview(
  { view, cluster, leader, nowMs }: StatusSources,
  statesPromise: ReturnType<ClusterReader['states']>,
): Promise<ClusterOverview> {
  const isShared = Iterator.from(view.services.values()).some(({ service }) => isFleetManaged(service))
  const [speakers, stalled, sessions, conflicts, globalServices, states] = await Promise.all([
    cluster.speakers(),
    cluster.notRunningSpeakers(),
    cluster.sessions(),
    cluster.conflicts(),
    isShared ? cluster.globalServices() : [],
    statesPromise,
  ])
  const { configuration } = view
  const announcers = view.listAnnouncers()
  const reports = filterLiveProbeReports(states && parseL2ProbeReports(states), {
    model: configuration.model,
    speakers,
  })
  // Without the Nodes, the reports of live speakers cannot be distinguished from those that dead speakers have left behind.
  const hasReports = findUnreadableReason(view, 'Node', 'ConfigurationState') === undefined
  const rows = buildServiceRows(view, announcers)
  const services = (hasReports ? rows.map(createProbeResultMerger(reports)) : rows).toSorted(compareBySeverity)
  const l2Probe = hasReports && summarizeL2Probes(reports, services)
  const staleParts = listStaleConfigParts(configuration)
  const reservationRows = buildReservationRows(view.reservationStore)
  const blockingErrors = new Set(staleParts.flatMap(({ errors }) => errors))
  const nodes = buildNodeRows(view, { speakers, stalled, announcers })
  const connectionForwarding = hasReports && states && summarizeConnectionForwarding(states, nodes)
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
    ...(l2Probe && { l2Probe }),
    ...(reservationRows.length > 0 && { reservations: reservationRows }),
    ...(connectionForwarding && { connectionForwarding }),
    globalServices: globalServices?.toSorted((a, b) => compareStrings(a.service, b.service)) ?? null,
    ...(view.unreadable && { unreadable: view.unreadable }),
  }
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

/** Builds a row of the `metallb status` response for every node, starting with the nodes that cannot announce. */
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
  const isExcludeIgnored = shouldIgnoreExcludeFromLbLabel(null, model.nodes)
  const buildRow = (node: Node): NodeStatusRow => {
    const { name, isUnreachable, excluded, leaving, drain, networkUnavailable, addresses } = node
    const announcements = counts.get(name) ?? []
    const layer2 = announcements.filter(({ protocol }) => protocol === 'layer2').length
    const pod = stalled?.get(name)
    return {
      name,
      ready: !isUnreachable,
      speaker: speakers?.has(name) ?? null,
      excluded: excluded && !isExcludeIgnored,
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

/**
 * Builds a pool's row of the `metallb status` response. The leader uses its allocation table; followers use the
 * counters in the pool's status.
 */
function buildPoolRow({ name, blocks, autoAssign, avoidBuggyIps }: Pool, view: ClusterView): PoolStatusRow {
  const counted = view.getPoolCounters().find((pool) => pool.name === name)
  const stored = asRecord(view.statuses.get('IPAddressPool', name))
  const getCount = (field: keyof Omit<PoolCounters, 'name'>): number => Number(counted?.[field] ?? stored[field] ?? 0)
  return {
    name,
    addresses: blocks.map(({ text }) => text),
    autoAssign,
    avoidBuggyIps,
    ipv4: toPoolUsage(getCount('assignedIPv4'), getCount('availableIPv4')),
    ipv6: toPoolUsage(getCount('assignedIPv6'), getCount('availableIPv6')),
    next: (['ipv4', 'ipv6'] as const).flatMap((family) =>
      Array.from(Iterator.from(view.listFreeAddresses(name, family)).take(3), formatIp),
    ),
  }
}

/** Pool counters saturate at the int64 maximum, which stands for any larger value. */
const MAX_COUNT = Number(2n ** 63n - 1n)

function toPoolUsage(used: number, free: number): PoolUtilization | null {
  const total = used + free
  return total === 0 ? null : { used, total: total >= MAX_COUNT ? null : total }
}

/** Builds a row of the `metallb status` response for every Service of type LoadBalancer. */
function buildServiceRows(view: ClusterView, announcers: AnnouncersByService): readonly ServiceStatusRow[] {
  return [...view.services.values()].flatMap((entry) => {
    return entry.service.type === 'LoadBalancer' ? buildCheckedServiceRow(entry, view, announcers) : []
  })
}

function compareBySeverity(a: ServiceStatusRow, b: ServiceStatusRow): number {
  return SERVICE_STATES.indexOf(a.state) - SERVICE_STATES.indexOf(b.state) || compareStrings(a.service, b.service)
}

/**
 * Builds a Service's row of the `metallb status` response with its most severe problem. An address that another host
 * uses comes first, because it harms that host.
 */
function buildCheckedServiceRow(
  entry: CachedService,
  view: ClusterView,
  announcers: AnnouncersByService,
): ServiceStatusRow {
  const row = buildServiceRow(entry, announcers)
  const problem =
    row.state === 'Pending'
      ? null
      : checkNonServiceAddressConflict(entry.service, view.getExcludedAddresses(), view.configuration.model)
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

/** Builds a Service's row of the `metallb status` response from its conditions and announcing nodes. */
export function buildServiceRow(
  { service, current, object }: Pick<CachedService, 'current' | 'object'> & Readonly<{ service: Pick<Service, 'key'> }>,
  announcers: AnnouncersByService,
): ServiceStatusRow {
  const announcements = announcers && (announcers.get(service.key) ?? [])
  const common = { service: service.key, addresses: current.ips, pool: current.pool, announcers: announcements }
  const getTransitionTime = (type: string) => getNestedString(findCondition(object, type), 'lastTransitionTime') || null
  const { condition, announced } = current
  const failure = condition && condition.reason !== 'Assigned' ? condition : null
  if (current.ips.length === 0) {
    const [code, message] = [failure?.reason ?? null, failure?.message ?? '']
    return { ...common, state: 'Pending', code, message, since: getTransitionTime(ADDRESS_ASSIGNED_CONDITION) }
  }
  if (announced?.status === 'False' && failure?.reason !== OTHER_LOAD_BALANCER_REASON) {
    const state = isIntentionallyNotAnnounced(announced.reason) ? 'Standby' : 'NotAnnounced'
    return {
      ...common,
      state,
      code: announced.reason,
      message: announced.message,
      since: getTransitionTime(ANNOUNCED_CONDITION),
    }
  }
  if (failure) {
    return {
      ...common,
      state: 'RequestRejected',
      code: failure.reason,
      message: failure.message,
      since: getTransitionTime(ADDRESS_ASSIGNED_CONDITION),
    }
  }
  const state = announcements && announcements.length > 0 ? 'Announced' : 'Assigned'
  return { ...common, state, code: null, message: '', since: getTransitionTime(ADDRESS_ASSIGNED_CONDITION) }
}
