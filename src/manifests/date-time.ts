// SPDX-License-Identifier: Apache-2.0
/** Implements the `date-time` format for the generated validators, because ajv has no formats of its own. */

const DATE_TIME = /^(\d{4}-\d\d-\d\d)T([01]\d|2[0-3]):[0-5]\d:[0-5]\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i

/**
 * Reports whether a string is an RFC 3339 date-time on a day that exists. Date alone would roll February 30 over into
 * March.
 */
export function isDateTime(text: string): boolean {
  const date = DATE_TIME.exec(text)?.[1]
  const day = new Date(`${date}T00:00:00Z`)
  return !Number.isNaN(day.getTime()) && day.toISOString().startsWith(`${date}T`)
}
