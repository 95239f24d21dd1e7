// SPDX-License-Identifier: Apache-2.0
/** Measures what data path probes cost a speaker with 10,000 Services, on a real link. */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import type { DataPathProbeCost } from './data-path-probe-worker.ts'
import type { Measurement } from './measurement.ts'

const NAME = 'data path probes of 10,000 Services'

export async function bench(): Promise<Measurement[]> {
  const stdout = await runScriptInSandbox([join(import.meta.dirname, 'data-path-probe-worker.ts')])
  const { shareOfCore, perSecond, heapBytes, syncCpuMs, reportMs }: DataPathProbeCost = JSON.parse(stdout)
  const note = `${perSecond.toFixed(1)} probes per second, as one of three speakers with BGP`
  return [
    { name: `${NAME}: periodic probes`, value: 100 * shareOfCore, unit: '% of a core', threshold: null, note },
    { name: `${NAME}: heap of the targets`, value: heapBytes / 1e6, unit: 'MB', threshold: 5 },
    { name: `${NAME}: CPU time to compute all targets`, value: syncCpuMs, unit: 'ms', threshold: null },
    { name: `${NAME}: building one report`, value: reportMs, unit: 'ms', threshold: null },
  ]
}
