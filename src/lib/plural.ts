// SPDX-License-Identifier: Apache-2.0

/** Returns the form of a word that agrees with `count`. Without `plural`, the word is taken for a regular noun. */
export function pluralize(count: number, singular: string, plural?: string): string {
  if (count === 1) return singular

  const regularPlural = singular.endsWith('s') ? `${singular}es` : `${singular}s`
  return plural ?? regularPlural
}

/** Formats a number with a singular or plural noun, such as `1 warning` or `2 warnings`. */
export function formatPluralizedCount(number: number, singular: string, plural?: string): string {
  return `${number} ${pluralize(number, singular, plural)}`
}
