// SPDX-License-Identifier: Apache-2.0
/**
 * Compares the measured client impact with the documented limits, and formats the table in
 * docs/dev/failures-measured.md.
 */
import { anchorsOf } from '../rules/links.ts'
import type { Notice, Seen, Way } from './notice.ts'
import type { Promised, Scenario } from './scenarios.ts'

export type Measured = Readonly<{ title: string; seconds: number; notice: Notice }>
type Row = Readonly<{ scenario: Scenario; way: Way; seen: Seen; promised: Promised }>

const BEGIN = '<!-- measured: begin -->'
const END = '<!-- measured: end -->'
const HEAD = `| failure | announced by | longest time without an answer | requests lost | a guide promises | what to do |
|---|---|---|---|---|---|`
/** Interval after which a client retransmits an ARP request. */
const ASKED_AGAIN_MS = 1000

/** Returns one row for each scenario and announcement mode that has a documented limit. */
function rowsOf(scenarios: readonly Scenario[], measured: readonly Measured[]): Row[] {
  return scenarios.flatMap((scenario) => {
    const { title, promised } = scenario
    const notice = measured.find((one) => one.title === title)?.notice
    if (!notice) return []
    const ways = (['Layer 2', 'BGP'] as const).flatMap((way) => (promised[way] ? [[way, promised[way]] as const] : []))
    return ways.map(([way, words]) => ({ scenario, way, seen: notice[way], promised: words }))
  })
}

/** Reports whether the measured client impact is within a limit, scaled by `tolerance`. */
export function isKept({ lost, gapMs, lossMs, arpMs }: Seen, { mostMs }: Promised, tolerance = 1): boolean {
  if (mostMs === null) return true
  if (mostMs === 0) return lost === 0 && (arpMs ?? 0) <= ASKED_AGAIN_MS
  return Math.max(gapMs, lossMs, arpMs ?? 0) <= mostMs * tolerance
}

/** Returns one message for each measurement that exceeds its documented limit. */
export function broken(scenarios: readonly Scenario[], measured: readonly Measured[], tolerance = 1): string[] {
  return rowsOf(scenarios, measured)
    .filter(({ seen, promised }) => !isKept(seen, promised, tolerance))
    .map((row) => `${cellsOf(row).join(', ')}; the limit is ${row.promised.mostMs} ms: ${row.seen.reason}`)
}

function losses({ asked, lost, lossMs }: Seen): string {
  return lost === 0 ? `none of ${asked}` : `${lost} of ${asked}, in ${lossMs} ms`
}

/** Replaces the results table in the Markdown document. Throws if the begin and end markers are missing. */
export function withTable(page: string, head: string, rows: readonly string[]): string {
  const [from, to] = [page.indexOf(BEGIN), page.indexOf(END)]
  if (from < 0 || to < from) throw new Error(`the document must contain ${BEGIN} and ${END}`)
  return `${page.slice(0, from)}${BEGIN}\n${head}\n\n${HEAD}\n${rows.join('\n')}\n${page.slice(to)}`
}

/**
 * Formats the rows of the results table. Only a scenario's first row has the links to its section and to further help.
 */
export function tableRows(scenarios: readonly Scenario[], measured: readonly Measured[]): string[] {
  const rows = rowsOf(scenarios, measured)
  return rows.map((row, index) => {
    const cells = cellsOf(row)
    const isFirst = rows[index - 1]?.scenario !== row.scenario
    return `| ${(isFirst ? cells : ['', ...cells.slice(1, -1), '']).join(' | ')} |`
  })
}

function cellsOf({ scenario: { title, help }, way, seen, promised }: Row): string[] {
  const arp = seen.arpMs === null ? '' : `, ARP ${seen.arpMs} ms`
  return [`[${title}](#${anchorOf(title)})`, way, `${seen.gapMs} ms${arp}`, losses(seen), promised.guide || '–', help]
}

function anchorOf(title: string): string {
  return [...anchorsOf(`## ${title}\n`)].join()
}

/** Returns the titles of the failure scenarios that have no section or no table row in the document. */
export function undescribed(page: string, scenarios: readonly Scenario[]): string[] {
  const isThere = ({ title }: Scenario) => page.includes(`\n## ${title}\n`) && page.includes(`](#${anchorOf(title)})`)
  return scenarios.filter((scenario) => !isThere(scenario)).map(({ title }) => title)
}
