// SPDX-License-Identifier: Apache-2.0
/**
 * Measures failover with real speakers: in small clusters with a full BFD mesh, and in a cluster where only hash ring
 * neighbors have BFD sessions.
 */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import { selectByScale } from './bench-scale.ts'
import { buildTemporaryBundle, formatRunTimes } from './failover-runner.ts'
import type { FailoverSizesOptions, FailoverSizesResult } from './failover-sizes-worker.ts'
import { type Measurement, median } from './measurement.ts'

/**
 * The survivor of two speakers has no majority, and so begins a roll call. While growing to 34, the cluster passes
 * through 32 speakers with a full BFD mesh, which need most of a core.
 */
const SIZES = selectByScale({ test: [2, 3, 10], bench: [2, 3, 10, 34], record: [2, 3, 10, 34] })

export async function bench(): Promise<readonly Measurement[]> {
  const crashes = selectByScale({ test: 3, bench: 3, record: 9 })
  const options: FailoverSizesOptions = { launcher: await buildTemporaryBundle(), sizes: SIZES, crashes }
  const output = await runScriptInSandbox([
    join(import.meta.dirname, 'failover-sizes-worker.ts'),
    JSON.stringify(options),
  ])
  const result: FailoverSizesResult = JSON.parse(output)
  return [
    ...result.crashes.map((times, index): Measurement => {
      const name = `failover: one of ${SIZES[index]} speakers is killed, another node replies, p50`
      return {
        name,
        value: median(times),
        unit: 'ms',
        threshold: 498,
        timer: 'BFD detection time',
        note: formatRunTimes(times),
      }
    }),
    ...result.withBfdPeers.map((value): Measurement => {
      const name = `failover: one of ${SIZES.at(-1)} speakers is killed with all its BFD peers, another node replies`
      return { name, value, unit: 'ms', threshold: 3000, timer: 'memberlist probe interval and suspicion timeout' }
    }),
  ]
}
