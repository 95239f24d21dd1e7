// SPDX-License-Identifier: Apache-2.0
/** Prints the result of `status`, `doctor` or `explain` in the requested format. */
import { sanitizeForTerminal } from '../lib/text-table.ts'
import type { CommandIo } from './command-context.ts'
import { formatStructuredOutput } from './structured-output.ts'
import { type TerminalLayout, wrapText } from './terminal.ts'

export type DiagnosticOptions = Readonly<{ output: string; verbose?: boolean }>

export type DiagnosticOutput = Readonly<{
  /** The result for the structured formats. */
  response: unknown
  /** The human-readable result, styled with `io.getLayout()`. */
  text: string
  warnings: readonly string[]
}>

/** Reports whether `-v` is given, or `-o wide`, which implies it. */
export function isVerbose({ verbose, output }: DiagnosticOptions): boolean {
  return verbose === true || output === 'wide'
}

/** Prints a result. Warnings precede the text on stdout, but go to stderr if the format is structured. */
export async function printDiagnostics(
  io: CommandIo,
  { response, text, warnings }: DiagnosticOutput,
  format: string,
): Promise<void> {
  const structured = await formatStructuredOutput(response, format)
  if (structured !== null) {
    for (const warning of warnings) io.warn(`Warning: ${warning}`)
    io.write(structured)
    return
  }

  io.writeStyled(renderWarnings(warnings, io.getLayout()) + text)
}

/** Renders warnings as a paragraph that ends with a blank line. Returns '' if there are none. */
export function renderWarnings(warnings: readonly string[], { width, paint }: TerminalLayout): string {
  const lines = warnings.flatMap((warning) =>
    wrapText(sanitizeForTerminal(`Warning: ${warning}`), { width, indent: 0 }),
  )
  if (lines.length === 0) return ''

  const paintedLines = lines.map((line) => paint('bad', line))
  return `${paintedLines.join('\n')}\n\n`
}
