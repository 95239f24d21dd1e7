// SPDX-License-Identifier: Apache-2.0
/**
 * Determines how long a benchmark measures: shortest with `--brief`, longer by default, and longest in a
 * recorded run. The thresholds are the same at every scale.
 */
export type BenchScale = 'test' | 'bench' | 'record'

const SCALES: readonly BenchScale[] = ['test', 'bench', 'record']
const SCALE_ENV_VAR = 'METALLB_BENCH_SCALE'
const ROWS_ENV_VAR = 'METALLB_BENCH_ROWS'

/**
 * Returns the environment for a benchmark process that runs at the given scale. `rows` is a regular expression for the
 * names of the wanted figures.
 */
export function buildBenchEnv(scale: BenchScale, rows = ''): NodeJS.ProcessEnv {
  return { ...process.env, [SCALE_ENV_VAR]: scale, [ROWS_ENV_VAR]: rows }
}

/** Reports whether the current run wants a figure. A benchmark whose figures depend on each other need not ask. */
export function isRowSelected(name: string): boolean {
  return new RegExp(process.env[ROWS_ENV_VAR] ?? '').test(name)
}

/** Returns the choice for the scale of the current benchmark run, which defaults to `bench`. */
export function selectByScale<T>(choices: Readonly<Record<BenchScale, T>>): T {
  return choices[SCALES.find((scale) => scale === process.env[SCALE_ENV_VAR]) ?? 'bench']
}
