// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { asRecord, getNestedField, getNestedList, getNestedString } from './unstructured.ts'

const OBJECT: unknown = JSON.parse('{"a": {"b": "text", "c": ["x"], "d": 7, "e": null}, "__proto__": {"b": "own"}}')

const PATH_CASES: readonly Readonly<{ name: string; path: readonly string[]; expected: unknown }>[] = [
  { name: 'returns the object itself for an empty path', path: [], expected: OBJECT },
  { name: 'returns a nested field', path: ['a', 'b'], expected: 'text' },
  { name: 'returns undefined for a missing field', path: ['a', 'z'], expected: undefined },
  { name: 'does not descend into a string', path: ['a', 'b', 'length'], expected: undefined },
  { name: 'does not descend into an array', path: ['a', 'c', '0'], expected: undefined },
  { name: 'does not descend into null', path: ['a', 'e', 'x'], expected: undefined },
  { name: 'ignores properties inherited from Object.prototype', path: ['a', 'toString'], expected: undefined },
  { name: 'reads __proto__ as an ordinary key', path: ['__proto__', 'b'], expected: 'own' },
]
for (const { name, path, expected } of PATH_CASES) {
  test(`when reading a field of an untyped Kubernetes object by path, getNestedField ${name}`, () =>
    assert.deepEqual(getNestedField(OBJECT, ...path), expected))
}

test('the accessors for untyped Kubernetes objects treat a value of the wrong type as absent', () => {
  assert.equal(getNestedString(OBJECT, 'a', 'b'), 'text')
  assert.equal(getNestedString(OBJECT, 'a', 'd'), '')
  assert.deepEqual(getNestedList(OBJECT, 'a', 'c'), ['x'])
  assert.deepEqual(getNestedList(OBJECT, 'a', 'b'), [])
  for (const nonObject of [null, undefined, 'text', 7, ['x']]) assert.deepEqual(asRecord(nonObject), {})
})
