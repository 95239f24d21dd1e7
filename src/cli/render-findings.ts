// SPDX-License-Identifier: Apache-2.0
/**
 * Renders diagnostic findings and their suggested commands for the terminal. Shared by `status`, `doctor` and
 * `explain`.
 */

import { describeCode } from '../findings/catalogue.ts'
import { type Finding, type FindingLayout, layOutFinding, needsAttention } from '../findings/finding.ts'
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

/** Converts a finding to the lines shown in the terminal, with the heading and details that the caller supplies. */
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
  layout: TerminalLayout,
  indent = 2,
): readonly string[] {
  const lines = items.slice(0, MAX_ITEMS).flatMap((item) => renderTerminalFinding(item, layout, indent))

  const omitted = items.length - MAX_ITEMS
  if (omitted > 0) lines.push(`${' '.repeat(indent)}and ${omitted} more; use -o json to list all`)
  return lines
}

function renderTerminalFinding(
  { headline, messages, command, acknowledgeCommand, isInformational }: TerminalFinding,
  { width, paint }: TerminalLayout,
  indent: number,
): readonly string[] {
  const renderCommand = (label: string, commandLine: string) => [
    ' '.repeat(INDENT_COLUMNS) + label,
    ...wrapShellCommand(commandLine, { width, indent: INDENT_COLUMNS + 2 }),
  ]

  const headlineLines = wrapText(sanitizeForTerminal(headline), { width, indent })
  const lines = isInformational ? headlineLines : headlineLines.map((line) => paint('bad', line))

  for (const message of messages) {
    lines.push(...wrapText(sanitizeForTerminal(message), { width, indent: INDENT_COLUMNS }))
  }
  if (command) lines.push(...renderCommand(...command))
  if (acknowledgeCommand) {
    lines.push(...renderCommand('If this is intended, acknowledge the warning:', acknowledgeCommand))
  }
  return lines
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

  const margin = ' '.repeat(indent + 2)
  const maxLength = width - ' \\'.length
  const lines: string[] = []
  let line = ' '.repeat(indent)

  for (const [word] of singleLine.matchAll(SHELL_WORD)) {
    const isFirstWord = line.trim() === ''
    if (isFirstWord) {
      line += word
      continue
    }

    const fitsOnLine = `${line} ${word}`.length <= maxLength
    if (fitsOnLine) {
      line += ` ${word}`
      continue
    }

    lines.push(`${line} \\`)
    line = margin

    // The word starts the new line. A long JSON argument continues on further lines, which need no backslash, because
    // the line breaks are inside its quotes.
    for (const fragment of splitJsonArgument(word)) {
      const hasContent = line !== margin
      if (hasContent && line.length + fragment.length > maxLength) {
        lines.push(line)
        line = margin
      }
      line += fragment
    }
  }

  return [...lines, line]
}

/** Splits a single-quoted JSON object at the places where a line may break. Any other shell word stays whole. */
function splitJsonArgument(word: string): readonly string[] {
  const isQuotedJson = /^'\{[^']*\}'$/.test(word)
  if (!isQuotedJson) return [word]
  return word.match(JSON_FRAGMENT) ?? [word]
}
