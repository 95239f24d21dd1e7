// SPDX-License-Identifier: Apache-2.0
/** Checks that planning the buckets of 200 addresses does not delay their gratuitous ARP after a crash. */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import { buildTemporaryBundle, formatRunTimes } from './failover-runner.ts'
import type { BalancedFailover } from './load-balancing-failover-worker.ts'
import { type Measurement, median } from './measurement.ts'

const WORKER_TIMEOUT_MS = 600_000

export async function bench(): Promise<Measurement[]> {
  const worker = [join(import.meta.dirname, 'load-balancing-failover-worker.ts'), await buildTemporaryBundle()]
  const failovers: BalancedFailover[] = JSON.parse(await runScriptInSandbox(worker, WORKER_TIMEOUT_MS))
  const balancedMs = failovers.flatMap(({ isBalanced, lastMs }) => (isBalanced ? lastMs : []))
  const baselineMs = failovers.flatMap(({ isBalanced, lastMs }) => (isBalanced ? [] : lastMs))
  return [
    {
      name: 'load balancing: crash, gratuitous ARP for the last of 200 addresses, p50, against no balancing',
      value: median(balancedMs) / median(baselineMs),
      unit: '',
      threshold: 1.25,
      note: `${formatRunTimes(balancedMs)} against ${formatRunTimes(baselineMs)}`,
    },
  ]
}
