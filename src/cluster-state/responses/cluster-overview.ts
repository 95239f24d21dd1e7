// SPDX-License-Identifier: Apache-2.0
/** Builds the rows of the nodes, pools, Services and BGP sessions, on which the doctor checks then run. */

import { STALE_CONFIG_CODE } from '../../daemon/config-problem-logger.ts'
import { getLeaderPodName } from '../../daemon/self-pod.ts'
import { buildStaleConfigWarnings } from '../../daemon/stale-config-messages.ts'
import { MAX_PER_NODE_BGP_STATUSES } from '../../daemon/write-rate-limits.ts'
import { addNodeMaintenance } from '../../diagnostics/node-maintenance.ts'
import {
  listUnresponsiveNodes,
  markDeadSpeakerBgpSessionsUnknown,
  markDeadSpeakerServicesNotAnnounced,
  markUnresponsiveNodes,
} from '../../diagnostics/speaker-liveness.ts'
import { canNodeAnnounce } from '../../diagnostics/status-findings.ts'
import {
  type AddressConflictRow,
  type BgpSessionStatusRow,
  type ClusterOverview,
  compareServiceRows,
  findUnreadableReason,
  type NodeStatusRow,
  type PoolStatusRow,
  type PoolUtilization,
  type ServiceStatusRow,
  type StaleConfigSection,
} from '../../diagnostics/status-response.ts'
import { adoptFindingCode } from '../../findings/finding.ts'
import type { PoolCounters } from '../../ipam/allocation-table.ts'
import { getPoolCapacity } from '../../ipam/free-ranges.ts'
import { compareStrings } from '../../lib/compare.ts'
import { VERSION } from '../../lib/version.ts'
import { getConfigPart } from '../../model/config/config-error-scope.ts'
import { isFleetManaged } from '../../model/fleet/fleet-annotations.ts'
import { isNodeDrained, isNodeExcluded, type Node } from '../../model/node/node.ts'
import { listGatewayAddresses, type Pool } from '../../model/pool/pool.ts'
import { formatIp } from '../../net/ip.ts'
import { findLastResortReason } from '../../plan/last-resort.ts'
import type { ClusterView } from '../cluster-view.ts'
import { buildPublishedClusterState } from '../published-cluster-state.ts'
import type { StatusSources } from '../status-sources.ts'
import { DIAGNOSTICS_FEATURES } from './features.ts'
import { buildReservationRows } from './reservation-status-rows.ts'
import { type AnnouncersByService, buildServiceRows } from './service-status-rows.ts'
import { markUnannouncedAddress } from './unannounced-addresses.ts'

/** Builds the overview. Each Service has the code of its own condition, and no root cause yet. */
export function buildOverview({ view, cluster, leader, nowMs, isBgpSampled }: StatusSources): ClusterOverview {
  const { speakers, rollout, sessions, conflicts } = cluster
  const states = cluster.states ?? []
  const globalServices = hasSharedService(view) ? cluster.globalServices : []
  const { configuration } = view
  const announcers = view.listAnnouncers()

  const nodeRows = buildNodeRows(view, cluster, announcers)
  const nodesWithMaintenance = addNodeMaintenance(nodeRows, { rollout, states, nowMs })
  const nodes = markUnresponsiveNodes(nodesWithMaintenance, states)

  // A report that a Service is announced can be wrong: its speakers might be dead, or its BGP sessions down.
  const rows = markDeadSpeakerServicesNotAnnounced(buildServiceRows(view, announcers), nodes)
  const bgp = {
    view,
    sessions: Map.groupBy(sessions ?? [], ({ node }) => node),
    isSampled: isBgpSampled ?? mayBgpStatusesBeSampled({ services: rows, nodes }),
  }
  const arePeersReadable = findUnreadableReason(view, 'Node', 'BGPPeer') === undefined
  const services = rows
    .map((row) => (arePeersReadable ? markUnannouncedAddress(row, bgp) : row))
    .toSorted(compareServiceRows)

  const unresponsive = new Set(listUnresponsiveNodes(nodes))
  const liveStates = states.filter(({ node }) => !unresponsive.has(node))
  const reports = { nodes, services, states: liveStates, model: configuration.model, speakers }

  // Without the Nodes, the reports of live speakers cannot be distinguished from those that dead speakers have left
  // behind.
  const areReportsUsable = findUnreadableReason(view, 'Node', 'ConfigurationState') === undefined
  const summaries: Partial<ClusterOverview> = {}
  if (areReportsUsable) {
    for (const feature of DIAGNOSTICS_FEATURES) Object.assign(summaries, feature.summarize?.(reports))
  }

  const liveSessions = sessions && markDeadSpeakerBgpSessionsUnknown(sessions, nodes, states)
  const staleParts = listStaleConfigParts(configuration, liveSessions ?? [])
  const poolCounters = new Map(view.getPoolCounters().map((counters) => [counters.name, counters]))
  const reservationRows = buildReservationRows(view.reservationStore)
  // The errors that make a section stale are listed with that section, and not again among the warnings.
  const blockingErrors = new Set(staleParts.flatMap(({ errors }) => errors))
  const warnings = configuration.problems.filter((problem) => {
    const mayBeFalseAlarm = adoptFindingCode(problem.code) === 'unknownPeer' && view.unreadable?.BGPPeer !== undefined
    return problem.code !== STALE_CONFIG_CODE && !blockingErrors.has(problem) && !mayBeFalseAlarm
  })

  return {
    at: new Date(nowMs).toISOString(),
    version: VERSION,
    isLeader: view.isLeader(),
    leader: getLeaderPodName(leader()),
    configured: configuration.model !== null,
    staleConfig: staleParts,
    warnings,
    nodes,
    pools: (configuration.model?.pools ?? []).map((pool) => buildPoolRow(pool, poolCounters.get(pool.name), view)),
    services,
    sessions: liveSessions,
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

/** Returns each configuration section whose changes are not applied, with the errors that block them. */
function listStaleConfigParts(
  { staleParts, problems }: ClusterView['configuration'],
  sessions: readonly BgpSessionStatusRow[],
): readonly StaleConfigSection[] {
  const errors = problems.filter(({ severity }) => severity === 'error')
  return staleParts.flatMap((stale) => {
    const { part, nodes, hasFallback } = stale

    // A speaker may have sessions although no fallback configuration is known here. The last valid BGP configuration
    // cannot be rebuilt without a peer's password, but running speakers still have that configuration.
    const isStaleOn = (node: string) => nodes?.includes(node) ?? true
    const hasSessions = sessions.some(({ node, state }) => state === 'Established' && isStaleOn(node))
    const message =
      part === 'bgp' && !hasFallback && hasSessions
        ? 'Changes to BGP are not applied, because of an error. Speakers still report established sessions.'
        : (buildStaleConfigWarnings([stale])[0]?.message ?? '')

    // An error in an object that belongs to no particular section counts for every section.
    const partErrors = errors.filter(({ object }) => (getConfigPart(object) ?? part) === part)
    return partErrors.length === 0 ? [] : { part, nodes, message, errors: partErrors }
  })
}

/** Builds a status row for every node. The nodes that cannot announce come first. */
function buildNodeRows(
  { configuration: { model } }: ClusterView,
  { speakers, notRunningSpeakers, standings }: StatusSources['cluster'],
  announcers: AnnouncersByService,
): readonly NodeStatusRow[] {
  if (!model) return []

  const announcementsByNode = Map.groupBy([...(announcers?.values() ?? [])].flat(), ({ node }) => node)
  const clusterState = buildPublishedClusterState(model, { speakers, standings })
  // The exclude-from-external-load-balancers label makes no difference if all nodes have it.
  const isLabelRelevant = model.nodes.values().some(({ excluded }) => !excluded)

  const buildRow = (node: Node): NodeStatusRow => {
    const { name, isUnreachable, leaving, drain, networkUnavailable, addresses } = node
    const announcements = announcementsByNode.get(name) ?? []
    const layer2 = announcements.filter(({ protocol }) => protocol === 'layer2').length
    const pod = notRunningSpeakers?.get(name)

    const lastResort = findLastResortReason(name, clusterState)
    const showsLastResort = lastResort === 'notReady' || isLabelRelevant

    // A node that is drained without the drain annotation is drained because it is cordoned.
    const isDrained = isNodeDrained(node, { onCordon: standings.get(name)?.drainOnCordon ?? false })
    const drainReason = drain ?? (isDrained ? 'cordoned' : null)

    // Without a standing, only an announcement shows that the speaker runs with --ignore-exclude-lb.
    const mayIgnoreLabel = !standings.has(name) && announcements.length > 0

    return {
      name,
      ready: !isUnreachable,
      speaker: speakers?.has(name) ?? null,
      excluded: isNodeExcluded(node, clusterState.ignoreExcludeLabel) && !mayIgnoreLabel,
      ...(lastResort && showsLastResort && { lastResort }),
      leaving,
      drained: drainReason,
      networkUnavailable,
      ...(node.outOfService && { outOfService: true }),
      ...(pod !== undefined && { pod }),
      addresses: addresses.map(formatIp),
      announces: announcers && { layer2, bgp: announcements.length - layer2 },
    }
  }

  const rows = [...model.nodes.values()].map(buildRow).toSorted((a, b) => compareStrings(a.name, b.name))
  return [...rows.filter((row) => !canNodeAnnounce(row)), ...rows.filter(canNodeAnnounce)]
}

/** Number of free addresses of each IP family that the row of a pool lists. */
const MAX_NEXT_ADDRESSES = 3

function buildPoolRow(pool: Pool, counted: PoolCounters | undefined, view: ClusterView): PoolStatusRow {
  const { name, blocks, autoAssign } = pool
  const gateways = listGatewayAddresses(pool)

  return {
    name,
    addresses: blocks.map(({ text }) => text),
    autoAssign,
    ...(gateways.length > 0 && { gateways }),
    ipv4: counted ? toPoolUsage(counted.assignedIPv4, counted.availableIPv4, getPoolCapacity(pool, 'ipv4')) : null,
    ipv6: counted ? toPoolUsage(counted.assignedIPv6, counted.availableIPv6, getPoolCapacity(pool, 'ipv6')) : null,
    next: (['ipv4', 'ipv6'] as const).flatMap((family) => {
      const free = Iterator.from(view.listFreeAddresses(name, family))
      return Array.from(free.take(MAX_NEXT_ADDRESSES), formatIp)
    }),
  }
}

/** Pool counters saturate at the int64 maximum, which stands for any larger value. */
const MAX_COUNT = Number(2n ** 63n - 1n)

function toPoolUsage(assigned: bigint, available: bigint, capacity: bigint): PoolUtilization | null {
  const used = Number(assigned)
  const total = Number(capacity)
  if (total === 0) return null

  const unavailable = Number.isSafeInteger(total) ? total - used - Number(available) : 0
  return { used, total: total >= MAX_COUNT ? null : total, ...(unavailable > 0 && { unavailable }) }
}

/**
 * Reports whether the ServiceBGPStatus objects may be only a sample. In a large cluster, several nodes may announce a
 * Service by BGP while only one of them writes a status object.
 */
export function mayBgpStatusesBeSampled({ services, nodes }: Pick<ClusterOverview, 'services' | 'nodes'>): boolean {
  // A speaker that samples keeps doing so until the number of objects is down to half of the limit.
  return services.length * nodes.length > MAX_PER_NODE_BGP_STATUSES / 2
}
