// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { encodeHex } from '../net/mac-and-hex.ts'
import type { LinkSelection } from '../net/neighbor-fast-path.ts'
import { NativeResponderTable } from './native-responder-table.ts'

const WIDTHS: Readonly<{ name: string; width: number }>[] = [
  { name: 'IPv4', width: 4 },
  { name: 'IPv6', width: 16 },
]

/** Builds one of a small set of addresses that differ in their first byte, their last byte, or both. */
function buildKey(width: number, number: number): Uint8Array {
  const key = new Uint8Array(width)
  key[0] = number >> 4
  key[width - 1] = number & 15
  return key
}
/** Returns a filter key that many addresses share. */
const toFilterKey = (key: Uint8Array) => (key[0] ?? 0) ^ (key.at(-1) ?? 0)

/** Reads the table's arrays as the native addon does. */
function readEntries(table: NativeResponderTable, width: number): [string, LinkSelection][] {
  const { keys, firsts, counts, indexes } = table.getArrays()
  return Array.from(firsts, (first, i) => [
    encodeHex(keys.subarray(i * width, (i + 1) * width)),
    first === 0xffff_ffff ? 'all' : Array.from(indexes.subarray(first, first + (counts[i] ?? 0))),
  ])
}

const linkChoice = fc.oneof(
  fc.constant<LinkSelection>('all'),
  fc.constant(null),
  fc.array(fc.integer({ min: 1, max: 9 }), { maxLength: 3 }),
)

for (const { name, width } of WIDTHS) {
  test(`NativeResponderTable matches a sorted Map after arbitrary changes to ${name} addresses`, async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(fc.integer({ min: 0, max: 255 }), linkChoice), { maxLength: 400 }), (changes) => {
        const table = new NativeResponderTable(width, toFilterKey)
        const map = new Map<string, LinkSelection>()

        for (const [number, to] of changes) {
          const key = buildKey(width, number)
          const text = encodeHex(key)
          assert.deepEqual(table.get(key), map.get(text) ?? null)
          assert.equal(table.set(key, to), to === null ? map.delete(text) : !map.has(text))
          if (to !== null) map.set(text, to)
        }

        const expected = [...map].toSorted(([a], [b]) => (a < b ? -1 : 1))
        assert.deepEqual(readEntries(table, width), expected)
        assert.deepEqual(
          Array.from(table, ([key, where]) => [encodeHex(key), where]),
          expected,
        )
        const numbers = [...map.keys()].map((text) => toFilterKey(Buffer.from(text, 'hex')))
        assert.deepEqual(table.getArrays().filterKeys, Uint32Array.from(numbers).toSorted())
      }),
      { seed: 826 },
    )
  })
}

test('the address table of the native ARP/NDP responder frees interface lists that are no longer used', () => {
  const table = new NativeResponderTable(4, toFilterKey)
  table.set(buildKey(4, 7), [1, 2])
  for (let i = 0; i < 3000; i++) {
    table.set(buildKey(4, 9), [i, i + 1])
    table.getArrays()
  }
  assert.ok(table.getArrays().indexes.length <= 4100)
  assert.deepEqual(readEntries(table, 4), [
    ['00000007', [1, 2]],
    ['00000009', [2999, 3000]],
  ])
})
