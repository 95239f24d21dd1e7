// SPDX-License-Identifier: Apache-2.0
/** Tests the split-brain guard: a speaker that cannot reach the other members, although they still reply to ARP. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import type { FailoverFixture } from '../../framework/netns/failover-fixture.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { pollUntil } from '../../framework/netns/poll.ts'
import type { ArpProber } from './arp-prober.ts'
import { createFailoverFixture, startArpProber } from './failover-setup.ts'

/** The speaker tries to join for 2 s and then defers to the replying nodes for 10 s. */
const JOIN_AND_DEFER_MS = 12_000
/** Log event that the speaker emits when it defers to other nodes. */
const DEFERRAL_LOG = '"event":"unreachablePeerReplies"'
/** A process takes seconds to start on a loaded machine. */
const START_TIMEOUT_MS = 20_000
/** How long the speaker stays isolated while the other nodes reply. */
const ISOLATION_MS = 3000
/** Blocks the gossip and BFD mesh ports in both directions. */
const BLOCK_RULES = `table inet cut {
  chain in { type filter hook input priority 0; meta l4proto { tcp, udp } th dport { 7946, 7947 } drop; }
  chain out { type filter hook output priority 0; meta l4proto { tcp, udp } th dport { 7946, 7947 } drop; }
}`

/** Starts speakers on node-2 and node-3, and blocks node-1 from their ports. node-1's speaker is not started. */
async function startPartitionedCluster(): Promise<{
  fixture: FailoverFixture
  prober: ArpProber
  isolatedMac: string
}> {
  const fixture = await createFailoverFixture()
  await fixture.host('node-1').run(['nft', '-f', '-'], BLOCK_RULES)
  await Promise.all(['node-2', 'node-3'].map((node) => fixture.start(node)))
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1', 'node-2'], 2))
  await prober.waitForSoleOwner(fixture.getMac('node-2'))
  return { fixture, prober, isolatedMac: fixture.getMac('node-1') }
}

test('a speaker that reaches no other speaker waits 10 s before claiming addresses that other nodes announce', async () => {
  const { fixture, prober, isolatedMac } = await startPartitionedCluster()
  const startedMs = monotonicMs()
  const speaker = fixture.launch('node-1')
  await speaker.waitForLog('"msg":"ready"', JOIN_AND_DEFER_MS + START_TIMEOUT_MS)
  const listClaims = (ip: string) => prober.record.listClaims(ip, startedMs).filter(({ mac }) => mac === isolatedMac)
  await pollUntil(
    () => prober.ips.every((ip) => listClaims(ip).length > 0) || undefined,
    () => `the speaker never claimed the addresses. ${speaker.describe()}`,
  )
  for (const ip of prober.ips) {
    const elapsedMs = Math.min(...listClaims(ip).map(({ atMs }) => atMs)) - startedMs
    assert.ok(elapsedMs >= 10_000, `${ip} was claimed after ${elapsedMs} ms`)
  }
})

test('a speaker that reaches no other speaker takes over within 2 s when the nodes that still announce the addresses die', async () => {
  const { fixture, prober, isolatedMac } = await startPartitionedCluster()
  const startedMs = monotonicMs()
  await fixture.launch('node-1').waitForLog(DEFERRAL_LOG, START_TIMEOUT_MS)
  await sleep(1000)
  const diedMs = monotonicMs()
  for (const node of ['node-2', 'node-3']) fixture.speaker(node).signal('SIGKILL')
  await prober.waitForSoleOwner(isolatedMac)
  for (const ip of prober.ips) {
    const claim = prober.record.listClaims(ip, startedMs).find(({ mac }) => mac === isolatedMac)
    assert.ok(claim && claim.atMs > diedMs, `${ip} is claimed only after its owner has died`)
    assert.ok(claim.atMs - diedMs <= 2000, `${ip} was claimed ${claim.atMs - diedMs} ms after its owner died`)
  }
})

test('an isolated speaker joins the memberlist once the ports open, without a split brain', async () => {
  const { fixture, prober, isolatedMac } = await startPartitionedCluster()
  const startedMs = monotonicMs()
  await fixture.launch('node-1').waitForLog(DEFERRAL_LOG, START_TIMEOUT_MS)
  await sleep(ISOLATION_MS)
  await fixture.host('node-1').run(['nft', 'flush', 'ruleset'])
  await prober.waitForSoleOwner(isolatedMac)
  await prober.flush()
  const span = { fromMs: startedMs, toMs: monotonicMs() }
  // Claiming during the isolation would mean two owners for that whole time. A handover takes far less on any machine.
  for (const ip of prober.ips) {
    const dualOwnerMs = prober.record.measureDualOwnershipMs(ip, span, 100)
    assert.ok(dualOwnerMs <= ISOLATION_MS / 3, `${ip} had two owners for ${dualOwnerMs} ms`)
  }
})

test('a speaker that reaches no other speaker claims an address immediately if only an external host replies for it', async () => {
  const fixture = await createFailoverFixture()
  const ips = fixture.findAddressesByRanking(['node-1'], 3)
  const commands = ips.map((ip) => `address add ${ip}/32 dev lo`).join('\n')
  await fixture.host('visitor').run(['ip', '-batch', '-'], commands)
  const prober = await startArpProber(fixture, ips)
  const speaker = fixture.launch('node-1')
  await speaker.waitForLog('"event":"joinedMemberlist"', START_TIMEOUT_MS)
  const joinedMs = monotonicMs()
  const localMac = fixture.getMac('node-1')
  const isClaimed = (ip: string) => prober.record.listClaims(ip).some(({ mac }) => mac === localMac)
  await pollUntil(
    () => (ips.every(isClaimed) ? true : undefined),
    () => `the speaker claimed no address. ${speaker.describe()}`,
  )
  const elapsedMs = monotonicMs() - joinedMs
  assert.ok(elapsedMs <= 2000, `${elapsedMs} ms`)
})
