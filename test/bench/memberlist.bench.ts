// SPDX-License-Identifier: Apache-2.0
/**
 * The figure beside our fail-over. MetalLB's speakers take an address over when hashicorp/memberlist, with its timers for a
 * LAN, calls the owner dead. So they cannot be faster than this library, which runs here in the agents of serf.
 */
import { join } from 'node:path'
import { runScript } from '../lab/failover-sandbox.ts'
import { forExtent } from './extent.ts'
import { allOf } from './failover-run.ts'
import { type Figure, median } from './figure.ts'

const SCRIPT = join(import.meta.dirname, 'memberlist-scene.ts')
const LIMIT_MS = 120_000
/** Each takes about eight seconds. */
const ROUNDS = forExtent({ test: 1, bench: 3, record: 20 })

export async function bench(): Promise<readonly Figure[]> {
  const times: number[] = []
  // Each round has a new ring: with dead members in its list, the library waits twice as long.
  while (times.length < ROUNDS) times.push(Number(await runScript([SCRIPT], LIMIT_MS)))
  const name = 'hashicorp/memberlist, as in MetalLB: crash, another member calls it dead, p50'
  return [{ name, value: median(times), unit: 'ms', bound: null, note: allOf(times) }]
}
