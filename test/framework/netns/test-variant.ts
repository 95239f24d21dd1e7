// SPDX-License-Identifier: Apache-2.0
/**
 * Lets a test file run the cases of another one with a different setup. Each setup needs its own sandbox, and therefore
 * its own file, which calls `setTestVariant` and then imports the cases dynamically.
 */
let variants: readonly string[] = []

/** Sets the variants of the cases that are imported afterwards. */
export function setTestVariant(...names: readonly string[]): void {
  variants = names
}

/** Returns whether `setTestVariant` has set this variant. */
export function isTestVariant(name: string): boolean {
  return variants.includes(name)
}
