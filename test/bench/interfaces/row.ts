// SPDX-License-Identifier: Apache-2.0
/** Defines a row of the benchmark `interfaces`, and the bound on the growth of a cost. */
import { compareTimes, type Figure, median } from '../measurement.ts'

/** One figure, which can be measured without the others. `launcher` is the `metallb` of a fresh bundle. */
export type Row = Readonly<{ name: string; measure: (launcher: string) => Promise<Figure> }>

/** The CPU time of one job, and the size of its output if it has any. */
export type Cost = Readonly<{ cpuMs: number; outputBytes?: number }>

const INPUT_GROWTH = 10
/** A cost may grow by a fifth more than its input or its output. */
const GROWTH_TOLERANCE = 1.2
/** A job whose output does not grow may cost this many times as much with ten times the input. */
export const MAX_GROWTH = GROWTH_TOLERANCE * INPUT_GROWTH

/** Returns how much more a job costs with ten times the input. The bound is 12, unless the output grows more. */
export function compareGrowth(large: Cost, tenTimes: Cost): Figure {
  const outputGrowth = large.outputBytes ? Math.round((tenTimes.outputBytes ?? 0) / large.outputBytes) : 0
  const bound = GROWTH_TOLERANCE * Math.max(INPUT_GROWTH, outputGrowth)
  const figure = compareTimes({ ms: tenTimes.cpuMs, baselineMs: large.cpuMs }, bound)

  if (outputGrowth <= INPUT_GROWTH) return figure
  return { ...figure, note: `${figure.note}, with ${outputGrowth} times the output` }
}

/** A ratio has at least this many rounds, and more while they have used little time, because short runs vary most. */
const MIN_ROUNDS = 3
const MIN_TOTAL_CPU_MS = 4000

/** Returns the ratio of two jobs' median costs. They alternate, so that a change in the machine's speed affects both. */
export async function compareAlternating(
  run: () => Promise<Cost>,
  baseline: () => Promise<Cost>,
  bound: number,
): Promise<Figure> {
  const times: number[] = []
  const baselineTimes: number[] = []
  while (times.length < MIN_ROUNDS || times.reduce((sum, ms) => sum + ms, 0) < MIN_TOTAL_CPU_MS) {
    times.push((await run()).cpuMs)
    baselineTimes.push((await baseline()).cpuMs)
  }

  return compareTimes({ ms: median(times), baselineMs: median(baselineTimes) }, bound)
}

/**
 * Wraps a function so that it runs once for the same arguments, which are compared as JSON. Rows use it to share a
 * server, a file or a run.
 */
export function memoize<Args extends readonly unknown[], Result>(
  compute: (...args: Args) => Result,
): (...args: Args) => Result {
  const entries = new Map<string, Readonly<{ result: Result }>>()
  return (...args) => {
    const key = JSON.stringify(args)
    const entry = entries.get(key) ?? { result: compute(...args) }
    entries.set(key, entry)
    return entry.result
  }
}
