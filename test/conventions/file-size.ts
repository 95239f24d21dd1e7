// SPDX-License-Identifier: Apache-2.0
const MAX_LINES = 400
const MAX_LIB_LINES = 150

/** Matches a block comment that starts a line. The same characters later in a line may be part of a string, such as a glob. */
const LEADING_BLOCK_COMMENT = /^[ \t]*\/\*[\s\S]*?\*\//gm

/**
 * Checks that a hand-written TypeScript or C file does not have too many lines of code, and returns one message if it does.
 * Comments and blank lines are not counted (docs/dev/decisions/0026-file-size-limit.md).
 */
export function checkFileLength(path: string, source: string): string[] {
  const limit = path.startsWith('src/lib/') ? MAX_LIB_LINES : MAX_LINES
  const lines = countCodeLines(source)
  return lines <= limit
    ? []
    : [`has ${lines} lines of code, but the limit is ${limit}: split the file by responsibility`]
}

/** Counts the lines of TypeScript or C source that contain more than white space and comments. */
export function countCodeLines(source: string): number {
  const lines = source.replaceAll(LEADING_BLOCK_COMMENT, '').split('\n')
  return lines.filter((line) => !/^\s*(?:\/\/|$)/.test(line)).length
}
