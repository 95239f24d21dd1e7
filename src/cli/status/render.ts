// SPDX-License-Identifier: Apache-2.0
/** Renders the `status` response as a human-readable cluster overview. */

import { DIAGNOSTICS_FEATURES } from '../../cluster-state/responses/features.ts'
import { computeExitStatus } from '../../diagnostics/exit-status.ts'
import { canNodeAnnounce, listBgpOnlyNodes, listNodeOptOutReasons } from '../../diagnostics/status-findings.ts'
import {
  compareServiceRows,
  describeServiceState,
  formatDataPathSummary,
  formatForwardingSummary,
  formatL2ProbeSummary,
  formatPoolUtilization,
  formatServiceNotes,
  type PoolStatusRow,
  type PoolUtilization,
  type ServiceStatusRow,
  type StatusResponse,
} from '../../diagnostics/status-response.ts'
import { formatVerdict } from '../../diagnostics/verdict.ts'
import {
  compareFindings,
  type Finding,
  formatObjects,
  getAffectedObjectNames,
  layOutFinding,
  namesUnresponsiveNode,
} from '../../findings/finding.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { sanitizeForTerminal } from '../../lib/text-table.ts'
import { formatApproximateAge, formatTime } from '../../lib/time-format.ts'
import type { CommandOutput } from '../exit-codes-and-output.ts'
import { renderWarnings } from '../print-diagnostics.ts'
import { describeFinding, type TerminalFinding } from '../render-findings.ts'
import { renderSections, type StatusSection } from '../render-status-sections.ts'
import { type TerminalLayout, wrapText } from '../terminal.ts'

const BAR_WIDTH_COLUMNS = 20
/**
 * Maximum number of rows shown in each of these lists: GlobalServices, reserved or retained addresses, and references
 * to other sections.
 */
const MAX_LISTED_ROWS = 8

/** A section without its items, which are filled in from the findings whose group matches the title. */
type SectionSummary = Omit<StatusSection, 'items'>

/**
 * Renders the output of `metallb status`, and returns it with the exit status. Control characters in text from the
 * cluster are escaped. `verbose` adds the section NEVER CHECKED. `warnings` are printed after the verdict.
 */
export function renderClusterStatus(
  response: StatusResponse,
  layout: TerminalLayout,
  { verbose = false, warnings = [] }: Readonly<{ verbose?: boolean; warnings?: readonly string[] }> = {},
): CommandOutput {
  const { width, paint } = layout
  const sections = buildSections(response, { width, verbose })
  const { text } = renderSections(formatHeadline(response, width), sections, layout)

  const status = computeExitStatus(response.findings, response.unchecked)
  const verdict = wrapText(sanitizeForTerminal(formatVerdict(response)), { width, indent: 0 })
    .map((line) => paint(status === 0 ? 'title' : 'bad', line))
    .join('\n')
  return { text: `${verdict}\n\n${renderWarnings(warnings, layout)}${text}`, status }
}

/** Builds all sections, and puts each finding into the section whose title is the finding's group. */
function buildSections(
  response: StatusResponse,
  { width, verbose }: Readonly<{ width: number; verbose: boolean }>,
): readonly StatusSection[] {
  const sortedFindings = response.findings.toSorted(compareFindings)
  const findingsByTitle = Map.groupBy(sortedFindings, ({ group = 'cluster' }) => group.toUpperCase())

  // A group of findings that has no summary of its own gets a section that only counts them.
  const known = summarizeResponse(response, verbose)
  const others = [...findingsByTitle]
    .filter(([title]) => !known.some((section) => section.title === title))
    .map(([title, findings]): SectionSummary => ({ title, summary: countFindings(findings) }))
  const summaries = [...others, ...known]

  // Problems of the data path come first. The exception is an unresponsive node: it makes the other checks fail, so the
  // section of the nodes then comes first.
  const firstTitle = response.findings.some(namesUnresponsiveNode) ? 'NODES' : 'DATA PATH'
  const isFirst = ({ title }: SectionSummary) => title === firstTitle && findingsByTitle.has(title)
  const ordered = [...summaries.filter(isFirst), ...summaries.filter((section) => !isFirst(section))]

  return ordered.map(({ title, summary, rest = [] }) => {
    const items = (findingsByTitle.get(title) ?? []).map((finding) => toItemWithState(finding, response))
    return { title, summary, items, rest: rest.flatMap((line) => fitLine(line, width)) }
  })
}

/** Summarizes each part of the response that applies to this cluster. */
function summarizeResponse(response: StatusResponse, verbose: boolean): readonly SectionSummary[] {
  return [
    summarizeConfiguration(response),
    summarizeServices(response),
    summarizeLastFailure(response),
    summarizeGlobalServices(response),
    summarizeLayer2(response),
    summarizeDataPath(response),
    summarizeBgpSessions(response),
    summarizeForwarding(response),
    ...summarizeFeatures(response),
    summarizeNodes(response),
    summarizePools(response),
    summarizeReservations(response),
    listLines('UNKNOWN', response.unchecked),
    listLines('NOT CHECKED', response.notChecked),
    listLines('NEVER CHECKED', verbose ? response.limits : []),
  ].filter((section) => section !== null)
}

/** Wraps a line of a section with a hanging indent, so that its continuation is not taken for another entry. */
function fitLine(line: string, width: number): readonly string[] {
  if (line.length + 2 <= width) return [line]

  const parts = wrapText(line, { width: width - 2, indent: 2 })
  return parts.map((part, index) => (index === 0 ? part.trimStart() : part))
}

/** Counts findings by severity, such as `1 error, 2 notes`. */
function countFindings(findings: readonly Finding[]): string {
  const groups = Map.groupBy(findings, ({ severity, acknowledgedBy }) =>
    acknowledgedBy === undefined ? severity : 'acknowledged warning',
  )
  return Array.from(groups, ([noun, { length }]) => formatPluralizedCount(length, noun)).join(', ')
}

function formatHeadline({ version, leader, at }: StatusResponse, width: number): string {
  const program = sanitizeForTerminal(`metallb-ts ${version}`)
  const time = formatTime(at)
  if (leader === null) return `${program}, ${time}`

  const leaderText = sanitizeForTerminal(`leader ${leader}`)
  const line = `${program}, ${leaderText}, ${time}`
  return line.length <= width ? line : `${program}, ${time}\n${leaderText}`
}

/** Converts a finding to a problem item. If it concerns a single Service, it also shows that Service's state. */
function toItemWithState(finding: Finding, { services: rows, at }: StatusResponse): TerminalFinding {
  const [serviceName] = finding.concerns?.length === 1 ? getAffectedObjectNames(finding, 'Service') : []
  const row = serviceName === undefined ? undefined : rows.find(({ service }) => service === serviceName)

  const lines = layOutFinding(finding)
  return describeFinding(finding, row ? { ...lines, affects: formatServiceState(row, at) } : lines)
}

/** Formats a Service with its state, such as `Service shop/web (192.0.2.1, NotAnnounced for 5m)`. */
function formatServiceState(row: ServiceStatusRow, at: string): string {
  const { service, addresses, since } = row
  const duration = since === null ? '' : ` for ${formatApproximateAge(since, Date.parse(at))}`
  return `Service ${service} (${[...addresses, describeServiceState(row)].join(', ')}${duration})`
}

/**
 * Names the pending and unannounced Services whose cause is printed in another section, and refers to that section, as
 * in `Service shop/web (…): see CODE under NODES`.
 */
function listServiceCauseReferences({ services: rows, findings, at }: StatusResponse): readonly string[] {
  const down = new Map(
    rows.filter(({ state }) => state === 'Pending' || state === 'NotAnnounced').map((row) => [row.service, row]),
  )

  const lines = findings.flatMap((finding) => {
    const { group = 'cluster', severity, code } = finding
    if (group === 'services' || severity !== 'error') return []

    const affected = getAffectedObjectNames(finding, 'Service').flatMap((name) => down.get(name) ?? [])
    const [first] = affected
    if (!first) return []

    const subject =
      affected.length === 1
        ? formatServiceState(first, at)
        : formatObjects(affected.map(({ service }) => `Service ${service}` as const))
    return `${subject}: see ${code} under ${group.toUpperCase()}`
  })
  return [...new Set(lines)].slice(0, MAX_LISTED_ROWS)
}

function summarizeLastFailure({ lastFailure, at }: StatusResponse): SectionSummary | null {
  if (!lastFailure) return null

  const { start, description } = lastFailure
  const time = `${formatApproximateAge(start, Date.parse(at))} ago, at ${formatTime(start)}`
  const summary = sanitizeForTerminal(`${time}: ${description}. See "kubectl metallb history".`)
  return { title: 'LAST FAILURE', summary }
}

function summarizeConfiguration({ staleConfig, findings }: StatusResponse): SectionSummary | null {
  const title = 'CONFIGURATION'
  if (staleConfig.length > 0) {
    return { title, summary: 'not applied because of errors', rest: staleConfig.map(({ message }) => message) }
  }

  const groupFindings = findings.filter(({ group }) => group === 'configuration')
  if (groupFindings.length === 0) return null

  // These findings can include errors, because an error in an object that selects no node does not block the
  // configuration.
  const counts = countFindings(groupFindings.toSorted(compareFindings))
  return { title, summary: `in use, with ${counts}` }
}

function summarizeServices(response: StatusResponse): SectionSummary {
  const { services: rows, unreadable } = response
  const byState = Map.groupBy(rows.toSorted(compareServiceRows), describeServiceState)
  const counts = Array.from(byState, ([state, group]) => `${group.length} ${state}`)
  const summaryIfEmpty = unreadable?.LoadBalancerClasses ? 'unknown' : 'none that this load balancer handles'

  return {
    title: 'SERVICES',
    summary: counts.length > 0 ? counts.join(', ') : summaryIfEmpty,
    rest: [...listServiceCauseReferences(response), ...formatServiceNotes(rows)],
  }
}

/** Summarizes which clusters receive the traffic of each GlobalService. */
function summarizeGlobalServices({ globalServices: rows }: StatusResponse): SectionSummary | null {
  if (!rows || rows.length === 0) return null

  const rest = formatFirstRows(rows, ({ service, address, traffic, message }) => {
    const subject = address === '' ? service : `${service} ${address}`
    const servedBy = traffic === '' ? 'no cluster is known to serve it' : `served by ${traffic}`
    return message ? `${subject} ${servedBy}: ${message}` : `${subject} ${servedBy}`
  })
  return { title: 'CLUSTERS', summary: `share ${formatPluralizedCount(rows.length, 'Service')}`, rest }
}

function summarizeFeatures(response: StatusResponse): readonly SectionSummary[] {
  return DIAGNOSTICS_FEATURES.flatMap((feature) => feature.formatSection?.(response) ?? [])
}

function summarizeLayer2({ l2Probe: probeSummary }: StatusResponse): SectionSummary | null {
  return probeSummary ? { title: 'LAYER 2', summary: formatL2ProbeSummary(probeSummary) } : null
}

function summarizeDataPath({ dataPath }: StatusResponse): SectionSummary | null {
  return dataPath ? { title: 'DATA PATH', summary: formatDataPathSummary(dataPath) } : null
}

function summarizeForwarding({ connectionForwarding: summary }: StatusResponse): SectionSummary | null {
  return summary ? { title: 'CONNECTIONS', summary: formatForwardingSummary(summary) } : null
}

function summarizeBgpSessions({ sessions: rows }: StatusResponse): SectionSummary | null {
  if (!rows || rows.length === 0) return null
  const up = rows.filter(({ state }) => state === 'Established')
  return { title: 'BGP SESSIONS', summary: `${up.length} of ${rows.length} established` }
}

function summarizeNodes({ nodes: rows, findings, configured, unreadable }: StatusResponse): SectionSummary {
  // Without a valid configuration, the response has no rows for the Nodes.
  if (unreadable?.Node !== undefined || (!configured && rows.length === 0)) {
    return { title: 'NODES', summary: 'unknown' }
  }

  // Each node that has opted out of announcing gets a line with its reasons. A drain or a NotReady condition that
  // already has a finding is removed from the node's row first, so that it is not listed a second time. The row records
  // a NotReady condition in `lastResort`.
  const optOutFindings = findings.filter(
    ({ code }) => code === 'nodeDrained' || code === 'undrainForgotten' || code === 'nodeNotReady',
  )
  const nodesWithFinding = new Set(optOutFindings.flatMap((finding) => getAffectedObjectNames(finding, 'Node')))
  const rest = rows.flatMap((row) => {
    const remainder = nodesWithFinding.has(row.name) ? { ...row, drained: null, lastResort: undefined } : row
    const reasons = listNodeOptOutReasons(remainder)
    return reasons.length > 0 ? `${row.name} ${reasons.join(', ')}` : []
  })

  // An example of the summary is "3 of 5 can announce, 1 more only by BGP".
  const announcers = new Set(rows.filter(canNodeAnnounce).map(({ name }) => name))
  const bgpOnlyCount = announcers.intersection(listBgpOnlyNodes(findings)).size
  const unrestrictedCount = announcers.size - bgpOnlyCount

  const arePodsKnown = unreadable?.Pod === undefined
  const ability = arePodsKnown
    ? 'can announce'
    : 'can announce if their speakers are running (the Pods could not be read)'
  const suffix = bgpOnlyCount === 0 ? '' : `, ${bgpOnlyCount} more only by BGP`
  return { title: 'NODES', summary: `${unrestrictedCount} of ${rows.length} ${ability}${suffix}`, rest }
}

function listLines(title: string, rest: readonly string[] = []): SectionSummary | null {
  return rest.length === 0 ? null : { title, summary: '', rest }
}

function summarizePools({ pools: rows, configured, unreadable, isLeader }: StatusResponse): SectionSummary {
  // Without valid pools, the last known good ones may still be in use. If those cannot be read, the pools are unknown.
  const unknownReason = unreadable?.Configuration ?? (configured ? undefined : unreadable?.LastGoodConfig)
  if (unknownReason) return { title: 'POOLS', summary: 'unknown' }

  // Without a leader, do not suggest creating a pool. The leader creates one if the Helm value `addresses` is set.
  if ((!configured || !isLeader) && rows.length === 0) return { title: 'POOLS', summary: 'none in use' }

  const width = Math.max(0, ...rows.map(({ name }) => name.length))
  const rest = rows.flatMap((row) => renderPoolLines(row, width))
  return { title: 'POOLS', summary: rows.length === 0 ? 'none: create an IPAddressPool' : '', rest }
}

function summarizeReservations({ reservations: rows }: StatusResponse): SectionSummary | null {
  if (!rows) return null
  const rest = formatFirstRows(
    rows,
    ({ addresses, description }) => `${addresses.join(' ') || 'no address yet'} is ${description}`,
  )
  return { title: 'ADDRESSES', summary: `${rows.length} reserved or retained`, rest }
}

function formatFirstRows<Row>(rows: readonly Row[], format: (row: Row) => string): readonly string[] {
  const lines = rows.slice(0, MAX_LISTED_ROWS).map(format)
  const omitted = rows.length - lines.length
  return omitted > 0 ? [...lines, `and ${omitted} more; use -o json to list all`] : lines
}

/** Renders one usage line for each IP family of a pool. Only the first has the pool's name, padded to `width`. */
function renderPoolLines({ name, ipv4, ipv6 }: PoolStatusRow, width: number): readonly string[] {
  const families = [
    ['IPv4', ipv4],
    ['IPv6', ipv6],
  ] as const
  const lines = families.flatMap(([family, usage]) =>
    usage ? `${renderUsageBar(usage)}  ${formatPoolUtilization(usage, family)}` : [],
  )
  return lines.map((line, index) => {
    const label = index === 0 ? name : ''
    return `${label.padEnd(width)}  ${line}`
  })
}

/** Renders a pool's usage bar. Any pool in use shows at least one mark, and only a full pool shows all of them. */
function renderUsageBar({ used: assigned, unavailable = 0, total }: PoolUtilization): string {
  const used = assigned + unavailable
  const exactMarks = total === null ? 0 : (used / total) * BAR_WIDTH_COLUMNS

  const minMarks = used > 0 ? 1 : 0
  const partialMarks = Math.min(BAR_WIDTH_COLUMNS - 1, Math.max(minMarks, Math.round(exactMarks)))
  const marks = used === total ? BAR_WIDTH_COLUMNS : partialMarks
  return `[${'#'.repeat(marks).padEnd(BAR_WIDTH_COLUMNS, '.')}]`
}
