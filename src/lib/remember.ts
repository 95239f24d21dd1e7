// SPDX-License-Identifier: Apache-2.0

/** Sets an entry as the newest in a size-limited map, and evicts the oldest entry if the map exceeds `maxSize`. */
export function remember<K, V>(map: Map<K, V>, { key, value, most }: Readonly<{ key: K; value: V; most: number }>) {
  map.delete(key)
  map.set(key, value)
  const [oldest] = map.size > most ? map.keys() : []
  if (oldest !== undefined) map.delete(oldest)
}
