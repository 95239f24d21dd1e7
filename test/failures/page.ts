// SPDX-License-Identifier: Apache-2.0
/** What was measured, judged by what was promised, and as the table of docs/dev/failures-measured.md. */
import { anchorsOf } from '../rules/links.ts'
import type { Notice, Seen, Way } from './notice.ts'
import type { Promised, Scenario } from './scenarios.ts'

export type Measured = Readonly<{ title: string; seconds: number; notice: Notice }>
type Row = Readonly<{ scenario: Scenario; way: Way; seen: Seen; promised: Promised }>

const BEGIN = '<!-- measured: begin -->'
const END = '<!-- measured: end -->'
const HEAD = `| failure | announced by | longest time without an answer | requests lost | a guide promises | what to do |
|---|---|---|---|---|---|`
/** A client asks once more by ARP after so long. */
const ASKED_AGAIN_MS = 1000

/** One for each way about which something is promised. */
function rowsOf(scenarios: readonly Scenario[], measured: readonly Measured[]): Row[] {
  return scenarios.flatMap((scenario) => {
    const { title, promised } = scenario
    const notice = measured.find((one) => one.title === title)?.notice
    if (!notice) return []
    const ways = (['Layer 2', 'BGP'] as const).flatMap((way) => (promised[way] ? [[way, promised[way]] as const] : []))
    return ways.map(([way, words]) => ({ scenario, way, seen: notice[way], promised: words }))
  })
}

/** Whether clients noticed no more than they may, or than `tolerance` times that. */
export function isKept({ lost, gapMs, lossMs, arpMs }: Seen, { mostMs }: Promised, tolerance = 1): boolean {
  if (mostMs === null) return true
  if (mostMs === 0) return lost === 0 && (arpMs ?? 0) <= ASKED_AGAIN_MS
  return Math.max(gapMs, lossMs, arpMs ?? 0) <= mostMs * tolerance
}

/** One line for each promise that was not kept. */
export function broken(scenarios: readonly Scenario[], measured: readonly Measured[], tolerance = 1): string[] {
  return rowsOf(scenarios, measured)
    .filter(({ seen, promised }) => !isKept(seen, promised, tolerance))
    .map((row) => `${cellsOf(row).join(', ')}; allowed are ${row.promised.mostMs} ms: ${row.seen.reason}`)
}

function losses({ asked, lost, lossMs }: Seen): string {
  return lost === 0 ? `none of ${asked}` : `${lost} of ${asked}, in ${lossMs} ms`
}

/** The page with this table in place of its former one. Throws if it has no place for it. */
export function withTable(page: string, head: string, rows: readonly string[]): string {
  const [from, to] = [page.indexOf(BEGIN), page.indexOf(END)]
  if (from < 0 || to < from) throw new Error(`the page needs ${BEGIN} and ${END}`)
  return `${page.slice(0, from)}${BEGIN}\n${head}\n\n${HEAD}\n${rows.join('\n')}\n${page.slice(to)}`
}

/** Lines of the table. The first of a failure has the links to what the page says about it, and to what else there is. */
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

/** Scenarios that the page does not describe, or does not have in its table. */
export function undescribed(page: string, scenarios: readonly Scenario[]): string[] {
  const isThere = ({ title }: Scenario) => page.includes(`\n## ${title}\n`) && page.includes(`](#${anchorOf(title)})`)
  return scenarios.filter((scenario) => !isThere(scenario)).map(({ title }) => title)
}
