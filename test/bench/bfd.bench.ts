// SPDX-License-Identifier: Apache-2.0
/**
 * Benchmarks BFD against third-party routers: failure detection time at both ends, stability under CPU load, and the
 * cost of many sessions. The routers get real-time priority, as if they ran on separate machines.
 */
import { join } from 'node:path'
import { Quota } from '../../lab/cluster/quota.ts'
import { runScript } from '../lab/failover-sandbox.ts'
import type { Calm, CalmPlan } from './bfd-calm.ts'
import type { Crowd, CrowdPlan } from './bfd-crowd.ts'
import type { DownPlan, Downs } from './bfd-down.ts'
import type { ReroutePlan } from './bfd-reroute.ts'
import { forExtent } from './extent.ts'
import { allOf, bundledLauncher } from './failover-run.ts'
import type { Figure } from './figure.ts'

const LIMIT_MS = 300_000
const SMALL = { cores: 0.2, memoryBytes: 128 * 2 ** 20 }
const CALM_S = forExtent({ test: 20, bench: 60, record: 60 })
/** Every round must meet the threshold. The rounds rotate through four routers. */
const DOWN_ROUNDS = forExtent({ test: 8, bench: 20, record: 20 })
const REROUTE_ROUNDS = forExtent({ test: 2, bench: 3, record: 10 })
const CROWD_S = forExtent({ test: 10, bench: 10, record: 60 })

/** Runs a script of this directory in a new sandbox and returns its output, a JSON result. */
export async function measured(script: string, plan: object, limitMs = LIMIT_MS): Promise<string> {
  return await runScript([join(import.meta.dirname, script), JSON.stringify(plan)], limitMs)
}

export async function bench(): Promise<readonly Figure[]> {
  const launcher = await bundledLauncher()
  return [
    ...(await down(launcher)),
    ...(await reroute(launcher)),
    ...(await crowd(launcher)),
    ...(await calm(launcher)),
  ]
}

async function down(launcher: string): Promise<readonly Figure[]> {
  const plan: DownPlan = { launcher, rounds: DOWN_ROUNDS, intervalMs: 50 }
  const { link, silence }: Downs = JSON.parse(await measured('bfd-down.ts', plan))
  const name = 'BFD at 50 ms × 3'
  return [
    within250(`${name}, a router's link goes down: session closed, worst`, link.ours),
    within250(`${name}, a router's link goes down: its route gone, worst`, link.theirs),
    within250(`${name}, nothing comes through any more: session closed, worst`, silence.ours),
    within250(`${name}, nothing comes through any more: its route gone at the router, worst`, silence.theirs),
  ]
}

function within250(name: string, times: readonly number[]): Figure {
  return { name, value: Math.max(...times), unit: 'ms', bound: 250, note: allOf(times) }
}

async function reroute(launcher: string): Promise<readonly Figure[]> {
  const plan: ReroutePlan = { launcher, rounds: REROUTE_ROUNDS, intervalMs: 300 }
  const times: readonly number[] = JSON.parse(await measured('bfd-reroute.ts', plan))
  const name = 'BFD at 300 ms × 3 (FRR), a node dies: last request that a client loses, worst'
  return [{ name, value: Math.max(...times), unit: 'ms', bound: 1000, note: allOf(times) }]
}

async function crowd(launcher: string): Promise<readonly Figure[]> {
  const plan: CrowdPlan = { launcher, sessions: 100, intervalMs: 100, seconds: CROWD_S }
  const { cores, intervals, downs }: Crowd = JSON.parse(await measured('bfd-crowd.ts', plan))
  const { count, shortest, mean, longest, beyond } = intervals
  const spread = `${shortest.toFixed(1)} to ${longest.toFixed(1)} ms, mean ${mean.toFixed(1)} ms, of ${count}`
  const name = 'BFD, 100 sessions at 100 ms (FRR)'
  return [
    { name: `${name}: processor time`, value: 100 * cores, unit: '% of a core', bound: 5 },
    {
      name: `${name}: intervals below 75 % or above 100 %`,
      value: (100 * beyond) / count,
      unit: '%',
      bound: 0.1,
      note: spread,
    },
    { name: `${name}: sessions that ended`, value: downs, unit: '', bound: 0 },
  ]
}

async function calm(launcher: string): Promise<readonly Figure[]> {
  const { within } = new Quota(SMALL)
  const plan: CalmPlan = { launcher, seconds: CALM_S, within }
  const { fifo, plain, quota }: Calm = JSON.parse(await measured('bfd-calm.ts', plan))
  const name = `BFD, main thread and all processors busy, sessions that ended in ${CALM_S} s`
  return [
    { name: `${name}: SCHED_FIFO, 50 ms × 3`, value: fifo, unit: '', bound: 0 },
    { name: `${name}: without, 300 ms × 3`, value: plain, unit: '', bound: 0 },
    { name: `${name}: 20 % of a core, 300 ms × 3`, value: quota, unit: '', bound: 0 },
  ]
}
