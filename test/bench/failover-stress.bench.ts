// SPDX-License-Identifier: Apache-2.0
/**
 * Runs the speakers of failover.bench.ts with scarce CPU time: with the limits of small Pods, and next to two busy
 * processes per CPU. A slow speaker must not be declared dead, so no node may take over an address whose owner still
 * replies.
 */
import { Quota } from '../../lab/cluster/quota.ts'
import { forExtent } from './extent.ts'
import { allOf, bundledLauncher, playRounds, slowestOf } from './failover-run.ts'
import type { Figure } from './figure.ts'

const LIMIT_MS = 300_000
const SMALL = { cores: 0.2, memoryBytes: 128 * 2 ** 20 }
const REST_S = forExtent({ test: 10, bench: 30, record: 30 })
const BUSY_S = forExtent({ test: 20, bench: 60, record: 60 })
const CRASHES = forExtent({ test: 2, bench: 2, record: 10 })

/** Runs the benchmark. Spurious takeovers and OOM kills are counts with a threshold of 0. */
export async function bench(): Promise<readonly Figure[]> {
  const launcher = await bundledLauncher()
  const quotas = [new Quota(SMALL), new Quota(SMALL), new Quota(SMALL)]
  const within = quotas.map((quota) => quota.within)
  const small = await playRounds({ launcher, within, restMs: REST_S * 1000, crashes: CRASHES }, LIMIT_MS)
  const kills = quotas.reduce((sum, quota) => sum + quota.kills(), 0)
  const busy = await playRounds({ launcher, busyMs: BUSY_S * 1000 }, LIMIT_MS)
  const slowest = slowestOf(small.crashes)
  const inSmallPods = 'failover: small Pods'
  return [
    {
      name: `${inSmallPods}, crash, another node replies, worst`,
      value: Math.max(...slowest),
      unit: 'ms',
      bound: 2000,
      note: allOf(slowest),
    },
    {
      name: `${inSmallPods}, addresses taken over in ${REST_S} s of rest`,
      value: small.usurpedAtRest,
      unit: '',
      bound: 0,
    },
    { name: `${inSmallPods}, processes killed for their memory`, value: kills, unit: '', bound: 0 },
    {
      name: `failover: all processors busy, addresses taken over in ${BUSY_S} s`,
      value: busy.usurpedBesideBusy,
      unit: '',
      bound: 0,
      note: `longest time without a reply ${busy.silenceBesideBusyMs.toFixed(0)} ms`,
    },
  ]
}
