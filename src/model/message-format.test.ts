// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatDidYouMeanHint, formatList, joinClauses, quoteUserString } from './message-format.ts'

const LISTS: readonly Readonly<{ names: readonly string[]; expected: string }>[] = [
  { names: [], expected: '' },
  { names: ['a'], expected: 'a' },
  { names: ['a', 'b'], expected: 'a and b' },
  { names: ['a', 'b', 'c'], expected: 'a, b and c' },
  { names: ['a', 'b', 'c', 'd', 'e'], expected: 'a, b, c and 2 more' },
]
for (const { names, expected } of LISTS) {
  test(`formatList formats a list of ${names.length} object names for a message`, () =>
    assert.equal(formatList(names), expected))
}

const CLAUSES: readonly Readonly<{ clauses: readonly string[]; separator: string; expected: string }>[] = [
  { clauses: [], separator: '; ', expected: '' },
  { clauses: ['a, b', 'c'], separator: '; ', expected: 'a, b; c' },
  { clauses: ['a', 'b', 'c'], separator: ' or ', expected: 'a or b or c' },
  { clauses: ['a', 'b', 'c', 'd', 'e'], separator: '; ', expected: 'a; b; c; 2 more' },
]
for (const { clauses, separator, expected } of CLAUSES) {
  test(`joinClauses joins ${clauses.length} clauses of a message with "${separator}"`, () =>
    assert.equal(joinClauses(clauses, separator), expected))
}

const ALTERNATIVES: readonly Readonly<{ name: string; knownNames: readonly string[]; expected: string }>[] = [
  { name: 'rotuer-1', knownNames: ['router-1', 'router-2'], expected: 'Did you mean router-1?' },
  { name: 'router1', knownNames: ['router-1'], expected: 'Did you mean router-1?' },
  { name: 'node-1.example.com', knownNames: ['a', 'b'], expected: 'Use one of the available peers: a and b.' },
  { name: 'rotuer-1', knownNames: ['router-0-x', 'router-1'], expected: 'Did you mean router-1?' },
  { name: 'staging-pool', knownNames: ['testing-pool'], expected: 'Use one of the available peers: testing-pool.' },
  { name: 'x', knownNames: ['y'], expected: 'Use one of the available peers: y.' },
  { name: 'x', knownNames: [], expected: 'No peers exist yet. Create one.' },
]
for (const { name, knownNames, expected } of ALTERNATIVES) {
  test(`formatDidYouMeanHint returns a hint for ${name} given ${knownNames.join(', ') || 'nothing'}`, () => {
    assert.equal(formatDidYouMeanHint(name, knownNames, 'peers'), expected)
  })
}

test('the quoting of user input in messages escapes line breaks and truncates long input', () => {
  assert.equal(quoteUserString('a\n"b'), '"a\\n\\"b"')
  assert.ok(quoteUserString('x'.repeat(10_000)).length < 70)
})

test('formatList keeps a name of the maximum length in a message and truncates a longer name', () => {
  const longest = 'a'.repeat(253)
  assert.equal(formatList([longest]), longest)
  assert.ok(formatList(['x'.repeat(10_000), 'b']).length < 80)
})
