// SPDX-License-Identifier: Apache-2.0
/**
 * One benchmark result, where smaller is better. It fails the run if it is above its `threshold`, and is only printed if
 * that is null.
 */
export type Measurement = Readonly<{ name: string }> & Figure

/** A measurement without its name. */
export type Figure = Readonly<{ value: number; note?: string } & Bound>

/**
 * No bound may depend on the machine's speed. It applies to a ratio within one run or a count ('' or '%'), to a size, or
 * to a time or rate that the protocol timer named by `timer` sets.
 */
type Bound =
  | { unit: '' | '%' | 'bytes' | 'MB' | 'MiB'; threshold: number | null }
  | { unit: 'ms' | 's' | '/s' | 'kbit/s'; threshold: number; timer: string }
  | { unit: string; threshold: null }

/** A time and the baseline that was measured for it in the same run, in milliseconds. */
export type TimeComparison = Readonly<{ ms: number; baselineMs: number }>

/** Signature of the `bench` function that every *.bench.ts file exports. */
export type BenchFunction = () => Promise<readonly Measurement[]>

const formatMs = (ms: number) => `${ms.toLocaleString('en-US', { maximumSignificantDigits: 3 })} ms`

/** Returns the ratio of a time to its baseline, with both times in the note. */
export function compareTimes({ ms, baselineMs }: TimeComparison, threshold: number | null): Figure {
  return { value: ms / baselineMs, unit: '', threshold, note: `${formatMs(ms)} against ${formatMs(baselineMs)}` }
}

/** Returns the result of `compareTimes` as a measurement. */
export function buildRatio(name: string, times: TimeComparison, threshold: number | null): Measurement {
  return { name, ...compareTimes(times, threshold) }
}

/** Returns the median of the values (the upper one for an even count), or 0 if there are none. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  return sorted[Math.floor(sorted.length / 2)] ?? 0
}
