// SPDX-License-Identifier: Apache-2.0
/** Renders the changes that `simulate` has found as Markdown, for a pull request's comment or a job's summary. */

import { sanitizeForTerminal } from '../../lib/text-table.ts'
import { DISRUPTION_TITLES } from './disruption.ts'
import { buildChangeRows } from './render-table.ts'
import type { SimulationResult } from './simulation.ts'
import type { Verdict } from './verdict.ts'

/** GitHub refuses a comment of more than 65,536 characters, and the output has three lists. */
const MAX_LIST_CHARS = 20_000
const MAX_TEXT_CHARS = 1000

/** Yields the verdict, the disruptions with the worst first, all changes, and the assumptions. */
export function* renderSimulationMarkdown(result: SimulationResult, verdict: Verdict): Generator<string> {
  yield `## Load balancer\n\n**${verdict.summary}**\n`

  const disruptions = verdict.disruptions.map(({ type, object, message, allowed }) => {
    const title = allowed ? `${DISRUPTION_TITLES[type]} (allowed)` : `**${DISRUPTION_TITLES[type]}**`
    return `${formatCode(object)} ${title}: ${formatCode(message)}`
  })
  yield formatSection('Disruptions', disruptions)

  const changes = buildChangeRows(result).map(
    ([object = '', what = '', before = '', after = '']) =>
      `${formatCode(object)}, ${what}: ${formatCode(before)} → ${formatCode(after)}`,
  )
  yield formatSection('Changes', changes)

  const assumptions = result.assumptions.map(({ message }) => formatCode(message))
  yield formatSection('Assumptions', assumptions)
}

function formatSection(title: string, items: readonly string[]): string {
  if (items.length === 0) return ''

  let list = ''
  for (const [index, item] of items.entries()) {
    if (list.length + item.length > MAX_LIST_CHARS) {
      list += `- and ${items.length - index} more, which \`-o table\` lists\n`
      break
    }
    list += `- ${item}\n`
  }
  return `\n### ${title}\n\n${list}`
}

/** Formats text as a code span on one line. Only there does GitHub also leave mentions, references and URLs alone. */
function formatCode(text: string): string {
  const shortened = text.length > MAX_TEXT_CHARS ? `${text.slice(0, MAX_TEXT_CHARS).toWellFormed()}…` : text
  const safe = sanitizeForTerminal(shortened)

  // A code span ends only at a run of exactly as many backticks as it starts with (CommonMark §6.1).
  const longestRun = Math.max(0, ...(safe.match(/`+/g) ?? []).map(({ length }) => length))
  const delimiter = '`'.repeat(longestRun + 1)
  const padding = longestRun > 0 || safe === '' ? ' ' : ''
  return `${delimiter}${padding}${safe}${padding}${delimiter}`
}
