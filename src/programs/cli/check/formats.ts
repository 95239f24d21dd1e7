// SPDX-License-Identifier: Apache-2.0
/** Implements the output formats of `check`: text, JSON, SARIF and GitHub Actions annotations. */
import { isAbsolute, sep } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Problem } from '../../../lib/problem.ts'
import { VERSION } from '../../../lib/version.ts'
import { printable } from '../../daemon/text-table.ts'
import { json } from '../exit.ts'
import { count } from '../sections.ts'
import { countsOf, type Findings, type Format, type OutputFormat, sentenceOf } from './report.ts'

export const FORMATS: Readonly<Record<OutputFormat, Format>> = {
  text: formatText,
  json: formatJson,
  sarif: formatSarif,
  github: formatGithub,
}

/** Maximum width of a source excerpt. Longer lines are trimmed to the part around the problem's column. */
const WIDTH = 100
const BEFORE = 40

/**
 * Formats problems as human-readable compiler-style diagnostics (`file:line:column`), so that editors can jump to them.
 */
function formatText({ problems, objects, others, lineOf }: Findings): string {
  const blocks = problems.map((problem) => `${headline(problem)}\n${excerpt(problem, lineOf)}`)
  return `${blocks.join('\n')}${blocks.length > 0 ? '\n' : ''}${sum(problems, objects)}${passedOver(others)}\n`
}

function headline(problem: Problem): string {
  const { file, line, column, severity, code } = problem
  const place = [file ?? '', line, column].filter((part) => part !== undefined && part !== '').join(':')
  return `${place === '' ? '' : `${printable(place)}: `}${severity}: ${sentenceOf(problem)} [${code}]`
}

function excerpt({ object, file, line, column = 1 }: Problem, lineOf: Findings['lineOf']): string {
  const whole = file === undefined || line === undefined || object.kind === 'Secret' ? undefined : lineOf(file, line)
  if (whole === undefined) return ''
  const text = masked(whole)
  const start = text.length <= WIDTH ? 0 : Math.max(0, column - 1 - BEFORE)
  const cut = start > 0 ? '…' : ''
  const shown = `${cut}${printable(text.slice(start, start + WIDTH))}${start + WIDTH < text.length ? '…' : ''}`
  const margin = String(line)
  const mark = ' '.repeat(cut.length + column - 1 - start)
  return `  ${margin} | ${shown}\n  ${' '.repeat(margin.length)} | ${mark}^\n`
}

/** Redacts passwords in a source line, because the output is retained in CI logs. */
function masked(line: string): string {
  const secret = /(\bpassword(?:["']?\s*:\s*|Secret["']?\s*:\s*(?=[^\s{])))(.+)/i
  return line.replace(secret, (_, key: string, rest: string) => key + '*'.repeat(rest.length))
}

function sum(problems: readonly Problem[], objects: number): string {
  const { errors, warnings } = countsOf(problems)
  const parts = [count(errors, 'error'), count(warnings, 'warning')].filter((part) => !part.startsWith('0 '))
  return `${parts.length === 0 ? 'no problems' : parts.join(' and ')} in ${count(objects, 'object')}`
}

function passedOver(others: number): string {
  if (others === 0) return ''
  return `; ${others === 1 ? 'a document that is no Kubernetes object was' : `${others} documents that are no Kubernetes objects were`} passed over`
}

/**
 * Formats problems as one JSON object. For a problem without a source position, `file` is '' and `line` and `column`
 * are 0.
 */
function formatJson({ problems }: Findings): string {
  const rows = problems.map(({ severity, object, field, code, message, file = '', line = 0, column = 0 }) => {
    return { severity, ...object, field, code, message, file, line, column }
  })
  return json({ problems: rows, ...countsOf(problems) })
}

const SCHEMA = 'https://docs.oasis-open.org/sarif/sarif/v2.1.0/os/schemas/sarif-schema-2.1.0.json'

/**
 * Formats problems as a SARIF 2.1.0 (OASIS) log with a single run, for code scanning tools. `rules` lists the reported
 * codes in alphabetical order.
 */
function formatSarif({ problems }: Findings): string {
  const codes = [...new Set(problems.map(({ code }) => code))].toSorted()
  const indexes = new Map(codes.map((code, index) => [code, index]))
  const run = {
    tool: { driver: { name: 'metallb', semanticVersion: VERSION, rules: codes.map(ruleOf) } },
    columnKind: 'utf16CodeUnits', // This is the unit of the reported columns (SARIF §3.14.17).
    results: problems.map((problem) => resultOf(problem, indexes.get(problem.code) ?? -1)),
  }
  return json({ $schema: SCHEMA, version: '2.1.0', runs: [run] })
}

function ruleOf(code: string): object {
  const words = code.replaceAll(/[A-Z]+/g, (letters) => ` ${letters.toLowerCase()}`)
  return { id: code, shortDescription: { text: words }, help: { text: `Explained in docs/errors.md under ${code}.` } }
}

function resultOf(problem: Problem, ruleIndex: number): object {
  const { code, severity, file, line, column } = problem
  const region = line === undefined ? {} : { region: { startLine: line, startColumn: column ?? 1 } }
  const physicalLocation = { artifactLocation: { uri: uriOf(file ?? '') }, ...region }
  return {
    ruleId: code,
    ruleIndex,
    level: severity,
    message: { text: sentenceOf(problem) },
    locations: file === undefined ? [] : [{ physicalLocation }],
  }
}

/**
 * Converts a path to a SARIF artifact URI (SARIF §3.4.3): a relative reference, which the consumer resolves against the
 * checkout, or a file URI.
 */
function uriOf(file: string): string {
  if (file === '-') return 'stdin'
  if (isAbsolute(file)) return pathToFileURL(file).href
  return file.split(sep).map(encodeURIComponent).join('/')
}

/**
 * Formats problems as GitHub Actions workflow commands, which appear as annotations on the changed lines. Returns an
 * empty string if there are no problems.
 */
function formatGithub({ problems }: Findings): string {
  return problems.map((problem) => `${commandOf(problem)}\n`).join('')
}

function commandOf(problem: Problem): string {
  const { severity, file, line, column, code } = problem
  const properties = Object.entries({ file, line, col: column, title: code })
  const given = properties.flatMap(([key, value]) => (value === undefined ? [] : `${key}=${property(String(value))}`))
  return `::${severity} ${given.join(',')}::${data(sentenceOf(problem))}`
}

/** Escapes the characters that the GitHub Actions runner decodes in the message of a workflow command. */
function data(text: string): string {
  return text.replaceAll('%', '%25').replaceAll('\r', '%0D').replaceAll('\n', '%0A')
}

/** Escapes a property value of a workflow command, including the separators `:` and `,`. */
function property(text: string): string {
  return data(text).replaceAll(':', '%3A').replaceAll(',', '%2C')
}
