// SPDX-License-Identifier: Apache-2.0
/** Formats names and user-supplied strings for messages. */
import { nearest } from '../lib/nearest.ts'

const LONGEST_QUOTE = 60
/** Maximum length of a Kubernetes object name. */
const LONGEST_NAME = 253
const LONGEST_LIST = 3
/**
 * Maximum number of names searched for a "did you mean" suggestion, so that a list of ten thousand wrong names is still
 * processed quickly.
 */
const MOST_CANDIDATES = 100

/** Quotes a user-supplied string for a message, escaping line breaks and truncating it to 60 characters. */
export function quote(text: string): string {
  return JSON.stringify(text.length > LONGEST_QUOTE ? `${text.slice(0, LONGEST_QUOTE)}…` : text)
}

/** Returns a user-supplied name unchanged, or quoted and truncated if it is longer than any valid Kubernetes name. */
export function shorten(text: string): string {
  return text.length > LONGEST_NAME ? quote(text) : text
}

/** Returns the `name` of each object, in order. */
export function namesOf(things: Iterable<Readonly<{ name: string }>>): readonly string[] {
  return Array.from(things, ({ name }) => name)
}

/** Formats names as an English list of at most three: `a`, `a and b`, `a, b and c`, or `a, b, c and 4 more`. */
export function list(names: readonly string[]): string {
  const first = names.slice(0, LONGEST_LIST).map(shorten)
  if (names.length > LONGEST_LIST) return `${first.join(', ')} and ${names.length - LONGEST_LIST} more`
  return first.length < 2 ? first.join('') : `${first.slice(0, -1).join(', ')} and ${first.at(-1)}`
}

/**
 * Joins at most three clauses, which may contain commas, with a separator such as `; ` or ` or `. Examples: `a; b` and
 * `a; b; c; 4 more`.
 */
export function join(clauses: readonly string[], joiner: string): string {
  const rest = clauses.length - LONGEST_LIST
  return [...clauses.slice(0, LONGEST_LIST), ...(rest > 0 ? [`${rest} more`] : [])].join(joiner)
}

/**
 * Returns a hint for an unknown `name`: the closest existing name, or else a list of the existing names. `names` must
 * be sorted.
 */
export function alternatives(name: string, names: readonly string[], what: string): string {
  const close = nearest(name, names.slice(0, MOST_CANDIDATES))
  if (close !== undefined) return `did you mean ${close}?`
  return names.length === 0 ? `there are no ${what}, create one` : `the ${what} there are: ${list(names)}`
}
