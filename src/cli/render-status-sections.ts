// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the sectioned output of `status` and `fleet status`. Sections with problems come first, and each healthy
 * section is summarized in one line.
 */

import { sanitizeForTerminal } from '../lib/text-table.ts'
import { type CommandOutput, EXIT_CODE } from './exit-codes-and-output.ts'
import { renderTerminalFindings, type TerminalFinding } from './render-findings.ts'
import { type TerminalLayout, wrapText } from './terminal.ts'

/**
 * One titled section of the `status` output. `items` are the problems that need attention, and `rest` are additional
 * informational lines.
 */
export type StatusSection = Readonly<{
  title: string
  summary: string
  items: readonly TerminalFinding[]
  rest?: readonly string[]
}>

const TITLE_WIDTH_COLUMNS = 'CONFIGURATION'.length

/**
 * Renders the headline and sections of a status report, with exit code 1 if any section has a problem. Control
 * characters in text from the cluster are escaped.
 */
export function renderSections(
  headline: string,
  sections: readonly StatusSection[],
  layout: TerminalLayout,
): CommandOutput {
  const { width, paint } = layout
  const problemsFirst = [...sections.filter(hasProblem), ...sections.filter((section) => !hasProblem(section))]

  const lines = problemsFirst.flatMap(({ title, summary, items, rest = [] }) => {
    // The summary is wrapped as a column to the right of the title. On the first line, the title replaces the indent.
    const summaryText = wrapText(summary, { width, indent: TITLE_WIDTH_COLUMNS + 2 })
      .join('\n')
      .trimStart()
    return [
      `${paint('title', title.padEnd(TITLE_WIDTH_COLUMNS))}  ${summaryText}`.trimEnd(),
      ...renderTerminalFindings(items, layout),
      ...rest.map((line) => `  ${sanitizeForTerminal(line)}`),
    ]
  })

  return {
    text: `${[headline, '', ...lines].join('\n')}\n`,
    status: sections.some(hasProblem) ? EXIT_CODE.problemsFound : EXIT_CODE.ok,
  }
}

function hasProblem({ items }: StatusSection): boolean {
  return items.some(({ isInformational }) => !isInformational)
}
