// SPDX-License-Identifier: Apache-2.0
/**
 * An unvalidated JSON object, such as an API server response. The accessors in this file treat missing fields and
 * fields of the wrong type as absent. They read only own properties, so keys such as `__proto__` have no special
 * meaning.
 */
export type UnstructuredObject = Readonly<Record<string, unknown>>

/** Parses JSON text. Returns undefined if it is invalid. */
export function tryParseJson(text: string): unknown {
  try {
    return JSON.parse(text)
  } catch {
    return undefined
  }
}

/** Reports whether a value is a JSON object, as opposed to an array, null or a primitive. */
export function isRecord(value: unknown): value is UnstructuredObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

/** Returns the value if it is a JSON object, and an empty object otherwise. */
export function asRecord(value: unknown): UnstructuredObject {
  return isRecord(value) ? value : {}
}

/** Returns the value at a key path in unvalidated JSON, or undefined if there is none. */
export function getNestedField(value: unknown, ...path: readonly string[]): unknown {
  let current = value
  for (const key of path) {
    if (!isRecord(current) || !Object.hasOwn(current, key)) return undefined
    current = current[key]
  }
  return current
}

/** Returns the string at a key path in unvalidated JSON, or '' if it is missing or has another type. */
export function getNestedString(value: unknown, ...path: readonly string[]): string {
  const found = getNestedField(value, ...path)
  return typeof found === 'string' ? found : ''
}

/** Returns the array at a key path in unvalidated JSON, or an empty array if it is missing or has another type. */
export function getNestedList(value: unknown, ...path: readonly string[]): readonly unknown[] {
  const found: unknown = getNestedField(value, ...path)
  return Array.isArray(found) ? found : []
}

/** Returns the string-valued entries of an unvalidated JSON object, such as a label map. */
export function toStringMap(value: unknown): Readonly<Record<string, string>> {
  const entries = Object.entries(asRecord(value))
  return Object.fromEntries(entries.filter((entry): entry is [string, string] => typeof entry[1] === 'string'))
}
