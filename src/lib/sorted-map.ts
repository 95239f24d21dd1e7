// SPDX-License-Identifier: Apache-2.0
/**
 * Implements a sorted map with bigint keys as an immutable weight-balanced tree (Adams 1993, with the parameters 3 and
 * 2 that Hirai and Yamamoto proved sound). Every operation is O(log n), including finding the n-th key and the rank of
 * a key, which is why this is not a heap or a skip list.
 */
export type SortedMap<V> = Node<V> | null
type Node<V> = Readonly<{ key: bigint; value: V; size: number; left: SortedMap<V>; right: SortedMap<V> }>
export type SortedMapEntry<V> = Readonly<{ key: bigint; value: V }>

/** A node is rebalanced when one subtree has more than DELTA times as many entries as the other. */
const DELTA = 3
/** A rotation is double if the inner grandchild has at least RATIO times as many entries as the outer one. */
const RATIO = 2

/** Returns the number of entries in a sorted map. */
export function countSortedMapEntries<V>(tree: SortedMap<V>): number {
  return tree === null ? 0 : tree.size
}

/** Returns a new sorted map in which `key` is set to `value`, whether or not the key existed. */
export function insertSortedMapEntry<V>(tree: SortedMap<V>, key: bigint, value: V): Node<V> {
  if (tree === null) return createNode({ key, value }, null, null)
  if (key === tree.key) return createNode({ key, value }, tree.left, tree.right)
  return key < tree.key
    ? balance(tree, insertSortedMapEntry(tree.left, key, value), tree.right)
    : balance(tree, tree.left, insertSortedMapEntry(tree.right, key, value))
}

/** Returns a sorted map without `key`. Returns the identical map if the key did not exist. */
export function removeSortedMapEntry<V>(tree: SortedMap<V>, key: bigint): SortedMap<V> {
  if (tree === null) return null
  if (key === tree.key) return join(tree.left, tree.right)
  if (key < tree.key) {
    const left = removeSortedMapEntry(tree.left, key)
    return left === tree.left ? tree : balance(tree, left, tree.right)
  }
  const right = removeSortedMapEntry(tree.right, key)
  return right === tree.right ? tree : balance(tree, tree.left, right)
}

/** Returns the entry with the smallest key, or null if the map is empty. */
export function findMinEntry<V>(tree: SortedMap<V>): SortedMapEntry<V> | null {
  let current = tree
  while (current !== null && current.left !== null) current = current.left
  return current
}

/** Returns the entry with the greatest key that is less than or equal to `key`, or null if there is none. */
export function findFloorEntry<V>(tree: SortedMap<V>, key: bigint): SortedMapEntry<V> | null {
  let found: SortedMapEntry<V> | null = null
  let current = tree
  while (current !== null) {
    if (current.key <= key) {
      found = current
      current = current.right
    } else {
      current = current.left
    }
  }
  return found
}

/** Returns the entry at the zero-based `index` in key order, or null if the index is out of range. */
export function getSortedMapEntryAt<V>(tree: SortedMap<V>, index: number): SortedMapEntry<V> | null {
  let indexInSubtree = index
  let current = tree
  while (current !== null) {
    // The entries of the left subtree come first, then the current entry, and then those of the right subtree.
    const leftSize = countSortedMapEntries(current.left)
    if (indexInSubtree === leftSize) return current

    if (indexInSubtree < leftSize) {
      current = current.left
    } else {
      indexInSubtree -= leftSize + 1
      current = current.right
    }
  }
  return null
}

/** Returns the number of keys in the map that are less than `key`. */
export function countKeysBelow<V>(tree: SortedMap<V>, key: bigint): number {
  let rank = 0
  let current = tree
  while (current !== null) {
    if (current.key < key) {
      // The current key and all keys in its left subtree are below `key`.
      rank += countSortedMapEntries(current.left) + 1
      current = current.right
    } else {
      current = current.left
    }
  }
  return rank
}

/**
 * Returns the first index in [0, count) for which `isPast` is true, or `count` if there is none, using binary search.
 * `isPast` must also be true for all later indexes.
 */
export function findIndexByBinarySearch(count: number, isPast: (index: number) => boolean): number {
  let low = 0
  let high = count
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isPast(middle)) high = middle
    else low = middle + 1
  }
  return low
}

function createNode<V>({ key, value }: SortedMapEntry<V>, left: SortedMap<V>, right: SortedMap<V>): Node<V> {
  return { key, value, size: countSortedMapEntries(left) + countSortedMapEntries(right) + 1, left, right }
}

/** Returns a balanced node after one insertion into or removal from one of its subtrees. */
function balance<V>(entry: SortedMapEntry<V>, left: SortedMap<V>, right: SortedMap<V>): Node<V> {
  const leftSize = countSortedMapEntries(left)
  const rightSize = countSortedMapEntries(right)
  if (leftSize + rightSize >= 2) {
    if (right !== null && rightSize > DELTA * leftSize) return rotateLeft(entry, left, right)
    if (left !== null && leftSize > DELTA * rightSize) return rotateRight(entry, left, right)
  }
  return createNode(entry, left, right)
}

/** Builds a balanced node from an entry whose right subtree is too large. */
function rotateLeft<V>(entry: SortedMapEntry<V>, left: SortedMap<V>, right: Node<V>): Node<V> {
  const { left: inner, right: outer } = right

  // In a single rotation, the right child becomes the root.
  if (inner === null || countSortedMapEntries(inner) < RATIO * countSortedMapEntries(outer)) {
    return createNode(right, createNode(entry, left, inner), outer)
  }

  // In a double rotation, the inner grandchild becomes the root.
  return createNode(inner, createNode(entry, left, inner.left), createNode(right, inner.right, outer))
}

/** Builds a balanced node from an entry whose left subtree is too large. */
function rotateRight<V>(entry: SortedMapEntry<V>, left: Node<V>, right: SortedMap<V>): Node<V> {
  const { left: outer, right: inner } = left

  // In a single rotation, the left child becomes the root.
  if (inner === null || countSortedMapEntries(inner) < RATIO * countSortedMapEntries(outer)) {
    return createNode(left, outer, createNode(entry, inner, right))
  }

  // In a double rotation, the inner grandchild becomes the root.
  return createNode(inner, createNode(left, outer, inner.left), createNode(entry, inner.right, right))
}

/** Joins the two subtrees of a removed node, replacing the node with its in-order successor. */
function join<V>(left: SortedMap<V>, right: SortedMap<V>): SortedMap<V> {
  if (left === null) return right

  const successor = findMinEntry(right)
  return successor === null ? left : balance(successor, left, removeSortedMapEntry(right, successor.key))
}
