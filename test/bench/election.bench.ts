// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU time of the L2 election for one speaker with 10,000 Services and 1,000 members. The thresholds are
 * relative to a reference workload in the same run: one hash per Service and member, which MetalLB's election requires.
 */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import type { ElectionCosts } from './election-worker.ts'
import type { Measurement } from './measurement.ts'

/**
 * Each bound is a fraction of the time that computing all election hashes takes. Replanning after a node's death takes
 * milliseconds, so its bounds allow for a garbage collection.
 */
const THRESHOLDS = { taken: 0.005, death: 0.01, checked: 0.02, start: 0.3 }

export async function bench(): Promise<Measurement[]> {
  const [plain, checked] = [await measure('plain'), await measure('checked')]
  const buildMeasurement = (name: string, ms: number, threshold: number): Measurement => {
    const note = `${ms.toFixed(0)} ms; all hashes take ${plain.hashesMs.toFixed(0)} ms`
    return {
      name: `1,000 members, 10,000 Services: ${name} / all hashes`,
      value: ms / plain.hashesMs,
      unit: '',
      threshold,
      note,
    }
  }
  return [
    buildMeasurement('first plan', plain.startMs, THRESHOLDS.start),
    buildMeasurement(
      'first plan, if the objects arrive after the compilers are off',
      checked.startMs,
      THRESHOLDS.start,
    ),
    buildMeasurement('a node dies, until its addresses are taken', plain.takenMs, THRESHOLDS.taken),
    buildMeasurement('a node dies, until all is planned', plain.plannedMs, THRESHOLDS.death),
    buildMeasurement('a node dies, until all is planned, with health checks', checked.plannedMs, THRESHOLDS.checked),
  ]
}

/** Runs the worker with the young generation size that bin/metallb gives a daemon. */
async function measure(kind: 'plain' | 'checked'): Promise<ElectionCosts> {
  const command = ['--max-semi-space-size=2', join(import.meta.dirname, 'election-worker.ts'), kind]
  return JSON.parse((await promisify(execFile)(process.execPath, command)).stdout)
}
