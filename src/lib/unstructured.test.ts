// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asRecord, getNestedField, getNestedList, getNestedString } from './unstructured.ts'

const OBJECT: unknown = JSON.parse('{"a": {"b": "text", "c": ["x"], "d": 7, "e": null}, "__proto__": {"b": "own"}}')

const PATH_CASES: readonly [string, readonly string[], unknown][] = [
  ['returns the object itself for an empty path', [], OBJECT],
  ['returns a nested field', ['a', 'b'], 'text'],
  ['returns undefined for a missing field', ['a', 'z'], undefined],
  ['does not descend into a string', ['a', 'b', 'length'], undefined],
  ['does not descend into an array', ['a', 'c', '0'], undefined],
  ['does not descend into null', ['a', 'e', 'x'], undefined],
  ['ignores properties inherited from Object.prototype', ['a', 'toString'], undefined],
  ['reads __proto__ as an ordinary key', ['__proto__', 'b'], 'own'],
]
for (const [name, path, expected] of PATH_CASES) {
  test(`getNestedField ${name}`, () => assert.deepEqual(getNestedField(OBJECT, ...path), expected))
}

test('unstructured accessors treat a value of the wrong type as absent', () => {
  assert.equal(getNestedString(OBJECT, 'a', 'b'), 'text')
  assert.equal(getNestedString(OBJECT, 'a', 'd'), '')
  assert.deepEqual(getNestedList(OBJECT, 'a', 'c'), ['x'])
  assert.deepEqual(getNestedList(OBJECT, 'a', 'b'), [])
  for (const nonObject of [null, undefined, 'text', 7, ['x']]) assert.deepEqual(asRecord(nonObject), {})
})
