// SPDX-License-Identifier: Apache-2.0
/** Findings and commands for people, the same in `status`, `doctor` and `explain`. */
import { concerned, type Finding, headOf } from '../../advice/finding.ts'
import { printable } from '../daemon/text-table.ts'
import { type Layout, wrapped } from './layout.ts'

/** Of one section or check. If 2,000 things are wrong, the first ones tell why. */
const MOST_FINDINGS = 8
const INDENT = 6

/** The lines of some findings. `head` says what a finding is about; `indent` is that of this first line. */
export function findingLines(
  findings: readonly Finding[],
  { width, paint }: Layout,
  { indent = 2, head = headOf }: Readonly<{ indent?: number; head?: (finding: Finding) => string }> = {},
): readonly string[] {
  const lines = findings.slice(0, MOST_FINDINGS).flatMap((finding) => {
    const { message, code, fix } = finding
    const about = printable(head(finding))
    const where = concerned(finding, 'Node').length > 0 && !fix.startsWith('kubectl') ? ' there' : ''
    return [
      ...(about === '' ? [] : wrapped(about, { width, indent }).map((line) => paint('bad', line))),
      ...wrapped(printable(`${message} (${code})`), { width, indent: INDENT }),
      ...(fix === '' ? [] : [`${' '.repeat(INDENT)}run${where}:`, ...commandLines(fix, { width, indent: INDENT + 2 })]),
    ]
  })
  const left = findings.length - MOST_FINDINGS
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
