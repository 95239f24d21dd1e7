// SPDX-License-Identifier: Apache-2.0
/** Matches a message by its facts, for the tests that must survive a rewording (docs/dev/testing.md). */

const REGEXP_SYNTAX = /[$()*+.?[\\\]^{|}]/g

/**
 * Returns a pattern for a text that has all `facts`, in this order. A fact is a name, a code or at most three words.
 * The pattern ignores case, the punctuation and line breaks between the words of a fact, and all text between two facts.
 * A fact does not match a part of a longer word or number, so `192.0.2.1` does not match `192.0.2.10`.
 * Punctuation ends a word, so `node-1` does match `node-1-b`.
 */
export function mention(...facts: readonly [string, ...string[]]): RegExp {
  return new RegExp(facts.map(buildFactPattern).join('.*'), 'is')
}

function buildFactPattern(fact: string): string {
  const words = fact.replaceAll(REGEXP_SYNTAX, String.raw`\$&`).split(' ')
  const start = /^\w/.test(fact) ? String.raw`\b` : ''
  const end = /\w$/.test(fact) ? String.raw`\b` : ''

  return start + words.join(String.raw`\W+`) + end
}
