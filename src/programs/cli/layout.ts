// SPDX-License-Identifier: Apache-2.0
/** How text for people is laid out: where its lines end, and what is marked. */
import { styleText } from 'node:util'
import { escaped } from '../../lib/output.ts'
import type { Printout } from './exit.ts'

export type Layout = Readonly<{
  /** Characters in a line. */
  width: number
  /** Marks a text. Without colours it returns the text unchanged, so the text alone must say everything. */
  paint(tone: keyof typeof FORMATS, text: string): string
}>

const FORMATS = { title: 'bold', bad: 'red', good: 'green' } as const
/** For output that is no terminal, and says no width. */
const WIDTH = 80

/**
 * The layout for standard output, with colours if it is a terminal and NO_COLOR is not set. `columns` is the width of a
 * terminal elsewhere, as with `kubectl exec`; 0: there is none.
 */
export function terminalLayout({ columns }: Readonly<{ columns: number }>): Layout {
  const where = columns > 0 ? { validateStream: false } : { stream: process.stdout }
  return {
    width: columns || process.stdout.columns || WIDTH,
    paint: (tone, text) => styleText(FORMATS[tone], text, where),
  }
}

/** Empties the screen, if standard output is one. */
export function clear(): void {
  if (process.stdout.isTTY) process.stdout.write('\u001b[H\u001b[2J\u001b[3J')
}

/** The sequences of `paint`. */
// oxlint-disable-next-line no-control-regex
const PAINTED = /(\u001b\[(?:1|22|3[129])m)/

/** Prints what was laid out, with its colours, and sets the exit status. */
export function show({ text, status }: Printout): void {
  const parts = text.split(PAINTED).map((part, at) => (at % 2 === 0 ? escaped(part) : part))
  process.stdout.write(parts.join(''))
  process.exitCode = status
}

/** The lines of a text that is broken between words; a word that is longer than a line stays whole. */
export function wrapped(text: string, { width, indent }: Readonly<{ width: number; indent: number }>): string[] {
  const lines: string[] = []
  let line = ''
  for (const word of text.split(' ')) {
    if (line !== '' && indent + line.length + 1 + word.length > width) {
      lines.push(line)
      line = word
    } else line += line === '' ? word : ` ${word}`
  }
  return [...lines, line].map((one) => ' '.repeat(indent) + one)
}
