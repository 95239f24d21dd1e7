// SPDX-License-Identifier: Apache-2.0
/**
 * Determines how long a benchmark measures. `make test` must detect a result above twice its threshold, `make bench`
 * one above its threshold, and a recorded run may take longer than either.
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
