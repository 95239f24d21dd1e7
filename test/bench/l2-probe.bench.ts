// SPDX-License-Identifier: Apache-2.0
/** Measures the CPU cost of L2 probes for a speaker that probes at its maximum rate on a real link. */
import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { buildUnshareCommand } from '../framework/netns/network-namespace.ts'
import type { L2ProbeCost } from './l2-probe-worker.ts'
import type { Measurement } from './measurement.ts'

export async function bench(): Promise<Measurement[]> {
  const [executable, args] = buildUnshareCommand([process.execPath, join(import.meta.dirname, 'l2-probe-worker.ts')])
  const { stdout } = await promisify(execFile)(executable, args, { timeout: 180_000 })
  const { shareOfCore, controlShareOfCore, perSecond }: L2ProbeCost = JSON.parse(stdout)
  const note = `${perSecond.toFixed(1)} probes per second, the share of one of three speakers`
  return [
    {
      name: 'L2 probe: a round over 2,000 addresses',
      value: 100 * shareOfCore,
      unit: '% of a core',
      threshold: null,
      note,
    },
    {
      name: 'L2 probe: a round over 2,000 addresses, against a timer that only sends a prepared request',
      value: shareOfCore / controlShareOfCore,
      unit: '',
      threshold: 6.3,
      note: `the timer takes ${(100 * controlShareOfCore).toFixed(3)} % of a core`,
    },
  ]
}
