// SPDX-License-Identifier: Apache-2.0
/** Fail-over with real speakers: in small rings, where all watch each other, and in one where only neighbours do. */
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import { forExtent } from './extent.ts'
import { allOf, bundledLauncher } from './failover-run.ts'
import type { SizesOutcome, SizesPlan } from './failover-sizes-scene.ts'
import { type Figure, median } from './figure.ts'

/** On its way to 34, the ring has 32 speakers that all watch each other. They need most of a core. */
const SIZES = forExtent({ test: [3, 10], bench: [3, 10, 34], record: [3, 10, 34] })

export async function bench(): Promise<readonly Figure[]> {
  const crashes = forExtent({ test: 1, bench: 3, record: 9 })
  const plan: SizesPlan = { launcher: await bundledLauncher(), sizes: SIZES, crashes }
  const output = await runScript([join(import.meta.dirname, 'failover-sizes-scene.ts'), JSON.stringify(plan)])
  const outcome: SizesOutcome = JSON.parse(output)
  return [
    ...outcome.crashes.map((times, at) => {
      const name = `failover: one of ${SIZES[at]} speakers is killed, another answers, p50`
      return { name, value: median(times), unit: 'ms', bound: 450, note: allOf(times) }
    }),
    ...outcome.withWatchers.map((value) => {
      const name = `failover: one of ${SIZES.at(-1)} speakers is killed with all that watch it, another answers`
      return { name, value, unit: 'ms', bound: 3000 }
    }),
  ]
}
