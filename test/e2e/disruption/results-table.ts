// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the measured client impact with the documented limits, and formats the table in
 * docs/dev/benchmarks.md.
 */
import { countBursts } from '../../framework/netns/traffic-generator.ts'
import type { AnnouncementMode, ClientImpact, TrafficImpact } from './client-impact.ts'
import type { FailureScenario, ImpactLimit } from './scenarios.ts'

/** `conditions` describes the client's stalls and the machine's load during the scenario. */
export type ScenarioMeasurement = Readonly<{ title: string; seconds: number; impact: ClientImpact; conditions: string }>
type Row = Readonly<{
  scenario: FailureScenario
  mode: AnnouncementMode
  observed: TrafficImpact
  limit: ImpactLimit
  conditions: string
}>

const BEGIN = '<!-- measured: begin -->'
const END = '<!-- measured: end -->'
const TABLE_HEADER = `| failure | announced by | longest time without an answer | requests lost |
|---|---|---|---|`
/** Interval after which a client retransmits an ARP request. */
const ARP_RETRY_MS = 1000
/** In one scenario, each of the three nodes may leave and return. */
const MAX_PATH_CHANGES = 6

/** Returns one row for each scenario and announcement mode that has a documented limit. */
function buildRows(scenarios: readonly FailureScenario[], measurements: readonly ScenarioMeasurement[]): Row[] {
  return scenarios.flatMap((scenario) => {
    const { title, limits } = scenario
    const measurement = measurements.find((item) => item.title === title)
    if (!measurement) return []
    const { impact, conditions } = measurement
    const modes = (['Layer 2', 'BGP'] as const).flatMap((mode) => (limits[mode] ? [[mode, limits[mode]] as const] : []))
    return modes.map(([mode, limit]) => ({ scenario, mode, observed: impact[mode], limit, conditions }))
  })
}

/** Reports whether the measured client impact is within a limit, scaled by `tolerance`. */
export function isWithinLimit(
  { lost, losses, maxGapMs, lossMs, arpMs }: TrafficImpact,
  { maxMs, maxArpMs, graceMs = 0, isPathStable }: ImpactLimit,
  tolerance = 1,
): boolean {
  if (maxMs === null) return true
  const resets = losses.filter(({ isReset }) => isReset)
  if (countBursts(resets) > (isPathStable ? 0 : MAX_PATH_CHANGES)) return false
  if (maxMs === 0) return lost === resets.length && (arpMs ?? 0) <= ARP_RETRY_MS
  const scale = (limitMs: number) => graceMs + limitMs * tolerance
  return Math.max(maxGapMs, lossMs) <= scale(maxMs) && (arpMs ?? 0) <= scale(maxArpMs ?? maxMs)
}

/** Returns one message for each measurement that exceeds its documented limit. */
export function findLimitViolations(
  scenarios: readonly FailureScenario[],
  measurements: readonly ScenarioMeasurement[],
  tolerance = 1,
): string[] {
  return buildRows(scenarios, measurements)
    .filter(({ observed, limit }) => !isWithinLimit(observed, limit, tolerance))
    .map(
      (row) =>
        `${formatCells(row).join(', ')}; the limit is ${formatLimit(row.limit)}: ${row.observed.reason}; ${row.conditions}`,
    )
}

function formatLimit({ maxMs, maxArpMs, graceMs }: ImpactLimit): string {
  const limit = maxArpMs === undefined ? `${maxMs} ms` : `${maxMs} ms, ARP ${maxArpMs} ms`
  return graceMs === undefined ? limit : `${limit} after a grace period of ${graceMs} ms`
}

function formatLosses({ sent, lost, losses, lossMs }: TrafficImpact): string {
  const resets = losses.filter(({ isReset }) => isReset).length
  const duration = lost > resets ? `, in ${lossMs} ms` : ''
  return `${lost === 0 ? 'none' : lost} of ${sent}${duration}${resets > 0 ? ` (${resets} reset)` : ''}`
}

/** Replaces the results table in the Markdown document. Throws if the begin and end markers are missing. */
export function replaceResultsTable(doc: string, rows: readonly string[]): string {
  const [from, to] = [doc.indexOf(BEGIN), doc.indexOf(END)]
  if (from < 0 || to < from) throw new Error(`the document must contain ${BEGIN} and ${END}`)
  return `${doc.slice(0, from)}${BEGIN}\n\n${TABLE_HEADER}\n${rows.join('\n')}\n${doc.slice(to)}`
}

/** Formats the rows of the results table. Only a scenario's first row has its title. */
export function formatTableRows(
  scenarios: readonly FailureScenario[],
  measurements: readonly ScenarioMeasurement[],
): string[] {
  const rows = buildRows(scenarios, measurements)
  return rows.map((row, index) => {
    const cells = formatCells(row)
    const isFirst = rows[index - 1]?.scenario !== row.scenario
    return `| ${(isFirst ? cells : ['', ...cells.slice(1)]).join(' | ')} |`
  })
}

function formatCells({ scenario: { title }, mode, observed }: Row): string[] {
  const arp = observed.arpMs === null ? '' : `, ARP ${observed.arpMs} ms`
  return [title, mode, `${observed.maxGapMs} ms${arp}`, formatLosses(observed)]
}

/** Returns the titles of the failure scenarios that have no table row in the document. */
export function findUndocumentedScenarios(doc: string, scenarios: readonly FailureScenario[]): string[] {
  return scenarios.map(({ title }) => title).filter((title) => !doc.includes(`\n| ${title} |`))
}
