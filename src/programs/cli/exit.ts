// SPDX-License-Identifier: Apache-2.0
import { Fault } from '../../lib/fault.ts'
import { writeText } from '../../lib/output.ts'

/**
 * Exit codes of the CLI commands. As with `grep` and `diff`, scripts can distinguish a negative result (1) from a
 * failure to run (2).
 */
export const EXIT = { fine: 0, refused: 1, unusable: 2 } as const

/** The text that a CLI command prints to stdout, and its exit code. */
export type Printout = Readonly<{ text: string; status: number }>

export type UsageFault = { code: 'usage' }

/** Creates the error for invalid command-line arguments. `message` names the argument and what was expected. */
export function usage(message: string): Fault<UsageFault> {
  return new Fault({ code: 'usage' }, message)
}

/** Writes a command's output to stdout and sets the process exit code. */
export function print({ text, status }: Printout): void {
  writeText(text)
  process.exitCode = status
}

/** Formats a value as indented JSON with a trailing newline, for `-o json`. */
export function json(document: unknown): string {
  return `${JSON.stringify(document, null, 2)}\n`
}

/**
 * Replaces `process.env` with a plain copy. The YAML parser reads the environment for every token, which accounts for a
 * fifth of its run time with the native `process.env`.
 */
export function copyEnvironment(): void {
  process.env = { ...process.env }
}
