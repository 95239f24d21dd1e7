// SPDX-License-Identifier: Apache-2.0
/**
 * Interns values by key with reference counting, because thousands of routes share a few attribute sets. Unreferenced
 * values are dropped.
 */
import assert from 'node:assert/strict'

export class RefCountedInterner<T extends Readonly<{ key: string }>> {
  readonly #entries = new Map<string, { readonly value: T; refCount: number }>()

  /** Adds a reference to the interned value with the same key and returns it. Interns `value` if there is none. */
  intern(value: T): T {
    return this.internByKey(value.key, () => value)
  }

  /** Adds a reference to the interned value with the given key and returns it. Calls `create` if there is none. */
  internByKey(key: string, create: (key: string) => T): T {
    const entry = this.#entries.getOrInsertComputed(key, () => ({ value: create(key), refCount: 0 }))
    entry.refCount++
    return entry.value
  }

  /** Removes one reference to an interned value, and drops the value after the last one. */
  release({ key }: T): void {
    const entry = this.#entries.get(key)
    assert(entry, 'cannot release a value that is not interned')

    entry.refCount--
    if (entry.refCount === 0) this.#entries.delete(key)
  }

  get size(): number {
    return this.#entries.size
  }
}
