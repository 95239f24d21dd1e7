// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import {
  countKeysBelow,
  countSortedMapEntries,
  findFloorEntry,
  findMinEntry,
  getSortedMapEntryAt,
  insertSortedMapEntry,
  removeSortedMapEntry,
  type SortedMap,
} from './sorted-map.ts'

const stepArbitrary = fc.tuple(fc.constantFrom('insert', 'remove'), fc.bigInt({ min: 0n, max: 40n }), fc.nat())

test('property: SortedMap behaves like a sorted array after any insertions and removals', async () => {
  await fc.assert(
    fc.property(fc.array(stepArbitrary, { maxLength: 200 }), fc.bigInt({ min: -1n, max: 41n }), (steps, probe) => {
      let tree: SortedMap<number> = null
      const naive = new Map<bigint, number>()

      for (const [operation, key, value] of steps) {
        if (operation === 'insert') {
          tree = insertSortedMapEntry(tree, key, value)
          naive.set(key, value)
        } else {
          tree = removeSortedMapEntry(tree, key)
          naive.delete(key)
        }
        assertBalanced(tree)
      }

      const keys = [...naive.keys()].toSorted((a, b) => (a < b ? -1 : 1))
      assert.equal(countSortedMapEntries(tree), keys.length)
      assert.equal(findMinEntry(tree)?.key, keys[0])
      assert.deepEqual(
        keys.map((_, index) => getSortedMapEntryAt(tree, index)?.key),
        keys,
      )
      assert.equal(getSortedMapEntryAt(tree, keys.length), null)
      assert.equal(getSortedMapEntryAt(tree, -1), null)

      const below = keys.findLast((key) => key <= probe)
      assert.equal(findFloorEntry(tree, probe)?.key, below)
      assert.equal(findFloorEntry(tree, probe)?.value, below === undefined ? undefined : naive.get(below))
      assert.equal(countKeysBelow(tree, probe), keys.filter((key) => key < probe).length)
    }),
  )
})

test('SortedMap has at most 42 levels after 100,000 ascending insertions', () => {
  let tree: SortedMap<null> = null
  for (let key = 0n; key < 100_000n; key++) tree = insertSortedMapEntry(tree, key, null)
  const height = getHeight(tree)
  assert.ok(height <= 42, `${height} levels`) // log(100000) / log(4/3) is the worst case for these weights.
})

test('SortedMap updates leave earlier versions unchanged', () => {
  const before = insertSortedMapEntry(insertSortedMapEntry(null, 1n, 'a'), 2n, 'b')
  insertSortedMapEntry(before, 2n, 'c')
  removeSortedMapEntry(before, 1n)
  assert.deepEqual([getSortedMapEntryAt(before, 0)?.value, getSortedMapEntryAt(before, 1)?.value], ['a', 'b'])
})

test('removing a missing key from a SortedMap returns the same map instance', () => {
  const tree = insertSortedMapEntry(insertSortedMapEntry(null, 1n, null), 3n, null)
  assert.equal(removeSortedMapEntry(tree, 2n), tree)
})

function assertBalanced(tree: SortedMap<unknown>): void {
  if (tree === null) return
  const [l, r] = [countSortedMapEntries(tree.left), countSortedMapEntries(tree.right)]
  assert.equal(tree.size, l + r + 1)
  assert.ok(l + r < 2 || (l <= 3 * r && r <= 3 * l), `unbalanced subtrees of sizes ${l} and ${r}`)
  assertBalanced(tree.left)
  assertBalanced(tree.right)
}

function getHeight(tree: SortedMap<unknown>): number {
  return tree === null ? 0 : 1 + Math.max(getHeight(tree.left), getHeight(tree.right))
}
