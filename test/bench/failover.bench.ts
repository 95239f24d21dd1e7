// SPDX-License-Identifier: Apache-2.0
/**
 * Measures how long clients get no ARP reply during a failover. Three speakers run in network namespaces with 2,000
 * Services, all owned by one node, whose speaker is killed, frozen or terminated. A client probes five of the addresses
 * every 5 ms. The p50 covers all five addresses in all runs. The slowest address of each run is printed, and the worst
 * value is the maximum of those.
 */

import { forExtent } from './extent.ts'
import { allOf, bundledLauncher, playRounds, slowestOf } from './failover-run.ts'
import { type Figure, median } from './figure.ts'

const LIMIT_MS = 600_000
/** Number of rounds per failure kind. Each round takes about four seconds. */
const ROUNDS = forExtent({
  test: { crashes: 4, hangs: 2, terms: 2 },
  bench: { crashes: 6, hangs: 3, terms: 4 },
  record: { crashes: 20, hangs: 20, terms: 20 },
})

export async function bench(): Promise<readonly Figure[]> {
  const { crashes, hangs, moves, terms } = await playRounds({ launcher: await bundledLauncher(), ...ROUNDS }, LIMIT_MS)
  return [
    ...answered('crash', crashes),
    ...answered('hang', hangs),
    {
      name: 'failover: crash, from the first address that others announce to the last of 2,000',
      value: Math.max(...moves),
      unit: 'ms',
      bound: 1000,
      note: allOf(moves),
    },
    {
      name: 'failover: SIGTERM, longest time without a reply',
      value: Math.max(...terms),
      unit: 'ms',
      bound: 50,
      note: allOf(terms),
    },
  ]
}

function answered(what: string, runs: readonly (readonly number[])[]): readonly Figure[] {
  const slowest = slowestOf(runs)
  const name = `failover: ${what}, another node replies`
  return [
    { name: `${name}, p50`, value: median(runs.flat()), unit: 'ms', bound: 500 },
    { name: `${name}, worst`, value: Math.max(...slowest), unit: 'ms', bound: 1000, note: allOf(slowest) },
  ]
}
