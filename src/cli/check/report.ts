// SPDX-License-Identifier: Apache-2.0
/** Defines the report that `check` produces and the names of its output formats. */
import { needsAttention } from '../../diagnostics/finding.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { sanitizeForTerminal } from '../../lib/text-table.ts'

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

/** Counts the errors and the unacknowledged warnings in a list of problems. */
export function countBySeverity(problems: readonly Problem[]): Readonly<{ errors: number; warnings: number }> {
  const errors = problems.filter(({ severity }) => severity === 'error').length
  return { errors, warnings: problems.filter(needsAttention).length - errors }
}
