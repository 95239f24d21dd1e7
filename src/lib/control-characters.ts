// SPDX-License-Identifier: Apache-2.0

/**
 * Replaces control characters and invisible formatting, such as a right-to-left override, with spaces. Messages quote
 * annotations, and kubectl prints them to a terminal. `keepsLines` spares the line feeds of a list of problems.
 */
export function replaceControlCharacters(text: string, { keepsLines = false } = {}): string {
  return text
    .toWellFormed()
    .replaceAll(/[\p{Cc}\p{Cf}\u2028\u2029]/gu, (found) => (keepsLines && found === '\n' ? found : ' '))
}
