// SPDX-License-Identifier: Apache-2.0
/** Formats the CLI's terminal output: line width, colors and word wrapping. */
import { styleText } from 'node:util'
import { Help } from 'commander'
import { escapeForTerminal } from '../lib/terminal-escape.ts'

export type TerminalLayout = Readonly<{
  /** Line width in characters. */
  width: number
  /**
   * Applies a text style. Returns the text unchanged if color is disabled, so color must never be the only carrier of
   * information.
   */
  paint(style: keyof typeof TEXT_STYLES, text: string): string
}>

const TEXT_STYLES = { title: 'bold', bad: 'red', good: 'green' } as const
/** Line width used when stdout is not a terminal and no width is given. */
const DEFAULT_WIDTH_COLUMNS = 80

/** Returns the layout of a stream. `columns` is undefined if the stream is not a terminal. */
export function createTerminalLayout({
  columns,
  hasColor,
}: Readonly<{ columns?: number | undefined; hasColor: boolean }>): TerminalLayout {
  return {
    width: columns || DEFAULT_WIDTH_COLUMNS,
    paint: (style, text) => (hasColor ? styleText(TEXT_STYLES[style], text, { validateStream: false }) : text),
  }
}

/** Clears the screen and the scrollback buffer. */
export const CLEAR_SCREEN = '\u001b[H\u001b[2J\u001b[3J'

/** Matches the ANSI escape sequences that `paint` emits. */
// oxlint-disable-next-line no-control-regex
const STYLE_ESCAPE = /(\u001b\[(?:1|22|3[129])m)/

/** Escapes all control characters except the sequences that `paint` emits. */
export function escapeStyledText(text: string): string {
  // The pattern has a capturing group, so the parts at odd indexes are the escape sequences.
  const parts = text.split(STYLE_ESCAPE)
  return parts.map((part, index) => (index % 2 === 0 ? escapeForTerminal(part) : part)).join('')
}

const WRAPPER = Object.assign(new Help(), { minWidthToWrap: 0 })

/** Word-wraps text to `width` columns and indents each line. A word longer than a line is not split. */
export function wrapText(text: string, { width, indent }: Readonly<{ width: number; indent: number }>): string[] {
  const lines = WRAPPER.boxWrap(text.trimStart(), width - indent).split('\n')
  return lines.map((line) => ' '.repeat(indent) + line)
}

/** Writes text to stdout with control characters escaped. Resolves once it is flushed, with false if that failed. */
export function writeAndFlush(text: string): Promise<boolean> {
  return new Promise((resolve) => process.stdout.write(escapeForTerminal(text), (error) => resolve(!error)))
}
