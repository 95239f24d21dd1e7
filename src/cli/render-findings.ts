// SPDX-License-Identifier: Apache-2.0
/**
 * Renders diagnostic findings and their suggested commands for the terminal. Shared by `status`, `doctor` and
 * `explain`.
 */

import { describeCode } from '../diagnostics/catalogue.ts'
import { type Finding, type FindingLayout, layOutFinding, needsAttention } from '../diagnostics/finding.ts'
import { sanitizeForTerminal } from '../lib/text-table.ts'
import { type TerminalLayout, wrapText } from './terminal.ts'

/** A problem as displayed in the terminal: a headline, the lines below it, and a labeled command that fixes it. */
export type TerminalFinding = Readonly<{
  headline: string
  messages: readonly string[]
  command?: readonly [label: string, command: string]
  /** The command that acknowledges a warning. */
  acknowledgeCommand?: string
  /** Set for notes and acknowledged warnings, which need no attention. */
  isInformational?: true
}>

/**
 * Maximum number of problems listed per section or check. If 2,000 objects fail, the first few are enough to show the
 * cause.
 */
const MAX_ITEMS = 8
const INDENT_COLUMNS = 6

/** Converts a finding to the lines shown in the terminal: what is wrong, what it affects, and what to do. */
export function toTerminalFinding(finding: Finding): TerminalFinding {
  return describeFinding(finding, layOutFinding(finding))
}

/** Like `toTerminalFinding`, for a caller that adds to the finding's lines. */
export function describeFinding(finding: Finding, { heading, affects, details }: FindingLayout): TerminalFinding {
  const { code, fix, acknowledgeCommand } = finding
  const label = describeCode(code).fixRunsOnNode ? 'Run on the node:' : 'Run:'
  return {
    headline: `${formatHeadlinePrefix(finding)}${heading} (${code})`,
    messages: affects === '' ? details : [`Affects: ${affects}`, ...details],
    ...(fix !== '' && { command: [label, fix] }),
    ...(acknowledgeCommand !== undefined && { acknowledgeCommand }),
    ...(!needsAttention(finding) && { isInformational: true }),
  }
}

function formatHeadlinePrefix({ severity, acknowledgedBy }: Finding): string {
  if (severity === 'note') return 'Note: '
  return acknowledgedBy === undefined ? '' : `Acknowledged on ${acknowledgedBy}: `
}

/**
 * Renders the first `MAX_ITEMS` problems as terminal lines, with headlines indented by `indent` columns. Control
 * characters in text from the cluster are escaped.
 */
export function renderTerminalFindings(
  items: readonly TerminalFinding[],
  { width, paint }: TerminalLayout,
  indent = 2,
): readonly string[] {
  const renderCommand = (label: string, command: string) => [
    ' '.repeat(INDENT_COLUMNS) + label,
    ...wrapShellCommand(command, { width, indent: INDENT_COLUMNS + 2 }),
  ]
  const lines = items
    .slice(0, MAX_ITEMS)
    .flatMap(({ headline, messages, command, acknowledgeCommand, isInformational }) => [
      ...wrapText(sanitizeForTerminal(headline), { width, indent }).map((line) =>
        isInformational ? line : paint('bad', line),
      ),
      ...messages.flatMap((message) => wrapText(sanitizeForTerminal(message), { width, indent: INDENT_COLUMNS })),
      ...(command ? renderCommand(...command) : []),
      ...(acknowledgeCommand ? renderCommand('If this is intended, acknowledge the warning:', acknowledgeCommand) : []),
    ])
  const omitted = items.length - MAX_ITEMS
  return omitted > 0 ? [...lines, `${' '.repeat(indent)}and ${omitted} more; use -o json to list all`] : lines
}

/** Matches one POSIX shell word, including its quotes. */
const SHELL_WORD = /(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^ ])+/g
/** Matches a JSON fragment after which a line may be broken, that is, up to a comma or colon outside of a string. */
const JSON_FRAGMENT = /(?:"(?:[^"\\]|\\.)*"|[^",:])+[,:]?/g

/**
 * Wraps a shell command to `width` columns so that it still works when pasted. Lines break between words with a
 * backslash, or between the tokens of a quoted JSON argument. Other words are never split, regardless of their length.
 */
export function wrapShellCommand(
  command: string,
  { width, indent }: Readonly<{ width: number; indent: number }>,
): readonly string[] {
  const singleLine = ' '.repeat(indent) + sanitizeForTerminal(command)
  if (singleLine.length <= width) return [singleLine]
  const [margin, maxLength] = [' '.repeat(indent + 2), width - ' \\'.length]
  const lines: string[] = []
  let line = ' '.repeat(indent)
  for (const [word] of singleLine.matchAll(SHELL_WORD)) {
    if (line.trim() === '') line += word
    else if (line.length + 1 + word.length <= maxLength) line += ` ${word}`
    else {
      lines.push(`${line} \\`)
      line = margin
      for (const fragment of (/^'\{[^']*\}'$/.test(word) && word.match(JSON_FRAGMENT)) || [word]) {
        if (line !== margin && line.length + fragment.length > maxLength) {
          lines.push(line)
          line = margin
        }
        line += fragment
      }
    }
  }
  return [...lines, line]
}
