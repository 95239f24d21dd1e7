// SPDX-License-Identifier: Apache-2.0
/** Findings and commands for people, the same in `status`, `doctor` and `explain`. */
import { concerned, type Finding, headOf } from '../../advice/finding.ts'
import { printable } from '../daemon/text-table.ts'
import { type Layout, wrapped } from './layout.ts'

/** What needs attention: a headline, which may be '', sentences about it, and a command after its label. */
export type Item = Readonly<{
  head: string
  sentences: readonly string[]
  run?: readonly [label: string, command: string]
}>

/** Of one section or check. If 2,000 things are wrong, the first ones tell why. */
const MOST_ITEMS = 8
const INDENT = 6

/** Returns the finding as people read it. */
export function itemOf(finding: Finding): Item {
  const { message, code, fix } = finding
  const label = concerned(finding, 'Node').length > 0 && !fix.startsWith('kubectl') ? 'run there:' : 'run:'
  return { head: headOf(finding), sentences: [`${message} (${code})`], ...(fix !== '' && { run: [label, fix] }) }
}

/** The lines of the first items; `indent` is that of their headlines. Text from the cluster cannot control the terminal. */
export function itemLines(items: readonly Item[], { width, paint }: Layout, indent = 2): readonly string[] {
  const lines = items
    .slice(0, MOST_ITEMS)
    // Items without a headline come first, or they would seem to belong to the headline above them.
    .toSorted((a, b) => Number(a.head !== '') - Number(b.head !== ''))
    .flatMap(({ head, sentences, run }) => [
      ...(head === '' ? [] : wrapped(printable(head), { width, indent }).map((line) => paint('bad', line))),
      ...sentences.flatMap((sentence) => wrapped(printable(sentence), { width, indent: INDENT })),
      ...(run ? [' '.repeat(INDENT) + run[0], ...commandLines(run[1], { width, indent: INDENT + 2 })] : []),
    ])
  const left = items.length - MOST_ITEMS
  return left > 0 ? [...lines, `${' '.repeat(indent)}and ${left} more: -o json has all`] : lines
}

/** A word of a POSIX shell, with its quotes. */
const WORD = /(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^ ])+/g
/** A piece of JSON after which a line may end: it ends with a comma or a colon outside of strings. */
const PIECE = /(?:"(?:[^"\\]|\\.)*"|[^",:])+[,:]?/g

/**
 * Breaks a command so that a shell reads the same from the copied lines: between words with a backslash, and in quoted
 * JSON between its parts. Any other word stays whole, however long it is.
 */
export function commandLines(
  command: string,
  { width, indent }: Readonly<{ width: number; indent: number }>,
): readonly string[] {
  const whole = ' '.repeat(indent) + printable(command)
  if (whole.length <= width) return [whole]
  const [margin, room] = [' '.repeat(indent + 2), width - ' \\'.length]
  const lines: string[] = []
  let line = ' '.repeat(indent)
  for (const [word] of whole.matchAll(WORD)) {
    if (line.trim() === '') line += word
    else if (line.length + 1 + word.length <= room) line += ` ${word}`
    else {
      lines.push(`${line} \\`)
      line = margin
      for (const piece of (/^'\{[^']*\}'$/.test(word) && word.match(PIECE)) || [word]) {
        if (line !== margin && line.length + piece.length > room) {
          lines.push(line)
          line = margin
        }
        line += piece
      }
    }
  }
  return [...lines, line]
}
