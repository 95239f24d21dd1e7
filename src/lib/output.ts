// SPDX-License-Identifier: Apache-2.0
/** What our programs print. Most of it contains texts of strangers, and somebody may read it on a terminal. */

/** Control characters, but not line ends and tabs, and what nobody sees, such as marks of the writing direction. */
const OBEYED = /[^\n\t\P{Cc}]|[\p{Cf}\u2028\u2029]/gu

/** The text without what a terminal obeys. That stands there as in JSON, `\u001b`, so a JSON document means the same. */
export function escaped(text: string): string {
  return text.replaceAll(OBEYED, (found) => {
    const units = Array.from({ length: found.length }, (_, at) => found.charCodeAt(at).toString(16).padStart(4, '0'))
    return units.map((unit) => `\\u${unit}`).join('')
  })
}

/** Writes to standard output or `stream`. Nothing else does, but for the colours of `cli/layout.ts`. */
export function writeText(text: string, stream: NodeJS.WritableStream = process.stdout): boolean {
  return stream.write(escaped(text))
}

/**
 * Makes a daemon drop what it cannot write to standard output or error, for example on a full disk or a closed pipe. Without a
 * listener, Node turns the error into an uncaught exception. Both streams stay usable, so logging resumes with the next write.
 */
export function ignoreOutputErrors(): void {
  for (const stream of [process.stdout, process.stderr]) stream.on('error', () => {})
}
