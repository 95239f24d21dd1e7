// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the `explain` response as human-readable text: the result, the suggested fix, and the steps that led to the
 * result.
 */

import type { ExplainFact, ExplainResponse, ExplainStep } from '../../diagnostics/explain-response.ts'
import { compareFindings, type Remediation } from '../../diagnostics/finding.ts'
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
  const { kind, name, summary, isUnhealthy, code, since, at, history, remediation } = response
  const { width, paint } = layout
  // For a healthy Service, `since` is the age of its address, which would read as the duration of the last clause.
  const duration =
    since === null || (code === null && !isUnhealthy) ? '' : ` (for ${formatApproximateAge(since, Date.parse(at))})`
  const [state, ...details] = splitSentences(sanitizeForTerminal(response.headline ?? summary))
  const subject = `${capitalize(kind)} ${name}`
  // A summary calls its object "it". The headline names the object instead.
  const statement = state.startsWith('it ') ? state.replace('it', () => subject) : `${subject}: ${state}`
  const headlines = [`${statement.replace(/\.$/, '')}${duration}`, ...details].map(endSentence)
  // The suggested fix replaces the commands of the errors, and the general advice for the code.
  const findings = response.findings.map((one) => (remediation && one.severity === 'error' ? { ...one, fix: '' } : one))
  const title = paint('title', isUnhealthy ? 'PROBLEMS' : 'NOTES')
  const findingLines = renderTerminalFindings(findings.toSorted(compareFindings).map(toTerminalFinding), layout)
  const parts = [
    headlines
      .flatMap((headline) => wrapText(headline, { width, indent: 0 }))
      .map((line) => paint(isUnhealthy ? 'bad' : 'good', line)),
    ...(findings.length === 0 ? [] : [[title, ...findingLines]]),
    ...(remediation ? [renderRemediation(remediation, layout)] : []),
    ...condenseSteps(response).map((step) => renderStep(step, layout)),
    ...(history.length === 0 ? [] : [renderHistory(response, layout)]),
  ]
  const text = parts.map((lines) => `${lines.join('\n')}\n`).join('\n')
  // The message of a root cause has the advice already.
  if (code === null || section.length === 0 || remediation || response.symptom) return text
  return `${text}\n${renderErrorCodeDocs(code, section, layout)}`
}

/** Joins steps with the same title, and replaces each fact that restates a printed problem by a reference to it. */
function condenseSteps({ steps, findings, code, symptom }: ExplainResponse): readonly ExplainStep[] {
  const printed = new Set<string>(findings.map((finding) => finding.code))
  const errors = findings.filter(({ severity }) => severity === 'error')
  // A root cause replaces the finding that has the response's own code.
  const rootCauses = [...new Set(errors.map((finding) => finding.code))].join(', ')

  const condense = (fact: ExplainFact) => {
    const { restates } = fact
    if (restates === undefined || (restates !== (symptom ?? code) && !printed.has(restates))) return fact

    const codes = printed.has(restates) ? restates : rootCauses
    return { ...fact, text: codes === '' ? 'see the summary above' : `has the problem described above (${codes})` }
  }

  return [...Map.groupBy(steps, ({ title }) => title)].map(([title, group]) => ({
    title,
    facts: group.flatMap(({ facts }) => facts).map(condense),
  }))
}

/** Renders the section of docs/reference/errors.md for an error code as wrapped terminal text. */
export function renderErrorCodeDocs(
  code: string,
  section: readonly string[],
  { width, paint }: TerminalLayout,
): string {
  const paragraphs = section.map((text) => {
    if (text.startsWith('```')) return text.replaceAll(/^/gm, '  ')
    if (/^[-|] /.test(text)) {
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
  const mark = ok === null ? ' ' : paint(ok ? 'good' : 'bad', ok ? '✓' : '✗')
  const content = sanitizeForTerminal(subject === '' ? text : `${subject}: ${text}`)
  return wrapText(content, { width, indent: 4 }).map((line, at) => (at === 0 ? `  ${mark} ${line.trimStart()}` : line))
}

function renderHistory({ history }: ExplainResponse, { width, paint }: TerminalLayout): readonly string[] {
  const lines = history.flatMap(({ at, message }) => {
    return wrapText(`${formatTime(at)}  ${sanitizeForTerminal(message)}`, { width, indent: 2 })
  })
  return [paint('title', 'HISTORY'), ...lines]
}
