// SPDX-License-Identifier: Apache-2.0
/** Escapes terminal control characters in output, which often contains untrusted text and may be read on a terminal. */

/**
 * Matches control characters other than newline and tab, and invisible format characters such as bidirectional
 * overrides.
 */
const UNSAFE_CHARACTERS = /[^\n\t\P{Cc}]|[\p{Cf}\u2028\u2029]/gu

/**
 * Replaces terminal control and invisible characters with JSON escapes such as `\u001b`, so that a JSON document keeps
 * its meaning.
 */
export function escapeForTerminal(text: string): string {
  return text.replaceAll(UNSAFE_CHARACTERS, (found) => {
    const units = Array.from({ length: found.length }, (_, at) => found.charCodeAt(at).toString(16).padStart(4, '0'))
    return units.map((unit) => `\\u${unit}`).join('')
  })
}

/**
 * Writes text to stdout or `stream` with terminal control characters escaped. All output goes through this function,
 * except for the CLI's colored output.
 */
export function writeTerminalSafeOutput(text: string, stream: NodeJS.WritableStream = process.stdout): boolean {
  return stream.write(escapeForTerminal(text))
}

/**
 * Makes a daemon ignore write errors on stdout and stderr, for example on a full disk or a closed pipe. Without a
 * listener, Node.js turns them into uncaught exceptions. Both streams stay usable, so logging resumes with the next
 * write.
 */
export function ignoreStdioWriteErrors(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
}
