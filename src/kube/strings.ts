// SPDX-License-Identifier: Apache-2.0

/** Maximum number of interned strings. Beyond it, interning is not worth the memory, and the table is cleared. */
const MAX_TEXTS = 4096
/** Maximum length of an interned string. Longer strings rarely repeat. */
const MAX_LENGTH = 128

/**
 * Interns strings that occur in thousands of objects, because JSON.parse allocates a new copy of each string longer
 * than ten characters. Property names do not need this, because V8 interns them itself.
 */
export class Strings {
  readonly #known = new Map<string, string>()

  /** Returns the interned copy of a string. Any other value is returned unchanged. */
  share<T>(value: T): T
  share(value: unknown): unknown {
    if (typeof value !== 'string' || value.length > MAX_LENGTH) return value
    const known = this.#known.get(value)
    if (known !== undefined) return known
    if (this.#known.size >= MAX_TEXTS) this.#known.clear()
    this.#known.set(value, value)
    return value
  }
}
