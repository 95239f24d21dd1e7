// SPDX-License-Identifier: Apache-2.0
/** Implements `metallb doctor`, which has the local controller check the installation for known problems. */

import type { CheckResult, Examination } from '../../../advice/examine.ts'
import { concerned, type Finding } from '../../../advice/finding.ts'
import { printable } from '../../daemon/text-table.ts'
import { askController } from '../ask-daemon.ts'
import type { ScreenFlags } from '../asking-flags.ts'
import { EXIT, json, type Printout } from '../exit.ts'
import { itemLines, itemOf } from '../finding-text.ts'
import { type Layout, show, terminalLayout, wrapped } from '../layout.ts'
import { count } from '../sections.ts'

const INDENT = 6
const MORE_ABOUT_SERVICES = 'metallb explain service NAMESPACE/NAME finds the smallest change that helps.'

/**
 * Runs `metallb doctor`. Exits with 0 if there are no problems, 1 if there are any, and 2 if none were found but a
 * check could not run.
 */
export async function main({ output, 'run-dir': runDir, ...flags }: ScreenFlags): Promise<void> {
  const document = await askController<Examination>(runDir, 'doctor')
  const report = reportOf(document, terminalLayout(flags))
  show(output === 'json' ? { ...report, text: json(document) } : report)
}

/**
 * Renders the `doctor` report as human-readable text, with a status mark for each check followed by its findings and
 * their fixes. Also returns the exit code for scripts.
 */
export function reportOf({ findings, checks, remarks = [] }: Examination, layout: Layout): Printout {
  const shown = new Set<Finding>()
  const texts = [...Map.groupBy(checks, ({ group }) => group)].map(([group, own]) => {
    const lines = own.flatMap((check) => linesOf(check, { findings, shown }, layout))
    return [layout.paint('title', group.toUpperCase()), ...lines, ''].join('\n')
  })
  const unknown = checks.filter((check) => check.unknown !== '').length
  const status = findings.length > 0 ? EXIT.refused : unknown > 0 ? EXIT.unusable : EXIT.fine
  const more = findings.some((one) => concerned(one, 'Service').length > 0) ? `${MORE_ABOUT_SERVICES}\n` : ''
  const notes = remarks.flatMap((remark) => wrapped(printable(`Note: ${remark}`), { width: layout.width, indent: 0 }))
  return { text: `${texts.join('\n')}\n${[sumOf(findings.length, unknown), ...notes].join('\n')}\n${more}`, status }
}

function sumOf(found: number, unknown: number): string {
  const mended = found === 0 ? 'Nothing has to be mended' : `${count(found, 'thing has', 'things have')} to be mended`
  const rest = unknown === 0 ? '' : `; ${count(unknown, 'check was', 'checks were')} not possible`
  return `${mended}${rest}.`
}

/**
 * Renders one check. `shown` holds the findings that earlier checks have printed, and this check's findings are added
 * to it.
 */
function linesOf(
  { title, unknown, findings: places }: CheckResult,
  { findings, shown }: Readonly<{ findings: readonly Finding[]; shown: Set<Finding> }>,
  layout: Layout,
): readonly string[] {
  const { width, paint } = layout
  const below = (text: string) => wrapped(printable(text), { width, indent: INDENT })
  if (unknown !== '') return [`  ${paint('bad', '?')} ${title}`, ...below(`not known: ${unknown}`)]
  const own = places.flatMap((at) => findings[at] ?? [])
  if (own.length === 0) return [`  ${paint('good', '✓')} ${title}`]
  const fresh = own.filter((one) => !shown.has(one))
  const earlier = new Set(own.filter((one) => shown.has(one)).map(({ code }) => code))
  for (const one of fresh) shown.add(one)
  return [
    `  ${paint('bad', own.some(({ severity }) => severity === 'error') ? '✗' : '!')} ${title}`,
    ...itemLines(fresh.map(itemOf), layout, INDENT - 2),
    ...(earlier.size > 0 ? below(`see ${[...earlier].join(', ')} above`) : []),
  ]
}
