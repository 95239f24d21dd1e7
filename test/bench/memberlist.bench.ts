// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the baseline for the failover benchmarks. MetalLB's speakers take over an address when hashicorp/memberlist,
 * with its LAN timers, declares the owner dead. They cannot be faster than that library, which runs here inside serf
 * agents.
 */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import { selectByScale } from './bench-scale.ts'
import { formatRunTimes } from './failover-runner.ts'
import { type Measurement, median } from './measurement.ts'

const SCRIPT = join(import.meta.dirname, 'memberlist-worker.ts')
const WORKER_TIMEOUT_MS = 120_000
/** Each round takes about eight seconds. */
const ROUNDS = selectByScale({ test: 1, bench: 3, record: 20 })

export async function bench(): Promise<readonly Measurement[]> {
  const times: number[] = []
  // Each round uses a new cluster, because the library waits twice as long when it has dead members in its list.
  while (times.length < ROUNDS) times.push(Number(await runScriptInSandbox([SCRIPT], WORKER_TIMEOUT_MS)))
  const name = 'hashicorp/memberlist, as in MetalLB: crash, another member calls it dead, p50'
  return [{ name, value: median(times), unit: 'ms', threshold: null, note: formatRunTimes(times) }]
}
