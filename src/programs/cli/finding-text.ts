// SPDX-License-Identifier: Apache-2.0
/**
 * Renders diagnostic findings and their suggested commands for the terminal. Shared by `status`, `doctor` and
 * `explain`.
 */
import { concerned, type Finding, headOf } from '../../advice/finding.ts'
import { printable } from '../daemon/text-table.ts'
import { type Layout, wrapped } from './layout.ts'

/**
 * A problem as displayed in the terminal: a headline (may be empty), messages that describe it, and an optional labeled
 * command that fixes it.
 */
export type Item = Readonly<{
  head: string
  sentences: readonly string[]
  run?: readonly [label: string, command: string]
}>

/**
 * Maximum number of problems listed per section or check. If 2,000 objects fail, the first few are enough to show the
 * cause.
 */
const MOST_ITEMS = 8
const INDENT = 6

/** Converts a diagnostic finding to the headline, message and suggested command shown in the terminal. */
export function itemOf(finding: Finding): Item {
  const { message, code, fix } = finding
  const label = concerned(finding, 'Node').length > 0 && !fix.startsWith('kubectl') ? 'run there:' : 'run:'
  return { head: headOf(finding), sentences: [`${message} (${code})`], ...(fix !== '' && { run: [label, fix] }) }
}

/**
 * Renders the first `MOST_ITEMS` problems as terminal lines, with headlines indented by `indent` columns. Control
 * characters in text from the cluster are escaped.
 */
export function itemLines(items: readonly Item[], { width, paint }: Layout, indent = 2): readonly string[] {
  const lines = items
    .slice(0, MOST_ITEMS)
    // Items without a headline come first, because they would otherwise appear to belong to the preceding headline.
    .toSorted((a, b) => Number(a.head !== '') - Number(b.head !== ''))
    .flatMap(({ head, sentences, run }) => [
      ...(head === '' ? [] : wrapped(printable(head), { width, indent }).map((line) => paint('bad', line))),
      ...sentences.flatMap((sentence) => wrapped(printable(sentence), { width, indent: INDENT })),
      ...(run ? [' '.repeat(INDENT) + run[0], ...commandLines(run[1], { width, indent: INDENT + 2 })] : []),
    ])
  const left = items.length - MOST_ITEMS
  return left > 0 ? [...lines, `${' '.repeat(indent)}and ${left} more: -o json has all`] : lines
}

/** Matches one POSIX shell word, including its quotes. */
const WORD = /(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^ ])+/g
/** Matches a JSON fragment after which a line may be broken, that is, up to a comma or colon outside of a string. */
const PIECE = /(?:"(?:[^"\\]|\\.)*"|[^",:])+[,:]?/g

/**
 * Wraps a shell command to `width` columns so that it still works when pasted. Lines break between words with a
 * backslash, or between the tokens of a quoted JSON argument. Other words are never split, regardless of their length.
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
