// SPDX-License-Identifier: Apache-2.0
/**
 * Implements a sorted map with bigint keys as an immutable weight-balanced tree (Adams 1993, with the parameters 3 and
 * 2 that Hirai and Yamamoto proved sound). Every operation is O(log n), including finding the n-th key and the rank of
 * a key, which is why this is not a heap or a skip list.
 */
export type Tree<V> = Node<V> | null
type Node<V> = Readonly<{ key: bigint; value: V; size: number; left: Tree<V>; right: Tree<V> }>
export type Entry<V> = Readonly<{ key: bigint; value: V }>

const DELTA = 3
const RATIO = 2

/** Returns the number of entries in a sorted map. */
export function sizeOf<V>(tree: Tree<V>): number {
  return tree === null ? 0 : tree.size
}

/** Returns a new sorted map in which `key` is set to `value`, whether or not the key existed. */
export function insert<V>(tree: Tree<V>, key: bigint, value: V): Node<V> {
  if (tree === null) return node({ key, value }, null, null)
  if (key === tree.key) return node({ key, value }, tree.left, tree.right)
  return key < tree.key
    ? balance(tree, insert(tree.left, key, value), tree.right)
    : balance(tree, tree.left, insert(tree.right, key, value))
}

/** Returns a sorted map without `key`. Returns the identical map if the key did not exist. */
export function remove<V>(tree: Tree<V>, key: bigint): Tree<V> {
  if (tree === null) return null
  if (key === tree.key) return join(tree.left, tree.right)
  if (key < tree.key) {
    const left = remove(tree.left, key)
    return left === tree.left ? tree : balance(tree, left, tree.right)
  }
  const right = remove(tree.right, key)
  return right === tree.right ? tree : balance(tree, tree.left, right)
}

/** Returns the entry with the smallest key, or null if the map is empty. */
export function first<V>(tree: Tree<V>): Entry<V> | null {
  let at = tree
  while (at !== null && at.left !== null) at = at.left
  return at
}

/** Returns the entry with the greatest key that is less than or equal to `key`, or null if there is none. */
export function atOrBefore<V>(tree: Tree<V>, key: bigint): Entry<V> | null {
  let found: Entry<V> | null = null
  for (let at = tree; at !== null; ) {
    if (at.key <= key) {
      found = at
      at = at.right
    } else at = at.left
  }
  return found
}

/** Returns the entry at the zero-based `index` in key order, or null if the index is out of range. */
export function entryAt<V>(tree: Tree<V>, index: number): Entry<V> | null {
  let skip = index
  for (let at = tree; at !== null; ) {
    const left = sizeOf(at.left)
    if (skip === left) return at
    if (skip < left) at = at.left
    else {
      skip -= left + 1
      at = at.right
    }
  }
  return null
}

/** Returns the number of keys in the map that are less than `key`. */
export function rankOf<V>(tree: Tree<V>, key: bigint): number {
  let rank = 0
  for (let at = tree; at !== null; ) {
    if (at.key < key) {
      rank += sizeOf(at.left) + 1
      at = at.right
    } else at = at.left
  }
  return rank
}

/**
 * Returns the first index in [0, count) for which `isPast` is true, or `count` if there is none, using binary search.
 * `isPast` must also be true for all later indexes.
 */
export function firstIndex(count: number, isPast: (index: number) => boolean): number {
  let [low, high] = [0, count]
  while (low < high) {
    const middle = (low + high) >>> 1
    if (isPast(middle)) high = middle
    else low = middle + 1
  }
  return low
}

function node<V>({ key, value }: Entry<V>, left: Tree<V>, right: Tree<V>): Node<V> {
  return { key, value, size: sizeOf(left) + sizeOf(right) + 1, left, right }
}

/** Returns a balanced node after one insertion into or removal from one of its subtrees. */
function balance<V>(entry: Entry<V>, left: Tree<V>, right: Tree<V>): Node<V> {
  const [l, r] = [sizeOf(left), sizeOf(right)]
  if (l + r >= 2) {
    if (right !== null && r > DELTA * l) return rotateLeft(entry, left, right)
    if (left !== null && l > DELTA * r) return rotateRight(entry, left, right)
  }
  return node(entry, left, right)
}

function rotateLeft<V>(entry: Entry<V>, left: Tree<V>, right: Node<V>): Node<V> {
  const inner = right.left
  if (inner === null || sizeOf(inner) < RATIO * sizeOf(right.right))
    return node(right, node(entry, left, inner), right.right)
  return node(inner, node(entry, left, inner.left), node(right, inner.right, right.right))
}

function rotateRight<V>(entry: Entry<V>, left: Node<V>, right: Tree<V>): Node<V> {
  const inner = left.right
  if (inner === null || sizeOf(inner) < RATIO * sizeOf(left.left))
    return node(left, left.left, node(entry, inner, right))
  return node(inner, node(left, left.left, inner.left), node(entry, inner.right, right))
}

/** Joins the two subtrees of a removed node, replacing the node with its in-order successor. */
function join<V>(left: Tree<V>, right: Tree<V>): Tree<V> {
  if (left === null) return right
  const successor = first(right)
  return successor === null ? left : balance(successor, left, remove(right, successor.key))
}
