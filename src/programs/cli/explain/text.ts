// SPDX-License-Identifier: Apache-2.0
/**
 * Renders the `explain` response as human-readable text: the result, the suggested fix, and the steps that led to the
 * result.
 */

import type { ExplainDocument, ExplainStep, Fact } from '../../../advice/explain-document.ts'
import type { Remedy } from '../../../advice/finding.ts'
import { printable } from '../../daemon/text-table.ts'
import { commandLines, itemLines, itemOf } from '../finding-text.ts'
import { type Layout, wrapped } from '../layout.ts'
import { roughlySince } from '../peers/elapsed.ts'

/**
 * Renders the output of `metallb explain`. `section` holds the paragraphs of docs/errors.md for the response's error
 * code, if any.
 */
export function textOf(document: ExplainDocument, section: readonly string[], layout: Layout): string {
  const { kind, name, answer, isTrouble, code, since, at, steps, history, remedy } = document
  const { width, paint } = layout
  const duration = since === null ? '' : ` (for ${roughlySince(since, Date.parse(at))})`
  const headline = wrapped(`${kind} ${name}: ${printable(answer)}${duration}`, { width, indent: 0 })
  // The headline already contains the message of the finding with this code, but not its command.
  const others = document.findings.filter((finding) => finding.code !== code || (finding.fix !== '' && !remedy))
  const parts = [
    headline.map((line) => paint(isTrouble ? 'bad' : 'good', line)),
    ...(others.length === 0 ? [] : [[paint('title', 'TO BE MENDED'), ...itemLines(others.map(itemOf), layout)]]),
    ...(remedy ? [remedyLines(remedy, layout)] : []),
    ...steps.map((step) => stepLines(step, layout)),
    ...(history.length === 0 ? [] : [historyLines(document, layout)]),
  ]
  const text = parts.map((lines) => `${lines.join('\n')}\n`).join('\n')
  return code === null || section.length === 0 ? text : `${text}\n${aboutCode(code, section, layout)}`
}

/** Renders the section of docs/errors.md for an error code as wrapped terminal text. */
export function aboutCode(code: string, section: readonly string[], { width, paint }: Layout): string {
  const paragraphs = section.map((text) => {
    if (text.startsWith('```')) return text.replaceAll(/^/gm, '  ')
    if (/^[-|] /.test(text)) {
      const items = itemsOf(text).map((item) => wrapped(item, { width, indent: 4 }))
      return items.map((lines) => `  - ${lines.join('\n').trimStart()}`).join('\n')
    }
    return wrapped(text.replaceAll('\n', ' '), { width, indent: 2 }).join('\n')
  })
  return `${paint('title', `ABOUT ${code}`)}\n${paragraphs.join('\n\n')}\n`
}

/** Returns the items of a Markdown list, or the rows of a Markdown table without its header. */
function itemsOf(text: string): readonly string[] {
  if (text.startsWith('-')) return text.split(/\n(?=- )/).map((item) => item.slice(2).replaceAll(/\n */g, ' '))
  return text
    .split('\n')
    .slice(2)
    .map((row) => row.slice(2, -2).replaceAll(' | ', ': '))
}

/**
 * Renders the suggested fix so that it can be pasted into a shell. Commands are not indented and manifests are not
 * wrapped, because the shell must recognize the heredoc terminator.
 */
function remedyLines({ fix, message }: Remedy, { width, paint }: Layout): readonly string[] {
  const copyable = (line: string) =>
    line.startsWith('kubectl ') ? commandLines(line, { width, indent: 0 }) : printable(line)
  return [
    paint('title', 'WHAT HELPS'),
    ...fix.split('\n').flatMap(copyable),
    ...message.split('\n').flatMap((sentence) => wrapped(printable(sentence), { width, indent: 2 })),
  ]
}

function stepLines({ title, facts }: ExplainStep, layout: Layout): readonly string[] {
  return [layout.paint('title', title.toUpperCase()), ...facts.flatMap((fact) => factLines(fact, layout))]
}

function factLines({ holds, about, text }: Fact, { width, paint }: Layout): readonly string[] {
  const mark = holds === null ? ' ' : paint(holds ? 'good' : 'bad', holds ? '✓' : '✗')
  const words = printable(about === '' ? text : `${about}: ${text}`)
  return wrapped(words, { width, indent: 4 }).map((line, at) => (at === 0 ? `  ${mark} ${line.trimStart()}` : line))
}

function historyLines({ history }: ExplainDocument, { width, paint }: Layout): readonly string[] {
  const lines = history.flatMap(({ at, message }) => {
    return wrapped(`${at.slice(0, 19).replace('T', ' ')}  ${printable(message)}`, { width, indent: 2 })
  })
  return [paint('title', 'WHAT HAPPENED'), ...lines]
}
