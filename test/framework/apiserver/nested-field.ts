// SPDX-License-Identifier: Apache-2.0

/** Returns the value at a path in an unstructured object, or undefined if the path does not exist. */
export function getNestedField(value: unknown, ...path: readonly (string | number)[]): unknown {
  let current = value
  for (const part of path) {
    if (typeof current !== 'object' || current === null) return undefined
    current = Object.getOwnPropertyDescriptor(current, part)?.value
  }
  return current
}
