// SPDX-License-Identifier: Apache-2.0

/** Maximum number of interned strings. Beyond it, interning is not worth the memory, and the table is cleared. */
const MAX_INTERNED_STRINGS = 4096
/** Maximum length of an interned string. Longer strings rarely repeat. */
const MAX_LENGTH = 128

/**
 * Interns strings that occur in thousands of objects, because JSON.parse allocates a new copy of each string longer
 * than ten characters. Property names do not need this, because V8 interns them itself.
 */
export class StringInterner {
  readonly #interned = new Map<string, string>()

  /** Returns the interned copy of a string. Any other value is returned unchanged. */
  intern<T>(value: T): T
  intern(value: unknown): unknown {
    if (typeof value !== 'string' || value.length > MAX_LENGTH) return value
    const existing = this.#interned.get(value)
    if (existing !== undefined) return existing

    if (this.#interned.size >= MAX_INTERNED_STRINGS) this.#interned.clear()
    this.#interned.set(value, value)
    return value
  }
}
