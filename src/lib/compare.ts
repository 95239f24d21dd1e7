// SPDX-License-Identifier: Apache-2.0

/** Compares strings by UTF-16 code units, so that the sort order does not depend on the locale. */
export function compareStrings(a: string, b: string): number {
  if (a === b) return 0
  return a < b ? -1 : 1
}
