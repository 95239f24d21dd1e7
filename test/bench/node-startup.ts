// SPDX-License-Identifier: Apache-2.0
/** Provides the baseline for the run time of short commands: the start of Node.js on the same machine. */
import { execFileSync } from 'node:child_process'
import { buildRatio, type Measurement, median } from './measurement.ts'

const ROUNDS = 9

/** Returns the ratio of `ms` to the median time that Node.js needs now to run an empty program. */
export function compareWithNodeStartup(name: string, ms: number, threshold: number): Measurement {
  const timesMs = Array.from({ length: ROUNDS }, () => {
    const startMs = performance.now()
    execFileSync(process.execPath, ['--eval', ''])
    return performance.now() - startMs
  })
  return buildRatio(`${name}, against an empty Node.js program`, { ms, baselineMs: median(timesMs) }, threshold)
}
