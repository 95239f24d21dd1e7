// SPDX-License-Identifier: Apache-2.0

/** Sets an entry as the newest in a size-limited map, and evicts the oldest entry if the map exceeds `maxSize`. */
export function setEvictingOldest<K, V>(
  map: Map<K, V>,
  { key, value, maxSize }: Readonly<{ key: K; value: V; maxSize: number }>,
) {
  // A Map keeps its keys in insertion order, so deleting the key first makes the entry the newest.
  map.delete(key)
  map.set(key, value)
  if (map.size <= maxSize) return

  const [oldest] = map.keys()
  if (oldest !== undefined) map.delete(oldest)
}
