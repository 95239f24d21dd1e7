// SPDX-License-Identifier: Apache-2.0
/**
 * Determines how long a benchmark measures: shortest with `--brief`, longer by default, and longest in a
 * recorded run. The thresholds are the same at every scale.
 */
export type BenchScale = 'test' | 'bench' | 'record'

const SCALES: readonly BenchScale[] = ['test', 'bench', 'record']
const SCALE_ENV_VAR = 'METALLB_BENCH_SCALE'

/** Returns the environment for a benchmark process that runs at the given scale. */
export function buildBenchEnv(scale: BenchScale): NodeJS.ProcessEnv {
  return { ...process.env, [SCALE_ENV_VAR]: scale }
}

/** Returns the choice for the scale of the current benchmark run, which defaults to `bench`. */
export function selectByScale<T>(choices: Readonly<Record<BenchScale, T>>): T {
  return choices[SCALES.find((scale) => scale === process.env[SCALE_ENV_VAR]) ?? 'bench']
}
