// SPDX-License-Identifier: Apache-2.0
/** Measures how the CPU time of the bundle's commands, reloads and webhook grows with their input. */
import { join } from 'node:path'
import { inspect } from 'node:util'
import { buildBundle } from '../../../tools/build/bundle.ts'
import { createScratchDirectory } from '../../framework/apiserver/scratch-directory.ts'
import { isRowSelected } from '../bench-scale.ts'
import { CLUSTER_ROWS } from '../interfaces/cluster-rows.ts'
import { DAEMON_ROWS } from '../interfaces/daemon-rows.ts'
import { OFFLINE_ROWS } from '../interfaces/offline-rows.ts'
import type { Figure, Measurement } from '../measurement.ts'
import { formatAmount } from '../report.ts'

// The rows that leave an API server running come last, so that it does not compete with the others.
const ROWS = [...OFFLINE_ROWS, ...DAEMON_ROWS, ...CLUSTER_ROWS]

/** Measures the selected rows one after the other, and prints each figure to stderr as soon as it is known. */
export async function bench(): Promise<readonly Measurement[]> {
  const dist = createScratchDirectory('dist')
  await buildBundle(dist)
  // The launcher looks for the pinned Node beside dist/, and this copy of the bundle is elsewhere.
  process.env['METALLB_NODE'] = process.execPath

  const measurements: Measurement[] = []
  for (const { name, measure } of ROWS.filter((row) => isRowSelected(row.name))) {
    const figure = await measure(join(dist, 'metallb')).catch(reportCrash)
    measurements.push({ name, ...figure })
    process.stderr.write(
      `${name}: ${formatAmount(figure.value, figure.unit)}${figure.note ? ` (${figure.note})` : ''}\n`,
    )
  }
  return measurements
}

/** Returns a figure that fails the run, so that one row cannot take the figures of all others with it. */
function reportCrash(error: unknown): Figure {
  process.stderr.write(`${inspect(error)}\n`)
  return { value: Number.NaN, unit: '', threshold: 0, note: 'the measurement crashed' }
}
