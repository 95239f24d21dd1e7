// SPDX-License-Identifier: Apache-2.0
/**
 * Determines how long a benchmark measures. `make test` must detect a result above twice its threshold, `make bench`
 * one above its threshold, and a recorded run may take longer than either.
 */
export type Extent = 'test' | 'bench' | 'record'

const EXTENTS: readonly Extent[] = ['test', 'bench', 'record']
const VARIABLE = 'METALLB_BENCH_EXTENT'

/** Returns the environment for a benchmark process that runs at the given scale. */
export function measuring(extent: Extent): NodeJS.ProcessEnv {
  return { ...process.env, [VARIABLE]: extent }
}

/** Returns the choice for the scale of the current benchmark run, which defaults to `bench`. */
export function forExtent<T>(choices: Readonly<Record<Extent, T>>): T {
  return choices[EXTENTS.find((extent) => extent === process.env[VARIABLE]) ?? 'bench']
}
