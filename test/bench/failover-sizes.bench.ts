// SPDX-License-Identifier: Apache-2.0
/**
 * Measures failover with real speakers: in small clusters with a full BFD mesh, and in a cluster where only hash ring
 * neighbors have BFD sessions.
 */
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import { forExtent } from './extent.ts'
import { allOf, bundledLauncher } from './failover-run.ts'
import type { SizesOutcome, SizesPlan } from './failover-sizes-scene.ts'
import { type Figure, median } from './figure.ts'

/** While growing to 34, the cluster passes through 32 speakers with a full BFD mesh, which need most of a core. */
const SIZES = forExtent({ test: [3, 10], bench: [3, 10, 34], record: [3, 10, 34] })

export async function bench(): Promise<readonly Figure[]> {
  const crashes = forExtent({ test: 1, bench: 3, record: 9 })
  const plan: SizesPlan = { launcher: await bundledLauncher(), sizes: SIZES, crashes }
  const output = await runScript([join(import.meta.dirname, 'failover-sizes-scene.ts'), JSON.stringify(plan)])
  const outcome: SizesOutcome = JSON.parse(output)
  return [
    ...outcome.crashes.map((times, at) => {
      const name = `failover: one of ${SIZES[at]} speakers is killed, another node replies, p50`
      return { name, value: median(times), unit: 'ms', bound: 450, note: allOf(times) }
    }),
    ...outcome.withWatchers.map((value) => {
      const name = `failover: one of ${SIZES.at(-1)} speakers is killed with all its BFD peers, another node replies`
      return { name, value, unit: 'ms', bound: 3000 }
    }),
  ]
}
