// SPDX-License-Identifier: Apache-2.0
/**
 * Measures how long clients get no ARP reply during a failover. Three speakers run in network namespaces with 2,000
 * Services, all owned by one node, whose speaker is killed, frozen or terminated. A client probes five of the addresses
 * every 5 ms. The p50 covers all five addresses in all runs. The slowest address of each run is printed, and the worst
 * value is the maximum of those.
 */

import { selectByScale } from './bench-scale.ts'
import { buildTemporaryBundle, findSlowestPerRun, formatRunTimes, runFailoverRounds } from './failover-runner.ts'
import { buildRatio, type Measurement, median } from './measurement.ts'

const WORKER_TIMEOUT_MS = 600_000
/** Number of rounds per failure kind. Each round takes about four seconds. */
const ROUNDS = selectByScale({
  test: { crashes: 4, linkLosses: 2, sigterms: 2 },
  bench: { crashes: 6, linkLosses: 3, sigterms: 4 },
  record: { crashes: 20, linkLosses: 20, sigterms: 20 },
})

export async function bench(): Promise<readonly Measurement[]> {
  const { crashes, linkLosses, moves, sigterms } = await runFailoverRounds(
    { launcher: await buildTemporaryBundle(), ...ROUNDS },
    WORKER_TIMEOUT_MS,
  )
  return [
    ...buildFailoverMeasurements('crash', crashes),
    ...buildFailoverMeasurements('link loss', linkLosses),
    {
      name: 'failover: crash, from the first address that others announce to the last of 2,000',
      value: Math.max(...moves),
      unit: 'ms',
      threshold: null,
      note: formatRunTimes(moves),
    },
    // A planned move must not wait for failure detection, which would give a ratio of 1.
    buildRatio(
      'failover: SIGTERM, longest time without a reply, against the p50 of a crash',
      { ms: Math.max(...sigterms), baselineMs: median(crashes.flat()) },
      0.5,
    ),
  ]
}

function buildFailoverMeasurements(failureKind: string, runs: readonly (readonly number[])[]): readonly Measurement[] {
  const slowest = findSlowestPerRun(runs)
  const name = `failover: ${failureKind}, another node replies`
  return [
    { name: `${name}, p50`, value: median(runs.flat()), unit: 'ms', threshold: 695, timer: 'BFD detection time' },
    {
      name: `${name}, worst`,
      value: Math.max(...slowest),
      unit: 'ms',
      threshold: 1000,
      timer: 'BFD detection time',
      note: formatRunTimes(slowest),
    },
  ]
}
