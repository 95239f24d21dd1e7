// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  groupNamesByValue,
  MAX_GROUPED_STATUS_LIST_CHARS,
  parseNameGroups,
  sanitizeStatusMessage,
} from './group-names-by-value.ts'
import { getNestedString } from './unstructured.ts'

const parse = (groups: readonly unknown[]) =>
  parseNameGroups(groups, 'names', (group) => getNestedString(group, 'reason') || null)
const group = (reasons: readonly (readonly [string, string])[]) =>
  groupNamesByValue(
    reasons.map(([name, reason]) => [name, { reason }]),
    'names',
  )

test('groupNamesByValue puts names with equal values into one entry, in any input order', () => {
  const reasons = [
    ['2001:db8::', 'x'],
    ['b', 'z'],
    ['10.0.0.1', 'x'],
  ] as const
  assert.deepEqual(group(reasons), [
    { reason: 'x', names: ['10.0.0.1', '2001:db8::'] },
    { reason: 'z', names: ['b'] },
  ])
  assert.deepEqual(group(reasons.toReversed()), group(reasons))
  assert.deepEqual(parse(group(reasons)), new Map(reasons))
})

test('groupNamesByValue drops no name when it groups the names of 10,000 Services', () => {
  const reasons = Array.from({ length: 10_000 }, (_, index) => [`some-namespace/some-service-${index}`, 'why'] as const)
  assert.deepEqual(parse(group(reasons)), new Map(reasons))
})

test('groupNamesByValue truncates a list of object names only in the namespace with the most names, regardless of sort order', () => {
  const flood = Array.from({ length: 10_000 }, (_, index) => [`m/${'x'.repeat(58)}${index}`, 'why'] as const)
  const groups = group([...flood, ['a/db', 'first'], ['z/db', 'last']])
  const parsed = parse(groups)
  assert.ok(JSON.stringify(groups).length <= MAX_GROUPED_STATUS_LIST_CHARS && parsed.size > 6000)
  assert.deepEqual([parsed.get('a/db'), parsed.get('z/db')], ['first', 'last'])
})

test('groupNamesByValue produces no more groups of object names than the CRD allows', () => {
  assert.equal(group(Array.from({ length: 3000 }, (_, index) => [`a/${index}`, `${index}`])).length, 2000)
})

test('parseNameGroups skips malformed entries in a grouped list of object names and limits the number of names', () => {
  const malformed = [null, { names: ['a'] }, { reason: 'x', names: [7, '-flag', 'a\nb', 'x'.repeat(254), 'good'] }]
  assert.deepEqual([...parse(malformed)], [['good', 'x']])
  assert.equal(parse([{ reason: 'x', names: Array.from({ length: 30_000 }, (_, index) => `${index}`) }]).size, 20_000)
})

test('sanitizeStatusMessage truncates a message and removes terminal escape characters', () => {
  assert.equal(sanitizeStatusMessage(`\u001b[2J${'x'.repeat(5000)}`), ` [2J${'x'.repeat(996)}`)
})
