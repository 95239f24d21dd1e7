// SPDX-License-Identifier: Apache-2.0
const MS_PER_UNIT: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3, // U+00B5, micro sign
  μs: 1e-3, // U+03BC, Greek letter mu
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
}

/** Maximum duration in milliseconds: the limit of an int64 of nanoseconds, about 292 years. */
const MAX_DURATION_MS = 2 ** 63 / 1e6
/**
 * Matches one number with its unit. The pattern can split a run of digits in only one way. Otherwise, backtracking over
 * a long run would take minutes. The micro signs are escaped, because a single character beyond Latin-1 makes V8 store
 * the whole bundle with two bytes per character.
 */
const TERM = /(\d+(?:\.\d*)?|\.\d+)(ns|us|\u00b5s|\u03bcs|ms|s|m|h)/y

/**
 * Parses a duration in the syntax of Go's time.ParseDuration (`90s`, `1m30s`, `1.5h`, `-1s`, `0`), which all durations
 * in metallb.io use. Returns milliseconds, or undefined if the text is invalid.
 */
export function parseDuration(text: string): number | undefined {
  const sign = text.startsWith('-') ? -1 : 1
  const terms = /^[+-]/.test(text) ? text.slice(1) : text
  if (terms === '0') return 0

  // TERM is sticky, so each match starts where the previous one ended.
  let totalMs = 0
  TERM.lastIndex = 0
  do {
    const term = TERM.exec(terms)
    if (!term) return undefined
    const [, amount, unit = ''] = term
    totalMs += Number(amount) * (MS_PER_UNIT[unit] ?? 0)
  } while (TERM.lastIndex < terms.length)
  if (totalMs > MAX_DURATION_MS) return undefined

  // Round to whole nanoseconds to remove floating-point errors, and never return -0.
  const roundedMs = Math.round(totalMs * 1e6) / 1e6
  return roundedMs === 0 ? 0 : sign * roundedMs
}
