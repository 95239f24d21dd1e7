// SPDX-License-Identifier: Apache-2.0
/** Defines the report that `check` produces and the names of its output formats. */
import { needsAttention } from '../../findings/finding.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { splitSentences } from '../../lib/sentences.ts'
import { sanitizeForTerminal } from '../../lib/text-table.ts'
import { type ConfigPart, getConfigPart } from '../../model/config/config-error-scope.ts'

/** Output formats that `check -o` accepts. */
export const OUTPUT_FORMATS = ['text', 'json', 'sarif', 'github'] as const
export type OutputFormat = (typeof OUTPUT_FORMATS)[number]

/** The result of `metallb check`, which is the input of every output format. */
export type CheckReport = Readonly<{
  /** The problems found, sorted by file, line and column. */
  problems: readonly Problem[]
  /** Number of objects that were checked. */
  objects: number
  /** Number of documents that were skipped because they are not Kubernetes objects. */
  skippedDocuments: number
  /** Returns the text of a line (1-based) of a file. `file` is the name used in problems. */
  getSourceLine(file: string, line: number): string | undefined
}>

/** Function that formats the report of `check` as newline-terminated text. */
export type ReportFormatter = (report: CheckReport) => string

/** Formats a problem's object, field and message as one line, with terminal control characters replaced. */
export function formatProblemLine({ object: { kind, name }, field, message, acknowledgedBy }: Problem): string {
  const subject = [kind, name, field].filter((word) => word !== '').join(' ')
  const text = acknowledgedBy === undefined ? message : `${message} (acknowledged on ${acknowledgedBy})`
  return sanitizeForTerminal(subject === '' ? text : `${subject}: ${text}`)
}

const CONFIG_PART_NAMES: Readonly<Record<ConfigPart, string>> = { pools: 'pool', layer2: 'Layer 2', bgp: 'BGP' }

/**
 * Breaks a problem into lines for the terminal. The headline has the style of a compiler (`file:line:column`), so that
 * editors can jump to it. The details say what the problem affects and what to do, one sentence per line.
 */
export function layOutProblem(problem: Problem): Readonly<{ headline: string; details: readonly string[] }> {
  const { file, line, column, severity, code, object } = problem
  const [heading, ...sentences] = splitSentences(problem.message)

  const position = [file ?? '', line, column].filter((part) => part !== undefined && part !== '').join(':')
  const prefix = position === '' ? '' : `${sanitizeForTerminal(position)}: `
  const headline = `${prefix}${severity}: ${formatProblemLine({ ...problem, message: heading })} [${code}]`

  // A warning blocks nothing, and its message describes its effect.
  const part = severity === 'error' ? getConfigPart(object) : null
  const affects = part
    ? [`Affects: the ${CONFIG_PART_NAMES[part]} configuration, which cannot be applied with this error`]
    : []

  return { headline, details: [...affects, ...sentences.map(sanitizeForTerminal)] }
}

/** Counts the errors and the unacknowledged warnings in a list of problems. */
export function countBySeverity(problems: readonly Problem[]): Readonly<{ errors: number; warnings: number }> {
  const errors = problems.filter(({ severity }) => severity === 'error').length
  return { errors, warnings: problems.filter(needsAttention).length - errors }
}
