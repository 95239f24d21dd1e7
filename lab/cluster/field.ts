// SPDX-License-Identifier: Apache-2.0

/** Returns the value at a path in an unstructured object, or undefined if the path does not exist. */
export function fieldAt(value: unknown, ...path: readonly (string | number)[]): unknown {
  let at = value
  for (const part of path) {
    if (typeof at !== 'object' || at === null) return undefined
    at = Object.getOwnPropertyDescriptor(at, part)?.value
  }
  return at
}
