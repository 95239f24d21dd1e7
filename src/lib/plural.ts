// SPDX-License-Identifier: Apache-2.0

/** Formats a number with a singular or plural noun, such as `1 warning` or `2 warnings`. */
export function formatPluralizedCount(
  number: number,
  singular: string,
  plural = `${singular}${singular.endsWith('s') ? 'es' : 's'}`,
): string {
  return `${number} ${number === 1 ? singular : plural}`
}
