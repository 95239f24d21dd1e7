// SPDX-License-Identifier: Apache-2.0
/** Renders each finding in the web UI as a heading, the affected objects, its advice and a command to copy. */

import type { CodeDocs } from '../diagnostics/ui-status-response.ts'
import { describeCode, type FindingCode } from '../findings/catalogue.ts'
import {
  compareFindings,
  type Finding,
  getAffectedObjectNames,
  layOutFinding,
  needsAttention,
  type Remediation,
} from '../findings/finding.ts'
import { splitSentences } from '../lib/sentences.ts'
import { createElement, createFold, createMutedParagraph, type DomChild } from './dom.ts'
import { buildSelectionHref } from './selection.ts'

const MAX_FINDINGS = 50
const MAX_OBJECTS = 6
/** The kind of selection for each kind of object that `explain` knows. */
const SELECTION_KINDS = new Map(
  Object.entries({ Service: 'service', Node: 'node', BGPPeer: 'peer', IPAddressPool: 'pool' }),
)

/**
 * Renders findings, errors first. If a dry run has produced a `remediation`, it is shown instead of the commands of the
 * errors, as in `explain`. `isServiceSelected` omits the links that offer to explain a Service.
 */
export function renderProblemList(
  findings: readonly Finding[],
  codeDocs: CodeDocs,
  { remediation, isServiceSelected }: Readonly<{ remediation?: Remediation | null; isServiceSelected?: boolean }> = {},
): readonly DomChild[] {
  const shown = findings.toSorted(compareFindings).slice(0, MAX_FINDINGS)
  const lastError = shown.findLast(({ severity }) => severity === 'error')
  // The remediation is shown once: below the last error, or at the top if there is no error.
  const remediationElements = remediation ? renderFix(remediation) : []

  // A Map is needed because a code may come from a condition that anyone wrote. Looking up the code `constructor` in a
  // plain object would find a function.
  const docsByCode = new Map(Object.entries(codeDocs))
  const items = shown.map((finding) => {
    const docs = docsByCode.get(finding.code) ?? []
    const isCoveredByRemediation = remediation && finding.severity === 'error'
    if (!isCoveredByRemediation) return renderProblem(finding, renderCommands(finding, isServiceSelected), docs)

    // The error counts as having a fix, even if the command is displayed below a later error.
    const commands = finding === lastError ? remediationElements : []
    return renderProblem({ ...finding, fix: remediation.fix }, commands, docs)
  })

  const omitted = findings.length - shown.length
  return [
    ...(lastError ? [] : remediationElements),
    ...items,
    omitted > 0
      ? createMutedParagraph(`${omitted} more are not shown. Run kubectl metallb status -o json to list all.`)
      : '',
  ]
}

/** Renders a finding with one sentence per line. `docs` are the paragraphs of errors.md about its code. */
function renderProblem(finding: Finding, commands: readonly DomChild[], docs: readonly string[]): DomChild {
  const { code, acknowledgedBy, concerns = [] } = finding
  const { heading, details } = layOutFinding(finding)
  const { tone, mark } = getFindingStyle(finding)

  const objects = concerns.slice(0, MAX_OBJECTS).map(renderObject)
  const folded = concerns.slice(MAX_OBJECTS).map(renderObject)
  // A message of one sentence says only what is wrong, so the documentation must supply the fix.
  const lacksAdvice = needsAttention(finding) && details.length === 0 && finding.fix === ''

  return createElement(
    'article',
    { class: `problem ${tone}` },
    createElement('h3', {}, `${mark} ${heading}`),
    concerns.length > 0 ? createElement('p', { class: 'objects' }, 'Affects: ', ...objects) : '',
    folded.length > 0
      ? createFold(`${folded.length} more`, [createElement('p', { class: 'objects' }, ...folded)], code)
      : '',
    ...details.map((sentence) => createElement('p', { class: 'sentence' }, sentence)),
    acknowledgedBy === undefined ? '' : createMutedParagraph(`This warning is acknowledged on ${acknowledgedBy}.`),
    ...(lacksAdvice ? docs.map(renderMarkdownParagraph) : []),
    ...commands,
    renderCodeDocs(code, lacksAdvice ? [] : docs),
  )
}

function getFindingStyle(finding: Finding): Readonly<{ tone: string; mark: string }> {
  if (finding.severity === 'error') return { tone: 'bad', mark: '✕' }
  if (needsAttention(finding)) return { tone: 'warn', mark: '!' }
  return { tone: 'quiet', mark: 'Note:' }
}

function renderCodeDocs(code: FindingCode, paragraphs: readonly string[]): DomChild {
  const name = createElement('span', { class: 'number' }, code)
  if (paragraphs.length === 0) return createElement('p', { class: 'faint' }, name)

  const summary = createElement('summary', {}, 'More about ', name)
  return createElement('details', {}, summary, ...paragraphs.map(renderMarkdownParagraph))
}

/** Renders a paragraph, with inline code as `code` elements. Code blocks, tables and lists keep their lines. */
function renderMarkdownParagraph(text: string): DomChild {
  if (/^(?:```|\||- |\d\. )/.test(text)) return createElement('pre', {}, text.replaceAll(/^```.*\n?/gm, ''))

  const parts = text.split('`').map((part, index) => (index % 2 === 0 ? part : createElement('code', {}, part)))
  return createElement('p', { class: 'sentence' }, ...parts)
}

function renderObject(label: string): DomChild {
  const [objectKind = '', name = ''] = label.split(' ')
  const kind = SELECTION_KINDS.get(objectKind)
  return kind ? createElement('a', { href: buildSelectionHref(kind, name) }, label) : createElement('span', {}, label)
}

function renderCommands(finding: Finding, isServiceSelected = false): readonly DomChild[] {
  const { code, fix, acknowledgeCommand } = finding
  const [service] = getAffectedObjectNames(finding, 'Service')
  const fixTitle = describeCode(code).fixRunsOnNode ? 'Suggested fix, to run on the node' : 'Suggested fix'

  const children: DomChild[] = []
  if (fix !== '') children.push(...renderCommand(fixTitle, fix))
  else if (needsAttention(finding) && service && !isServiceSelected) children.push(renderServiceLink(service))
  if (acknowledgeCommand) children.push(...renderCommand('If this is intended, acknowledge it', acknowledgeCommand))
  return children
}

/** Selecting a Service starts a dry run, which may find a command that fixes it. */
function renderServiceLink(service: string): DomChild {
  return createElement('a', { href: buildSelectionHref('service', service) }, `Explain ${service} →`)
}

function renderFix({ message, fix }: Remediation): readonly DomChild[] {
  const sentences = splitSentences(message).map((sentence) => createElement('p', { class: 'caution' }, sentence))
  return [...renderCommand('Suggested fix', fix), ...sentences]
}

function renderCommand(title: string, command: string): readonly DomChild[] {
  const code = createElement('code', {}, command)
  const button = createElement('button', { type: 'button', 'data-key': command }, 'Copy')

  const copy = async () => {
    try {
      await navigator.clipboard.writeText(command)
      button.textContent = 'Copied'
    } catch {
      // A snapshot that is served over plain HTTP has no access to the clipboard.
      getSelection()?.selectAllChildren(code)
      button.textContent = 'Press Ctrl-C'
    }
  }
  button.addEventListener('click', () => void copy())

  return [
    createElement('div', { class: 'command' }, createElement('h4', {}, title), button),
    createElement('pre', {}, code),
  ]
}
