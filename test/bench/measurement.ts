// SPDX-License-Identifier: Apache-2.0
/**
 * One benchmark result, where smaller is better. A null `threshold` marks it as informational. Ratios have the unit ''.
 */
export type Measurement = Readonly<{
  name: string
  value: number
  unit: string
  threshold: number | null
  note?: string
}>

/** Signature of the `bench` function that every *.bench.ts file exports. */
export type BenchFunction = () => Promise<readonly Measurement[]>

/** Returns the median of the values (the upper one for an even count), or 0 if there are none. */
export function median(values: readonly number[]): number {
  const sorted = values.toSorted((a, b) => a - b)
  return sorted[Math.floor(sorted.length / 2)] ?? 0
}
