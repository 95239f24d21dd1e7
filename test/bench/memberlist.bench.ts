// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the baseline for the failover benchmarks. MetalLB's speakers take over an address when hashicorp/memberlist,
 * with its LAN timers, declares the owner dead. They cannot be faster than that library, which runs here inside serf
 * agents.
 */
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import { forExtent } from './extent.ts'
import { allOf } from './failover-run.ts'
import { type Figure, median } from './figure.ts'

const SCRIPT = join(import.meta.dirname, 'memberlist-scene.ts')
const LIMIT_MS = 120_000
/** Each round takes about eight seconds. */
const ROUNDS = forExtent({ test: 1, bench: 3, record: 20 })

export async function bench(): Promise<readonly Figure[]> {
  const times: number[] = []
  // Each round uses a new cluster, because the library waits twice as long when it has dead members in its list.
  while (times.length < ROUNDS) times.push(Number(await runScript([SCRIPT], LIMIT_MS)))
  const name = 'hashicorp/memberlist, as in MetalLB: crash, another member calls it dead, p50'
  return [{ name, value: median(times), unit: 'ms', bound: null, note: allOf(times) }]
}
