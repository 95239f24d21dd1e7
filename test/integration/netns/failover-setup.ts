// SPDX-License-Identifier: Apache-2.0
/** Shared setup for the failover tests: a fixture with speakers and an ARP prober, removed after each test. */
import assert from 'node:assert/strict'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach } from 'node:test'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { ArpProber } from '../../framework/netns/arp-prober.ts'
import {
  FailoverFixture,
  type FailoverFixtureOptions,
  type SpeakerLaunchOptions,
} from '../../framework/netns/failover-fixture.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'

const cleanUps: (() => Promise<void>)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

const directory = getSandboxDirectory()
assert(directory, 'this file must run in a sandbox')
const DIRECTORY = directory

/** Builds a failover fixture that is removed after the test. Its speakers are not started. */
export async function createFailoverFixture(plan: Partial<FailoverFixtureOptions> = {}): Promise<FailoverFixture> {
  const fixture = await FailoverFixture.build({ directory: DIRECTORY, ...plan })
  cleanUps.push(() => fixture.tearDown())
  return fixture
}

/**
 * Writes the gossip key to a new directory, laid out like a mounted Secret, and returns its path. It is removed with
 * the sandbox.
 */
export function createSecretDirectory(secret: string): string {
  const secrets = mkdtempSync(join(DIRECTORY, 'secret-'))
  writeFileSync(join(secrets, 'secretkey'), secret)
  return secrets
}

/** Starts an ARP prober for the addresses on one of the fixture's client hosts. It stops after the test. */
export async function startArpProber(
  fixture: FailoverFixture,
  ips: readonly string[],
  client = 'client',
): Promise<ArpProber> {
  const prober = new ArpProber(fixture.host(client), ips)
  cleanUps.push(() => prober.stop())
  await prober.waitUntilReady()
  return prober
}

/**
 * Starts three speakers and an ARP prober for three addresses of node-1, and waits until node-1 is their sole owner.
 */
export async function startSpeakerCluster(
  plan: SpeakerLaunchOptions = {},
): Promise<{ fixture: FailoverFixture; prober: ArpProber; owner: string }> {
  const fixture = await createFailoverFixture()
  await fixture.startAll(plan)
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1'], 3))
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  return { fixture, prober, owner: fixture.getMac('node-1') }
}

/** Returns the longest time in milliseconds since `fromMs` for which any probed address got no ARP reply. */
export function measureLongestReplyGapMs(prober: ArpProber, fromMs: number): number {
  const toMs = monotonicMs()
  return Math.max(...prober.ips.map((ip) => prober.record.measureMaxReplyGapMs(ip, { fromMs, toMs })))
}

/**
 * Asserts that every address currently gets replies, and that only its current owner has claimed it later than
 * `withinMs` after `sinceMs`.
 */
export async function assertSoleOwner(prober: ArpProber, sinceMs: number, withinMs: number): Promise<void> {
  await prober.flush()
  const toMs = monotonicMs()
  for (const ip of prober.ips) {
    const latest = prober.record.findLastReply(ip)
    assert.ok(latest && toMs - latest.atMs < 1000, `${ip} gets no ARP reply`)
    const afterMs = (prober.record.findLastNonOwnerClaimMs(ip, { fromMs: sinceMs, toMs }) ?? sinceMs) - sinceMs
    assert.ok(afterMs <= withinMs, `${ip} had two owners for ${afterMs} ms`)
  }
}
