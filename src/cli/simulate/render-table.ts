// SPDX-License-Identifier: Apache-2.0
/** Renders the result of `simulate` as human-readable tables: changes first, then problems, Services and pools. */

import { buildStaleConfigWarnings } from '../../daemon/stale-config-messages.ts'
import { ADDRESS_CONFLICT_CODES } from '../../ipam/unallocated-pool-address-use.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { splitSentences } from '../../lib/sentences.ts'
import { sanitizeForTerminal, type TableRow } from '../../lib/text-table.ts'
import { FLEET_ADDRESS_ANNOTATION } from '../../model/fleet/fleet-annotations.ts'
import { describeUncarriedAddress } from '../../plan/bgp.ts'
import { describeSharers } from '../../plan/shared-nodes.ts'
import { layOutProblem } from '../check/report.ts'
import { formatTableSection } from '../table.ts'
import type { SimulatedService } from './allocation.ts'
import type { AnnouncementSimulator, BgpRouteRow } from './announcements.ts'
import { diffSnapshots, type ServiceChange } from './service-diff.ts'
import type { SimulationResult } from './simulation.ts'

/** Maximum number of nodes listed in a table cell. The JSON output lists all of them. */
const MAX_NODES_PER_CELL = 3

/** Yields the simulation result as human-readable tables, one section at a time. */
export function* renderSimulationTable(result: SimulationResult): Generator<string> {
  const { problems, held, snapshot, before, pools, ignored, assumptions } = result
  if (before) {
    yield formatTableSection(
      'CHANGES',
      ['SERVICE', 'CHANGE', 'BEFORE', 'AFTER'],
      buildChangeRows([...diffSnapshots(before, snapshot)]),
    )
  }
  if (problems.length > 0) yield `PROBLEMS\n${problems.map(formatProblem).join('')}\n`
  if (held.length > 0) yield formatMessageSection('NOT APPLIED', buildStaleConfigWarnings(held))
  const rows = [...snapshot.services.values()].flatMap((one) => buildServiceRows(one, snapshot.announcements))
  yield formatTableSection('SERVICES', ['SERVICE', 'ADDRESS', 'POOL', 'ANNOUNCED'], rows)
  const poolRows = pools.map(({ name, ...count }) => [
    name,
    formatPoolUsage(count.assignedIPv4, count.availableIPv4),
    formatPoolUsage(count.assignedIPv6, count.availableIPv6),
  ])
  yield formatTableSection('POOLS', ['POOL', 'IPV4 IN USE', 'IPV6 IN USE'], poolRows)
  if (assumptions.length > 0) yield formatMessageSection('ASSUMPTIONS', assumptions)
  const others = [...ignored].map(([kind, count]) => `${count} ${kind}`)
  if (others.length > 0) yield `Ignored objects: ${sanitizeForTerminal(others.toSorted().join(', '))}.\n`
}

function formatMessageSection(title: string, items: readonly Readonly<{ message: string }>[]): string {
  const entries = items.map(({ message }) => formatEntry(splitSentences(sanitizeForTerminal(message))))
  return `${title}\n${entries.join('')}\n`
}

/** Formats the lines of one entry of a section. The lines after the first are indented further. */
function formatEntry(lines: readonly string[]): string {
  return `  ${lines.join('\n    ')}\n`
}

/** Returns the lines of a table cell that explain an outcome: its label and code, and then one sentence per line. */
function formatCause(label: string, code: string, message: string): string[] {
  return [`${label} (${code})`, ...splitSentences(message).map((sentence) => `  ${sentence}`)]
}

/**
 * Formats a pool's usage as `N of M`. A capacity of the maximum int64 stands for an IPv6 pool that is at least that
 * large.
 */
function formatPoolUsage(assigned: bigint, available: bigint): string {
  const capacity = assigned + available
  return `${assigned} of ${capacity === 2n ** 63n - 1n ? '2^63 or more' : capacity}`
}

const CHANGE_LABELS = { address: 'address', l2Node: 'layer 2 node', routes: 'routes' } as const

function buildChangeRows(changes: readonly ServiceChange[]): TableRow[] {
  return changes.map((change) => {
    const formatSide = (at: 'before' | 'after'): string =>
      change[at] === null ? '(no Service)' : formatChangeCell(change, at)
    return [`${change.namespace}/${change.name}`, CHANGE_LABELS[change.what], formatSide('before'), formatSide('after')]
  })
}

function formatChangeCell(change: ServiceChange, side: 'before' | 'after'): string {
  switch (change.what) {
    case 'address':
      return change[side]?.join(', ') || 'none'
    case 'l2Node':
      return change[side]?.map(({ ip, node }) => `${ip} on ${node}`).join(', ') || 'none'
    case 'routes':
      return formatRoutes(change[side] ?? []) || 'none'
  }
}

function buildServiceRows(assigned: SimulatedService, announcements: AnnouncementSimulator): TableRow[] {
  const { service, handled, ips, pool, error, events } = assigned
  const address = ips.join(', ') || (handled ? '<pending>' : 'none')
  const announced = assigned.announced
    ? describeAnnouncements(assigned, announcements)
    : ['ignored (different loadBalancerClass)']
  const sharers = announcements.sharers.get(service.key)
  const announcementLines = [
    ...announced,
    ...(sharers ? [describeSharers(sharers)] : []),
    ...describeGlobalAddress(assigned),
  ]
  const conflicts = events.filter(({ reason }) => ADDRESS_CONFLICT_CODES.some((code) => code === reason))
  const reasons = [
    ...(error ? formatCause('error', error.code, error.message) : []),
    ...conflicts.flatMap(({ reason, message }) => formatCause('warning', reason, message)),
  ]
  const [first = '', ...rest] = ips.length > 0 || !handled ? [...announcementLines, ...reasons] : reasons
  return [[service.key, address, pool ?? '', first], ...rest.map((text) => ['', '', '', text])]
}

/**
 * Returns a note if the Service's address belongs to a GlobalService. Which clusters serve it is known only at run
 * time.
 */
function describeGlobalAddress({ service, ips }: SimulatedService): readonly string[] {
  const address = service.annotations[FLEET_ADDRESS_ANNOTATION]
  if (address === undefined || !ips.includes(address)) return []
  return [`GlobalService ${service.key} shares ${address} with other clusters`]
}

function describeAnnouncements(assigned: SimulatedService, announcements: AnnouncementSimulator): string[] {
  const { l2, bgp } = announcements.getAnnouncements(assigned)
  const owners = new Map(l2.map((row) => [row.node, row.interfaces]))
  const l2Lines = [...owners].map(([node, names]) => {
    return `layer 2: ${node}${names === 'all' ? '' : ` on ${names.join(', ')}`}`
  })
  const routes = bgp.length === 0 ? [] : [`bgp: ${formatRoutes(bgp)}`]
  const shares = announcements
    .listShares(assigned)
    .map(({ node, readyPods, percent }) => `${node}: ${formatPluralizedCount(readyPods, 'ready Pod')}, ${percent}%`)
  const heading =
    shares.length === 0 ? [] : ['share of connections within each subnet, if all nodes have connection forwarding:']
  const announcementLines = [...l2Lines, ...routes, ...heading, ...shares]
  const uncarried = assigned.ips
    .filter((ip) => l2.length === 0 && !bgp.some(({ prefix }) => prefix.includes(':') === ip.includes(':')))
    .flatMap((ip) => formatCause('not announced', 'noPeer', describeUncarriedAddress(ip)))
  if (announcementLines.length > 0) return [...announcementLines, ...uncarried]
  const cause = announcements.explainNotAnnounced(assigned)
  if (typeof cause === 'string') return [`unknown (no ${cause} in these files)`]
  return cause ? formatCause('not announced', cause.reason, cause.message) : ['not announced']
}

function formatRoutes(rows: readonly BgpRouteRow[]): string {
  const nodesByRoute = new Map<string, string[]>()
  for (const { node, peer, prefix, communities, largeCommunities, localPref, med, prepend } of rows) {
    const extras = [
      ...communities,
      ...largeCommunities,
      ...(localPref === null ? [] : [`localPref ${localPref}`]),
      ...(med === null ? [] : [`med ${med}`]),
      ...(prepend.length === 0 ? [] : [`prepend ${prepend.join(' ')}`]),
    ]
    const route = `${prefix} to ${peer}${extras.length === 0 ? '' : ` (${extras.join(', ')})`}`
    nodesByRoute.set(route, [...(nodesByRoute.get(route) ?? []), node])
  }
  return [...nodesByRoute].map(([route, nodes]) => `${route} from ${formatNodeList(nodes)}`).join('; ')
}

function formatNodeList(names: readonly string[]): string {
  if (names.length <= MAX_NODES_PER_CELL) return names.join(', ')
  return `${names.slice(0, MAX_NODES_PER_CELL).join(', ')} and ${names.length - MAX_NODES_PER_CELL} more`
}

function formatProblem(problem: Problem): string {
  const { headline, details } = layOutProblem(problem)
  return formatEntry([headline, ...details])
}
