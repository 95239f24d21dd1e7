// SPDX-License-Identifier: Apache-2.0
/** Measures the impact of a failure on clients, with continuous requests to one Layer 2 address and one BGP address. */
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { TrafficGenerator, type TrafficStats } from '../../framework/netns/traffic-generator.ts'
import { BGP_SERVICE_IP, type FailureFixture, L2_SERVICE_IP } from './failure-fixture.ts'

/** How an address is announced, as named in the results table. */
export type AnnouncementMode = 'Layer 2' | 'BGP'
export type TrafficImpact = TrafficStats &
  Readonly<{
    /** Longest interval without an ARP reply for the address, in milliseconds, or null if ARP is not involved. */
    arpMs: number | null
  }>
export type ClientImpact = Readonly<Record<AnnouncementMode, TrafficImpact>>

const REQUEST_INTERVAL_MS = 10

/**
 * Runs a failure scenario under client traffic and returns its impact. It finishes when both addresses are announced as
 * before.
 */
export async function measureClientImpact(
  fixture: FailureFixture,
  scenario: () => Promise<void>,
): Promise<ClientImpact> {
  const [l2Load, bgpLoad] = [
    createTrafficGenerator(fixture, L2_SERVICE_IP),
    createTrafficGenerator(fixture, BGP_SERVICE_IP),
  ]
  await Promise.all([l2Load.start(), bgpLoad.start()])
  const fromMs = monotonicMs()
  await scenario()
  await fixture.waitForSteadyState()
  await Promise.all([l2Load.waitForResponses(20), bgpLoad.waitForResponses(20)])
  await fixture.prober.flush()
  const arpMs = Math.round(fixture.prober.record.measureMaxReplyGapMs(L2_SERVICE_IP, { fromMs, toMs: monotonicMs() }))
  return { 'Layer 2': { ...(await l2Load.stop()), arpMs }, BGP: { ...(await bgpLoad.stop()), arpMs: null } }
}

/** Creates an HTTP traffic generator that opens a new connection for each request. */
export function createTrafficGenerator({ client }: FailureFixture, address: string): TrafficGenerator {
  return new TrafficGenerator(client, `http://${address}/`, REQUEST_INTERVAL_MS)
}
