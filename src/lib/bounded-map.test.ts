// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setEvictingOldest } from './bounded-map.ts'

const CASES: Readonly<{ keys: string; expected: string }>[] = [
  { keys: 'a', expected: 'a0' },
  { keys: 'abc', expected: 'a0 b1 c2' },
  { keys: 'abcd', expected: 'b1 c2 d3' },
  { keys: 'abca', expected: 'b1 c2 a3' },
  { keys: 'abcad', expected: 'c2 a3 d4' },
]
for (const { keys, expected } of CASES) {
  test(`a map bounded to three entries keeps the keys ${expected} after the keys ${keys} are inserted`, () => {
    const map = new Map<string, number>()
    for (const [value, key] of keys.split('').entries()) setEvictingOldest(map, { key, value, maxSize: 3 })
    assert.equal([...map].map((entry) => entry.join('')).join(' '), expected)
  })
}
