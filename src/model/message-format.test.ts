// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatList, joinClauses, quote, suggestAlternatives } from './message-format.ts'

const LISTS: readonly (readonly [readonly string[], string])[] = [
  [[], ''],
  [['a'], 'a'],
  [['a', 'b'], 'a and b'],
  [['a', 'b', 'c'], 'a, b and c'],
  [['a', 'b', 'c', 'd', 'e'], 'a, b, c and 2 more'],
]
for (const [names, expected] of LISTS) {
  test(`formatList formats a list of ${names.length} names`, () => assert.equal(formatList(names), expected))
}

const CLAUSES: readonly (readonly [readonly string[], string, string])[] = [
  [[], '; ', ''],
  [['a, b', 'c'], '; ', 'a, b; c'],
  [['a', 'b', 'c'], ' or ', 'a or b or c'],
  [['a', 'b', 'c', 'd', 'e'], '; ', 'a; b; c; 2 more'],
]
for (const [clauses, separator, expected] of CLAUSES) {
  test(`joinClauses joins ${clauses.length} clauses with "${separator}"`, () =>
    assert.equal(joinClauses(clauses, separator), expected))
}

const ALTERNATIVES: readonly (readonly [string, readonly string[], string])[] = [
  ['rotuer-1', ['router-1', 'router-2'], 'did you mean router-1?'],
  ['router1', ['router-1'], 'did you mean router-1?'],
  ['node-1.example.com', ['a', 'b'], 'available peers: a and b'],
  ['rotuer-1', ['router-0-x', 'router-1'], 'did you mean router-1?'],
  ['staging-pool', ['testing-pool'], 'available peers: testing-pool'],
  ['x', ['y'], 'available peers: y'],
  ['x', [], 'there are no peers, create one'],
]
for (const [name, known, expected] of ALTERNATIVES) {
  test(`suggestAlternatives returns a hint for ${name} given ${known.join(', ') || 'nothing'}`, () => {
    assert.equal(suggestAlternatives(name, known, 'peers'), expected)
  })
}

test('quote escapes line breaks and truncates long input', () => {
  assert.equal(quote('a\n"b'), '"a\\n\\"b"')
  assert.ok(quote('x'.repeat(10_000)).length < 70)
})

test('formatList keeps a name of maximum length and truncates a longer one', () => {
  const longest = 'a'.repeat(253)
  assert.equal(formatList([longest]), longest)
  assert.ok(formatList(['x'.repeat(10_000), 'b']).length < 80)
})
