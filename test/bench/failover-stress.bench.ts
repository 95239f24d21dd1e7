// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the speakers of failover.bench.ts with scarce CPU time: with the limits of small Pods, and next to two busy
 * processes per CPU. A slow speaker must not be declared dead, so no node may take over an address whose owner still
 * replies.
 */
import { ResourceCgroup } from '../framework/apiserver/cgroup-limits.ts'
import { selectByScale } from './bench-scale.ts'
import { buildTemporaryBundle, findSlowestPerRun, formatRunTimes, runFailoverRounds } from './failover-runner.ts'
import type { Measurement } from './measurement.ts'

const WORKER_TIMEOUT_MS = 300_000
const SMALL_POD_LIMITS = { cores: 0.2, memoryBytes: 128 * 2 ** 20 }
const IDLE_SECONDS = selectByScale({ test: 10, bench: 30, record: 30 })
const BUSY_SECONDS = selectByScale({ test: 20, bench: 60, record: 60 })
const CRASHES = selectByScale({ test: 2, bench: 2, record: 10 })

/** Runs the benchmark. Spurious takeovers and OOM kills are counts with a threshold of 0. */
export async function bench(): Promise<readonly Measurement[]> {
  const launcher = await buildTemporaryBundle()
  const quotas = [
    new ResourceCgroup(SMALL_POD_LIMITS),
    new ResourceCgroup(SMALL_POD_LIMITS),
    new ResourceCgroup(SMALL_POD_LIMITS),
  ]
  const wrapperCommands = quotas.map((quota) => quota.wrapperCommand)
  const small = await runFailoverRounds(
    { launcher, wrapperCommands, idleMs: IDLE_SECONDS * 1000, crashes: CRASHES },
    WORKER_TIMEOUT_MS,
  )
  const kills = quotas.reduce((sum, quota) => sum + quota.countOomKills(), 0)
  const busy = await runFailoverRounds({ launcher, busyMs: BUSY_SECONDS * 1000 }, WORKER_TIMEOUT_MS)
  const slowest = findSlowestPerRun(small.crashes)
  const namePrefix = 'failover: small Pods'
  return [
    {
      name: `${namePrefix}, crash, another node replies, worst`,
      value: Math.max(...slowest),
      unit: 'ms',
      threshold: null,
      note: formatRunTimes(slowest),
    },
    {
      name: `${namePrefix}, addresses taken over in ${IDLE_SECONDS} s of rest`,
      value: small.takeoversWhileIdle,
      unit: '',
      threshold: 0,
    },
    { name: `${namePrefix}, processes killed for their memory`, value: kills, unit: '', threshold: 0 },
    {
      name: `failover: all processors busy, addresses taken over in ${BUSY_SECONDS} s`,
      value: busy.takeoversUnderLoad,
      unit: '',
      threshold: 0,
      note: `longest time without a reply ${busy.longestOutageUnderLoadMs.toFixed(0)} ms`,
    },
  ]
}
