// SPDX-License-Identifier: Apache-2.0
/**
 * Interns values by key with reference counting, because thousands of routes share a few attribute sets. Unreferenced
 * values are dropped.
 */
import assert from 'node:assert/strict'

export class Interned<T extends Readonly<{ key: string }>> {
  readonly #kept = new Map<string, { readonly value: T; uses: number }>()

  /** Adds a reference to the interned value with the same key and returns it. Interns `value` if there is none. */
  take(value: T): T {
    return this.use(value.key, () => value)
  }

  /** Adds a reference to the interned value with the given key and returns it. Calls `create` if there is none. */
  use(key: string, make: (key: string) => T): T {
    const kept = this.#kept.get(key) ?? { value: make(key), uses: 0 }
    this.#kept.set(key, kept)
    kept.uses++
    return kept.value
  }

  /** Removes one reference to an interned value, and drops the value after the last one. */
  release({ key }: T): void {
    const kept = this.#kept.get(key)
    assert(kept, 'only what was taken can be released')
    if (--kept.uses === 0) this.#kept.delete(key)
  }

  get size(): number {
    return this.#kept.size
  }
}
