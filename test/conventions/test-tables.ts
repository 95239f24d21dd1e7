// SPDX-License-Identifier: Apache-2.0
import { stripComments } from './strip-comments.ts'

/**
 * Matches a loop that destructures tuples, and captures its indentation and the text after `of` up to the end of its
 * body. This relies on the formatter, which puts the closing brace at the indentation of `for`.
 */
const TUPLE_LOOP = /^(?=( *)for \(const \[[^\n]*?\] of ((?:[^\n]*\n(?=\1[ \])]|\n))*[^\n]*))/gm
const TEST_DECLARATION = /^\s*(?:await (?:t|context)\.)?(?:test|suite|describe|it)\(/m
/** Matches the start of an array literal whose first element is an array literal. */
const TUPLE_LITERALS = String.raw`\[\s*\[`

/**
 * Returns a message for each loop that declares tests from an array of tuple literals. The array may be written in the
 * loop or be a constant of the same file.
 */
export function checkTestTables(_path: string, source: string): string[] {
  const code = stripComments(source)
  return [...code.matchAll(TUPLE_LOOP)]
    .filter(({ 2: loop = '' }) => TEST_DECLARATION.test(loop) && startsWithTupleTable(loop, code))
    .map(({ index }) => code.slice(0, index).split('\n').length)
    .map((line) => `line ${line} declares tests from a table of tuples: use objects such as { name, input, expected }`)
}

/** Reports whether `loop` starts with an array of tuple literals, or with the name of one that `code` declares. */
function startsWithTupleTable(loop: string, code: string): boolean {
  const name = /^\w+(?=\))/.exec(loop)?.[0]
  if (name === undefined) return new RegExp(`^${TUPLE_LITERALS}`).test(loop)
  // The type annotation ends at the first `=` that is not part of `=>`.
  return new RegExp(String.raw`\bconst ${name}\b(?:[^=]|=>)*=\s*${TUPLE_LITERALS}`).test(code)
}
