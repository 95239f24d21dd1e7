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
import { type AnnouncementSimulator, type BgpRouteRow, listBgpRows } from './announcements.ts'
import { DISRUPTION_TITLES } from './disruption.ts'
import { diffSnapshots, type ServiceChange } from './service-diff.ts'
import type { SimulationResult } from './simulation.ts'
import type { Verdict } from './verdict.ts'

/** Maximum number of nodes listed in a table cell. The JSON output lists all of them. */
const MAX_NODES_PER_CELL = 3
const MAX_INT64 = 2n ** 63n - 1n

/** Yields the simulation result as human-readable tables, one section at a time. */
export function* renderSimulationTable(result: SimulationResult, verdict: Verdict | null): Generator<string> {
  const { problems, snapshot, before, pools, ignored, assumptions } = result

  // These rows are slow to build. They are built first, because any output ends the progress line on a terminal.
  const serviceRows = [...snapshot.services.values()].flatMap((assigned) =>
    buildServiceRows(assigned, snapshot.announcements),
  )

  if (before) {
    const subject = snapshot.sessionChanges.length > 0 ? 'OBJECT' : 'SERVICE'
    yield formatTableSection('CHANGES', [subject, 'CHANGE', 'BEFORE', 'AFTER'], buildChangeRows(result))
  }

  if (problems.length > 0) yield `PROBLEMS\n${problems.map(formatProblem).join('')}\n`
  if (snapshot.held.length > 0) yield formatMessageSection('NOT APPLIED', buildStaleConfigWarnings(snapshot.held))

  yield formatTableSection('SERVICES', ['SERVICE', 'ADDRESS', 'POOL', 'ANNOUNCED'], serviceRows)

  const poolRows = pools.map(({ name, ...count }) => [
    name,
    formatPoolUsage(count.assignedIPv4, count.availableIPv4),
    formatPoolUsage(count.assignedIPv6, count.availableIPv6),
  ])
  yield formatTableSection('POOLS', ['POOL', 'IPV4 IN USE', 'IPV6 IN USE'], poolRows)

  if (assumptions.length > 0) yield formatMessageSection('ASSUMPTIONS', assumptions)

  const ignoredCounts = [...ignored].map(([kind, count]) => `${count} ${kind}`).toSorted()
  if (ignoredCounts.length > 0) yield `Ignored objects: ${sanitizeForTerminal(ignoredCounts.join(', '))}.\n`

  // The verdict comes last, because CI shows the end of a log.
  if (verdict) yield `${ignoredCounts.length > 0 ? '\n' : ''}${formatVerdict(verdict)}`
}

function formatVerdict({ disruptions, summary }: Verdict): string {
  const entries = disruptions.map(({ type, object, message, allowed, allowedBy }) => {
    const headline = `${object} ${DISRUPTION_TITLES[type]}${allowed ? ' (allowed)' : ''}`
    const hint =
      allowed || allowedBy.length === 0 ? [] : [`If that is intended, pass --allow ${allowedBy.join(' or ')}.`]
    return formatEntry([headline, ...splitSentences(message), ...hint].map(sanitizeForTerminal))
  })
  return entries.length > 0 ? `DISRUPTIONS\n${entries.join('')}\n${summary}\n` : `${summary}\n`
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
 * Formats a pool's usage as `N of M`. The capacity is capped at the maximum int64, so that value stands for any IPv6
 * pool of this size or larger.
 */
function formatPoolUsage(assigned: bigint, available: bigint): string {
  const capacity = assigned + available
  return `${assigned} of ${capacity === MAX_INT64 ? '2^63 or more' : capacity}`
}

const CHANGE_LABELS = { address: 'address', l2Node: 'layer 2 node', routes: 'routes' } as const

/** Returns the changes of the last step, those of sessions first, as rows of the object, the change, before and after. */
export function buildChangeRows({ before, snapshot }: SimulationResult): TableRow[] {
  const sessionRows = snapshot.sessionChanges.map(({ peer, effect, nodes, fields }) => {
    const outcome = `${effect === 'reset' ? 'reset' : 'ended'} by ${fields.join(', ') || 'the deletion'}`
    return [`BGPPeer ${peer}`, 'sessions', formatNodeList(nodes), outcome]
  })

  const serviceRows = Array.from(diffSnapshots(before, snapshot), (change) => {
    const formatSide = (side: 'before' | 'after'): string =>
      change[side] === null ? '(no Service)' : formatChangeCell(change, side)
    return [`${change.namespace}/${change.name}`, CHANGE_LABELS[change.what], formatSide('before'), formatSide('after')]
  })
  return [...sessionRows, ...serviceRows]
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

/** Builds the rows of one Service. Each further line of its ANNOUNCED cell gets a row whose other cells are empty. */
function buildServiceRows(assigned: SimulatedService, announcements: AnnouncementSimulator): TableRow[] {
  const { service, handled, ips, pool } = assigned
  const isPending = handled && ips.length === 0
  const address = ips.join(', ') || (handled ? '<pending>' : 'none')

  const announcementLines = assigned.announced
    ? describeAnnouncements(assigned, announcements)
    : ['ignored (different loadBalancerClass)']
  const sharers = announcements.sharers.get(service.key)
  if (sharers) announcementLines.push(describeSharers(sharers))
  announcementLines.push(...describeGlobalAddress(assigned))

  const problemLines = describeAllocationProblems(assigned)
  const [firstLine = '', ...otherLines] = isPending ? problemLines : [...announcementLines, ...problemLines]
  return [[service.key, address, pool ?? '', firstLine], ...otherLines.map((line) => ['', '', '', line])]
}

/** Describes the allocation error of a Service and its address conflicts. */
function describeAllocationProblems({ error, events }: SimulatedService): readonly string[] {
  const errorLines = error ? formatCause('error', error.code, error.message) : []
  const conflicts = events.filter(({ reason }) => ADDRESS_CONFLICT_CODES.some((code) => code === reason))
  const conflictLines = conflicts.flatMap(({ reason, message }) => formatCause('warning', reason, message))
  return [...errorLines, ...conflictLines]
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

/** Returns the lines that say how a Service is announced, or why it is not. */
function describeAnnouncements(assigned: SimulatedService, announcements: AnnouncementSimulator): string[] {
  const paths = announcements.getPaths(assigned)
  const { l2 } = paths
  const bgp = listBgpRows(paths)

  const lines: string[] = []
  const interfacesByNode = new Map(l2.map((row) => [row.node, row.interfaces]))
  for (const [node, interfaces] of interfacesByNode) {
    lines.push(interfaces === 'all' ? `layer 2: ${node}` : `layer 2: ${node} on ${interfaces.join(', ')}`)
  }
  if (bgp.length > 0) lines.push(`bgp: ${formatRoutes(bgp)}`)
  lines.push(...describeShares(assigned, announcements))
  if (lines.length === 0) return describeWhyNotAnnounced(assigned, announcements)

  // If only BGP announces the Service, an address of a dual-stack Service may lack a peer that carries its IP family.
  const hasRouteOfSameFamily = (ip: string) => bgp.some(({ prefix }) => prefix.includes(':') === ip.includes(':'))
  const uncarriedIps = assigned.ips.filter((ip) => l2.length === 0 && !hasRouteOfSameFamily(ip))
  for (const ip of uncarriedIps) lines.push(...formatCause('not announced', 'noPeer', describeUncarriedAddress(ip)))
  return lines
}

function describeShares(assigned: SimulatedService, announcements: AnnouncementSimulator): string[] {
  const shares = announcements.listShares(assigned)
  if (shares.length === 0) return []

  return [
    "with connection forwarding on all nodes, each gets this share of its subnet's connections:",
    ...shares.map(
      ({ node, readyPods, percent }) => `${node}: ${formatPluralizedCount(readyPods, 'ready Pod')}, ${percent}%`,
    ),
  ]
}

function describeWhyNotAnnounced(assigned: SimulatedService, announcements: AnnouncementSimulator): string[] {
  const cause = announcements.explainNotAnnounced(assigned)
  if (typeof cause === 'string') return [`unknown (no ${cause} in these files)`]
  return cause ? formatCause('not announced', cause.reason, cause.message) : ['not announced']
}

/** Formats each distinct route once, with the nodes that send it. */
function formatRoutes(rows: readonly BgpRouteRow[]): string {
  const descriptions: string[] = []
  for (const [route, equalRows] of Map.groupBy(rows, formatRoute)) {
    const nodes = equalRows.map(({ node }) => node)
    descriptions.push(`${route} from ${formatNodeList(nodes)}`)
  }
  return descriptions.join('; ')
}

function formatRoute({ peer, prefix, communities, largeCommunities, localPref, med, prepend }: BgpRouteRow): string {
  const attributes = [...communities, ...largeCommunities]
  if (localPref !== null) attributes.push(`localPref ${localPref}`)
  if (med !== null) attributes.push(`med ${med}`)
  if (prepend.length > 0) attributes.push(`prepend ${prepend.join(' ')}`)

  const route = `${prefix} to ${peer}`
  return attributes.length === 0 ? route : `${route} (${attributes.join(', ')})`
}

function formatNodeList(names: readonly string[]): string {
  if (names.length <= MAX_NODES_PER_CELL) return names.join(', ')
  return `${names.slice(0, MAX_NODES_PER_CELL).join(', ')} and ${names.length - MAX_NODES_PER_CELL} more`
}

function formatProblem(problem: Problem): string {
  const { headline, details } = layOutProblem(problem)
  return formatEntry([headline, ...details])
}
