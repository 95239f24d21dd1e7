// SPDX-License-Identifier: Apache-2.0
/** Implements the output formats of `check`: text, JSON, SARIF and GitHub Actions annotations. */

import { isAbsolute, sep } from 'node:path'
import { pathToFileURL } from 'node:url'
import { needsAttention } from '../../findings/finding.ts'
import type { Problem } from '../../lib/config-problem.ts'
import { formatPluralizedCount } from '../../lib/plural.ts'
import { sanitizeForTerminal } from '../../lib/text-table.ts'
import { VERSION } from '../../lib/version.ts'
import { formatJsonOutput } from '../exit-codes-and-output.ts'
import {
  type CheckReport,
  countBySeverity,
  formatProblemLine,
  layOutProblem,
  type OutputFormat,
  type ReportFormatter,
} from './report.ts'

export const REPORT_FORMATTERS: Readonly<Record<OutputFormat, ReportFormatter>> = {
  text: formatText,
  json: formatJson,
  sarif: formatSarif,
  github: formatGithub,
}

/** Maximum width of a source excerpt. Longer lines are trimmed to the part around the problem's column. */
const MAX_EXCERPT_COLUMNS = 100
const EXCERPT_LEADING_COLUMNS = 40

/** Formats problems for a person: each with its headline, source line and details, and then a summary. */
function formatText({ problems, objects, skippedDocuments, getSourceLine }: CheckReport): string {
  // Compact JSON has all its problems on one line of megabytes, which must not be searched again for each of them.
  const redactedLines = new Map<string, string | undefined>()
  const getRedactedLine: typeof getSourceLine = (file, line) => {
    const key = `${file}:${line}`
    if (!redactedLines.has(key)) redactedLines.set(key, redactPasswords(getSourceLine(file, line)))
    return redactedLines.get(key)
  }

  const blocks = problems.map((problem) => formatProblemBlock(problem, getRedactedLine))
  const summary = `${formatSummary(problems, objects)}${formatSkippedCount(skippedDocuments)}\n`
  return [...blocks, summary].join('\n')
}

function formatProblemBlock(problem: Problem, getRedactedLine: CheckReport['getSourceLine']): string {
  const { headline, details } = layOutProblem(problem)
  const detailLines = details.map((detail) => `  ${detail}\n`)
  return `${headline}\n${formatExcerpt(problem, getRedactedLine)}${detailLines.join('')}`
}

/** Formats the source line of a problem, with a caret below its column. A line of a Secret is never shown. */
function formatExcerpt(
  { object, file, line, column = 1 }: Problem,
  getRedactedLine: CheckReport['getSourceLine'],
): string {
  if (file === undefined || line === undefined || object.kind === 'Secret') return ''
  const text = getRedactedLine(file, line)
  if (text === undefined) return ''

  // A long line is cut to a window that begins shortly before the problem. `column` counts from 1.
  const problemOffset = column - 1
  const start = text.length <= MAX_EXCERPT_COLUMNS ? 0 : Math.max(0, problemOffset - EXCERPT_LEADING_COLUMNS)
  const end = start + MAX_EXCERPT_COLUMNS
  const leadingEllipsis = start > 0 ? '…' : ''
  const trailingEllipsis = end < text.length ? '…' : ''
  const shown = `${leadingEllipsis}${sanitizeForTerminal(text.slice(start, end))}${trailingEllipsis}`

  const margin = String(line)
  const blankMargin = ' '.repeat(margin.length)
  const caretIndent = ' '.repeat(leadingEllipsis.length + problemOffset - start)
  return `  ${margin} | ${shown}\n  ${blankMargin} | ${caretIndent}^\n`
}

/** Redacts passwords in a source line, because the output is retained in CI logs. */
function redactPasswords(line: string | undefined): string | undefined {
  // This matches the value of `password`, and that of `passwordSecret` unless it is a map, which only names a Secret.
  const secret = /(\bpassword(?:["']?\s*:\s*|Secret["']?\s*:\s*(?=[^\s{])))(.+)/i
  return line?.replace(secret, (_, key: string, rest: string) => key + '*'.repeat(rest.length))
}

function formatSummary(problems: readonly Problem[], objects: number): string {
  const { errors, warnings } = countBySeverity(problems)
  const counts: string[] = []
  if (errors > 0) counts.push(formatPluralizedCount(errors, 'error'))
  if (warnings > 0) counts.push(formatPluralizedCount(warnings, 'warning'))

  const result = counts.length === 0 ? 'no problems' : counts.join(' and ')
  return `${result} in ${formatPluralizedCount(objects, 'object')}`
}

function formatSkippedCount(count: number): string {
  if (count === 0) return ''
  if (count === 1) return ' (skipped 1 document that is not a Kubernetes object)'
  return ` (skipped ${count} documents that are not Kubernetes objects)`
}

/**
 * Formats problems as one JSON object. For a problem without a source position, `file` is '' and `line` and `column`
 * are 0.
 */
function formatJson({ problems }: CheckReport): string {
  const rows = problems.map((problem) => {
    const { severity, object, field, code, message, file = '', line = 0, column = 0, acknowledgedBy } = problem
    return { severity, acknowledgedBy, ...object, field, code, message, file, line, column }
  })
  return formatJsonOutput({ problems: rows, ...countBySeverity(problems) })
}

const SARIF_SCHEMA_URL = 'https://docs.oasis-open.org/sarif/sarif/v2.1.0/os/schemas/sarif-schema-2.1.0.json'

/**
 * Formats problems as a SARIF 2.1.0 (OASIS) log with a single run, for code scanning tools. `rules` lists the reported
 * codes in alphabetical order.
 */
function formatSarif({ problems }: CheckReport): string {
  const codes = [...new Set(problems.map(({ code }) => code))].toSorted()
  const indexes = new Map(codes.map((code, index) => [code, index]))
  const run = {
    tool: { driver: { name: 'metallb', semanticVersion: VERSION, rules: codes.map(toSarifRule) } },
    columnKind: 'utf16CodeUnits', // This is the unit of the reported columns (SARIF §3.14.17).
    results: problems.map((problem) => toSarifResult(problem, indexes.get(problem.code) ?? -1)),
  }

  return formatJsonOutput({ $schema: SARIF_SCHEMA_URL, version: '2.1.0', runs: [run] })
}

function toSarifRule(code: string): object {
  const description = code.replaceAll(/[A-Z]+/g, (letters) => ` ${letters.toLowerCase()}`)
  return {
    id: code,
    shortDescription: { text: description },
    help: { text: `Explained in docs/reference/errors.md under ${code}.` },
  }
}

function toSarifResult(problem: Problem, ruleIndex: number): object {
  const { code, severity, file, line, column } = problem
  const region = line === undefined ? {} : { region: { startLine: line, startColumn: column ?? 1 } }
  const physicalLocation = { artifactLocation: { uri: toSarifUri(file ?? '') }, ...region }

  return {
    ruleId: code,
    ruleIndex,
    level: needsAttention(problem) ? severity : 'note',
    message: { text: formatProblemLine(problem) },
    locations: file === undefined ? [] : [{ physicalLocation }],
  }
}

/**
 * Converts a path to a SARIF artifact URI (SARIF §3.4.3): a relative reference, which the consumer resolves against the
 * checkout, or a file URI.
 */
function toSarifUri(file: string): string {
  if (file === '-') return 'stdin'
  if (isAbsolute(file)) return pathToFileURL(file).href
  return file.split(sep).map(encodeURIComponent).join('/')
}

/**
 * Formats problems as GitHub Actions workflow commands, which appear as annotations on the changed lines. Returns an
 * empty string if there are no problems.
 */
function formatGithub({ problems }: CheckReport): string {
  return problems.map((problem) => `${formatWorkflowCommand(problem)}\n`).join('')
}

function formatWorkflowCommand(problem: Problem): string {
  const { severity, file, line, column, code } = problem
  const properties = Object.entries({ file, line, col: column, title: code })
  const pairs = properties.flatMap(([key, value]) =>
    value === undefined ? [] : `${key}=${escapeWorkflowProperty(String(value))}`,
  )

  const level = needsAttention(problem) ? severity : 'notice'
  const message = escapeWorkflowData(formatProblemLine(problem))
  return `::${level} ${pairs.join(',')}::${message}`
}

/** Escapes the characters that the GitHub Actions runner decodes in the message of a workflow command. */
function escapeWorkflowData(text: string): string {
  return text.replaceAll('%', '%25').replaceAll('\r', '%0D').replaceAll('\n', '%0A')
}

/** Escapes a property value of a workflow command, including the separators `:` and `,`. */
function escapeWorkflowProperty(text: string): string {
  return escapeWorkflowData(text).replaceAll(':', '%3A').replaceAll(',', '%2C')
}
