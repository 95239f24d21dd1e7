// SPDX-License-Identifier: Apache-2.0

/**
 * Yields each item with the earlier items that it must be compared with, in their order. Two items can conflict only if
 * they have a key in common, such as a pool or a node. The candidates include every such item, and perhaps others.
 */
export function* listConflictCandidates<T>(
  items: readonly T[],
  listKeys: (item: T) => Iterable<unknown>,
): Generator<readonly [later: T, earlier: readonly T[]]> {
  if (items.length < 2) return

  const positionsByKey = new Map<unknown, number[]>()
  for (const [position, item] of items.entries()) {
    const lists = Array.from(listKeys(item), (key) => positionsByKey.getOrInsert(key, []))

    // If most items have many keys in common, taking all earlier items is cheaper than merging the lists.
    const isDense = lists.reduce((sum, { length }) => sum + length, 0) >= position
    const merged = isDense ? null : [...new Set(lists.flat())].toSorted((a, b) => a - b)
    yield [item, merged?.flatMap((index) => items[index] ?? []) ?? items.slice(0, position)]

    for (const positions of lists) positions.push(position)
  }
}
