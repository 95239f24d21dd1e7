// SPDX-License-Identifier: Apache-2.0
/** Formats names and user-supplied strings for messages. */

import { findClosestMatch } from '../lib/did-you-mean.ts'
import { pluralize } from '../lib/plural.ts'

const MAX_QUOTE_LENGTH = 60
/** Maximum length of a Kubernetes object name. */
const MAX_NAME_LENGTH = 253
const MAX_LIST_ITEMS = 3
/**
 * Maximum number of names searched for a "did you mean" suggestion, so that a list of ten thousand wrong names is still
 * processed quickly.
 */
const MAX_SUGGESTION_CANDIDATES = 100

/** Quotes a user-supplied string for a message, escaping line breaks and truncating it to 60 characters. */
export function quoteUserString(text: string): string {
  return JSON.stringify(text.length > MAX_QUOTE_LENGTH ? `${text.slice(0, MAX_QUOTE_LENGTH)}…` : text)
}

/** Returns a user-supplied name unchanged, or quoted and truncated if it is longer than any valid Kubernetes name. */
export function truncateName(text: string): string {
  return text.length > MAX_NAME_LENGTH ? quoteUserString(text) : text
}

/** The spellings of the kind Service that the CLI accepts before a name, as kubectl does. */
export const SERVICE_KIND_NAMES = ['service', 'services', 'svc']

/**
 * Formats a Service key (`namespace/name`) as an argument of a suggested command. The kind is added if the CLI would
 * otherwise take the namespace for it.
 */
export function formatServiceArgument(key: string): string {
  return SERVICE_KIND_NAMES.some((kind) => key.startsWith(`${kind}/`)) ? `svc/${key}` : key
}

/** Returns the `name` of each object, in order. */
export function getNames(items: Iterable<Readonly<{ name: string }>>): readonly string[] {
  return Array.from(items, ({ name }) => name)
}

/** Formats names as an English list of at most three: `a`, `a and b`, `a, b and c`, or `a, b, c and 4 more`. */
export function formatList(names: readonly string[]): string {
  const shown = names.slice(0, MAX_LIST_ITEMS).map(truncateName)
  if (names.length > MAX_LIST_ITEMS) return `${shown.join(', ')} and ${names.length - MAX_LIST_ITEMS} more`
  if (shown.length < 2) return shown.join('')
  return `${shown.slice(0, -1).join(', ')} and ${shown.at(-1)}`
}

/** Formats names after the noun that agrees with them: `pool a`, or `pools a and b`. */
export function formatNamedList(noun: string, names: readonly string[]): string {
  return `${pluralize(names.length, noun)} ${formatList(names)}`
}

/**
 * Joins at most three clauses, which may contain commas, with a separator such as `; ` or ` or `. Examples: `a; b` and
 * `a; b; c; 4 more`.
 */
export function joinClauses(clauses: readonly string[], separator: string): string {
  const shown = clauses.slice(0, MAX_LIST_ITEMS)
  const omittedCount = clauses.length - MAX_LIST_ITEMS
  if (omittedCount > 0) shown.push(`${omittedCount} more`)
  return shown.join(separator)
}

/**
 * Returns the closing sentences of a message about an unknown `name`: the closest existing name, or else a list of the
 * existing names. `names` must be sorted, and `what` is their kind in the plural.
 */
export function formatDidYouMeanHint(name: string, names: readonly string[], what: string): string {
  const closest = findClosestMatch(name, names.slice(0, MAX_SUGGESTION_CANDIDATES))
  if (closest !== undefined) return `Did you mean ${closest}?`

  return names.length === 0
    ? `No ${what} exist yet. Create one.`
    : `Use one of the available ${what}: ${formatList(names)}.`
}
