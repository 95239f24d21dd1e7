// SPDX-License-Identifier: Apache-2.0
/** Measures the impact of a failure on clients, with continuous requests to one Layer 2 address and one BGP address. */
import { monotonicMs } from '../../lab/failover-record.ts'
import { type Outcome, Visits } from '../../lab/visits.ts'
import { FAR, type FailureScene, NEAR } from './failure-scene.ts'

/** How an address is announced, as named in the results table. */
export type Way = 'Layer 2' | 'BGP'
export type Seen = Outcome &
  Readonly<{
    /** Longest interval without an ARP reply for the address, in milliseconds, or null if ARP is not involved. */
    arpMs: number | null
  }>
export type Notice = Readonly<Record<Way, Seen>>

const EVERY_MS = 10

/**
 * Runs a failure scenario under client traffic and returns its impact. It finishes when both addresses are announced as
 * before.
 */
export async function noticed(scene: FailureScene, story: () => Promise<void>): Promise<Notice> {
  const [near, far] = [visitsTo(scene, NEAR), visitsTo(scene, FAR)]
  await Promise.all([near.start(), far.start()])
  const fromMs = monotonicMs()
  await story()
  await scene.settled()
  await Promise.all([near.answered(20), far.answered(20)])
  await scene.prober.caughtUp()
  const arpMs = Math.round(scene.prober.record.longestSilenceMs(NEAR, { fromMs, toMs: monotonicMs() }))
  return { 'Layer 2': { ...(await near.stop()), arpMs }, BGP: { ...(await far.stop()), arpMs: null } }
}

/** Creates an HTTP traffic generator that opens a new connection for each request. */
export function visitsTo({ client }: FailureScene, address: string): Visits {
  return new Visits(client, `http://${address}/`, EVERY_MS)
}
