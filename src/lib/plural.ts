// SPDX-License-Identifier: Apache-2.0

/** Formats a number with a singular or plural noun, such as `1 warning` or `2 warnings`. */
export function formatPluralizedCount(number: number, singular: string, plural?: string): string {
  if (number === 1) return `${number} ${singular}`

  const regularPlural = singular.endsWith('s') ? `${singular}es` : `${singular}s`
  return `${number} ${plural ?? regularPlural}`
}
