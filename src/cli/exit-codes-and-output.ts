// SPDX-License-Identifier: Apache-2.0
import { OperationalError } from '../lib/errors.ts'

/**
 * Exit codes of the CLI commands. As with `grep` and `diff`, scripts can distinguish a negative result (1) from a
 * failure to run (2).
 */
export const EXIT_CODE = { ok: 0, problemsFound: 1, fatal: 2 } as const

/** The text that a CLI command prints to stdout, and its exit code. */
export type CommandOutput = Readonly<{ text: string; status: number }>

export type UsageErrorKind = { code: 'usage' }

/** Creates the error for invalid command-line arguments. `message` names the argument and what was expected. */
export function createUsageError(message: string): OperationalError<UsageErrorKind> {
  return new OperationalError({ code: 'usage' }, message)
}

/** Formats a value as indented JSON with a trailing newline, for `-o json`. */
export function formatJsonOutput(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`
}

/**
 * Replaces `process.env` with a plain copy. The YAML parser reads the environment for every token, which accounts for a
 * fifth of its run time with the native `process.env`.
 */
export function snapshotProcessEnv(): void {
  process.env = { ...process.env }
}
