// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the `explain` response as human-readable text: the result, the suggested fix, and the steps that led to the
 * result.
 */

import type { ExplainFact, ExplainResponse, ExplainStep } from '../../diagnostics/explain-response.ts'
import { compareFindings, type Remediation } from '../../findings/finding.ts'
import { capitalize, endSentence, splitSentences } from '../../lib/sentences.ts'
import { sanitizeForTerminal } from '../../lib/text-table.ts'
import { formatApproximateAge, formatTime } from '../../lib/time-format.ts'
import { renderTerminalFindings, toTerminalFinding, wrapShellCommand } from '../render-findings.ts'
import { type TerminalLayout, wrapText } from '../terminal.ts'

/**
 * Renders the output of `metallb explain`. `section` holds the paragraphs of docs/reference/errors.md for the
 * response's error code, if any.
 */
export function renderExplanation(
  response: ExplainResponse,
  section: readonly string[],
  layout: TerminalLayout,
): string {
  const { code, findings, history, remediation } = response

  const blocks = [renderHeadline(response, layout)]
  if (findings.length > 0) blocks.push(renderFindings(response, layout))
  if (remediation) blocks.push(renderRemediation(remediation, layout))
  for (const step of condenseSteps(response)) blocks.push(renderStep(step, layout))
  if (history.length > 0) blocks.push(renderHistory(response, layout))
  const text = blocks.map((lines) => `${lines.join('\n')}\n`).join('\n')

  // A suggested fix, or the message of a root cause, replaces the general advice for the code.
  const hasSpecificAdvice = Boolean(remediation || response.symptom)
  if (code === null || section.length === 0 || hasSpecificAdvice) return text
  return `${text}\n${renderErrorCodeDocs(code, section, layout)}`
}

/** Renders the state of the object, with each sentence on a new line. */
function renderHeadline(response: ExplainResponse, { width, paint }: TerminalLayout): readonly string[] {
  const { kind, name, summary, isUnhealthy, code, since, at } = response

  // The duration is omitted for a healthy Service. `since` then gives the age of its address, but a reader would take
  // it for the duration of the state in the headline.
  const isHealthy = code === null && !isUnhealthy
  const duration = since === null || isHealthy ? '' : ` (for ${formatApproximateAge(since, Date.parse(at))})`

  // A summary calls its object "it". The headline names the object instead.
  const [state, ...details] = splitSentences(sanitizeForTerminal(response.headline ?? summary))
  const subject = `${capitalize(kind)} ${name}`
  const statement = state.startsWith('it ') ? `${subject} ${state.slice('it '.length)}` : `${subject}: ${state}`

  const sentences = [`${statement.replace(/\.$/, '')}${duration}`, ...details].map(endSentence)
  return sentences
    .flatMap((sentence) => wrapText(sentence, { width, indent: 0 }))
    .map((line) => paint(isUnhealthy ? 'bad' : 'good', line))
}

function renderFindings(
  { findings, remediation, isUnhealthy }: ExplainResponse,
  layout: TerminalLayout,
): readonly string[] {
  // The suggested fix replaces the commands of the errors.
  const items = findings
    .map((finding) => (remediation && finding.severity === 'error' ? { ...finding, fix: '' } : finding))
    .toSorted(compareFindings)
    .map(toTerminalFinding)

  const title = layout.paint('title', isUnhealthy ? 'PROBLEMS' : 'NOTES')
  return [title, ...renderTerminalFindings(items, layout)]
}

/**
 * Joins steps with the same title, and shortens each fact that restates a problem which is already printed above the
 * steps: as a finding, or in the summary. `fact.restates` is the code of that problem.
 */
function condenseSteps({ steps, findings, code, symptom }: ExplainResponse): readonly ExplainStep[] {
  const findingCodes = new Set<string>(findings.map((finding) => finding.code))
  const summaryCode = symptom ?? code
  const errors = findings.filter(({ severity }) => severity === 'error')
  const errorCodes = [...new Set(errors.map((finding) => finding.code))].join(', ')

  const condense = (fact: ExplainFact) => {
    const { restates } = fact
    if (restates === undefined) return fact
    if (findingCodes.has(restates)) return { ...fact, text: formatProblemReference(restates) }
    if (restates !== summaryCode) return fact

    // The fact restates the problem in the summary, and that problem has no finding of its own. If the findings include
    // errors, these errors are the root causes, so the fact refers to them.
    return { ...fact, text: errorCodes === '' ? 'see the summary above' : formatProblemReference(errorCodes) }
  }

  return [...Map.groupBy(steps, ({ title }) => title)].map(([title, group]) => ({
    title,
    facts: group.flatMap(({ facts }) => facts).map(condense),
  }))
}

function formatProblemReference(codes: string): string {
  return `see the problem above (${codes})`
}

/** Renders the section of docs/reference/errors.md for an error code as wrapped terminal text. */
export function renderErrorCodeDocs(
  code: string,
  section: readonly string[],
  { width, paint }: TerminalLayout,
): string {
  const paragraphs = section.map((text) => {
    const isCodeBlock = text.startsWith('```')
    if (isCodeBlock) return text.replaceAll(/^/gm, '  ')

    const isListOrTable = /^[-|] /.test(text)
    if (isListOrTable) {
      const items = parseMarkdownItems(text).map((item) => wrapText(item, { width, indent: 4 }))
      return items.map((lines) => `  - ${lines.join('\n').trimStart()}`).join('\n')
    }

    return wrapText(text.replaceAll('\n', ' '), { width, indent: 2 }).join('\n')
  })

  return `${paint('title', `ABOUT ${code}`)}\n${paragraphs.join('\n\n')}\n`
}

/** Returns the items of a Markdown list, or the rows of a Markdown table without its header. */
function parseMarkdownItems(text: string): readonly string[] {
  if (text.startsWith('-')) return text.split(/\n(?=- )/).map((item) => item.slice(2).replaceAll(/\n */g, ' '))

  const [_header, _separator, ...rows] = text.split('\n')
  return rows.map((row) => row.slice('| '.length, -' |'.length).replaceAll(' | ', ': '))
}

/**
 * Renders the suggested fix so that it can be pasted into a shell. Commands are not indented and manifests are not
 * wrapped, because the shell must recognize the heredoc terminator.
 */
function renderRemediation({ fix, message }: Remediation, { width, paint }: TerminalLayout): readonly string[] {
  const renderFixLine = (line: string) =>
    line.startsWith('kubectl ') ? wrapShellCommand(line, { width, indent: 0 }) : sanitizeForTerminal(line)
  return [
    paint('title', 'SUGGESTED FIX'),
    ...fix.split('\n').flatMap(renderFixLine),
    ...message.split('\n').flatMap((messageLine) => wrapText(sanitizeForTerminal(messageLine), { width, indent: 2 })),
  ]
}

function renderStep({ title, facts }: ExplainStep, layout: TerminalLayout): readonly string[] {
  return [layout.paint('title', title.toUpperCase()), ...facts.flatMap((fact) => renderFact(fact, layout))]
}

function renderFact({ ok, subject, text }: ExplainFact, { width, paint }: TerminalLayout): readonly string[] {
  const verdictMark = ok ? paint('good', '✓') : paint('bad', '✗')
  const mark = ok === null ? ' ' : verdictMark

  const content = sanitizeForTerminal(subject === '' ? text : `${subject}: ${text}`)
  const lines = wrapText(content, { width, indent: 4 })
  return lines.map((line, index) => (index === 0 ? `  ${mark} ${line.trimStart()}` : line))
}

function renderHistory({ history }: ExplainResponse, { width, paint }: TerminalLayout): readonly string[] {
  const lines = history.flatMap(({ at, message }) => {
    return wrapText(`${formatTime(at)}  ${sanitizeForTerminal(message)}`, { width, indent: 2 })
  })
  return [paint('title', 'HISTORY'), ...lines]
}
