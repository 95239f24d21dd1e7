// SPDX-License-Identifier: Apache-2.0
/**
 * Tests the split-brain guard: a speaker that cannot reach the other members, although they still reply to ARP.
 * isolated-speaker.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import type { FailoverScene } from '../../lab/failover-scene.ts'
import { until } from '../../lab/wait.ts'
import type { Prober } from './failover-prober.ts'
import { buildScene, probe } from './failover-start.ts'
import { sleep } from './wire-namespace.ts'

/** The speaker tries to join for 2 s and then defers to the replying nodes for 10 s. */
const LOOKS_MS = 12_000
/** Log event that the speaker emits when it defers to other nodes. */
const WAITS = '"event":"othersAnswer"'
/** A process takes seconds to start on a loaded machine. */
const STARTED_MS = 20_000
/** How long the speaker stays isolated while the other nodes reply. */
const OTHERS_ANSWER_MS = 3000
/** Blocks the gossip and BFD mesh ports in both directions. */
const CUT = `table inet cut {
  chain in { type filter hook input priority 0; meta l4proto { tcp, udp } th dport { 7946, 7947 } drop; }
  chain out { type filter hook output priority 0; meta l4proto { tcp, udp } th dport { 7946, 7947 } drop; }
}`

/** Starts speakers on node-2 and node-3, and blocks node-1 from their ports. node-1's speaker is not started. */
async function startCut(): Promise<{ scene: FailoverScene; prober: Prober; lone: string }> {
  const scene = await buildScene()
  await scene.host('node-1').run(['nft', '-f', '-'], CUT)
  await Promise.all(['node-2', 'node-3'].map((node) => scene.start(node)))
  const prober = await probe(scene, scene.addressesOf(['node-1', 'node-2'], 2))
  await prober.settled(scene.macOf('node-2'))
  return { scene, prober, lone: scene.macOf('node-1') }
}

test('an isolated speaker defers for 10 s before claiming addresses that other nodes announce', async () => {
  const { scene, prober, lone } = await startCut()
  const startedMs = monotonicMs()
  const speaker = scene.launch('node-1')
  await speaker.said('"msg":"ready"', LOOKS_MS + STARTED_MS)
  const claimsOf = (ip: string) => prober.record.of(ip, startedMs).filter(({ mac }) => mac === lone)
  await until(
    () => prober.ips.every((ip) => claimsOf(ip).length > 0) || undefined,
    () => `the speaker never claimed the addresses. ${speaker.describe()}`,
  )
  for (const ip of prober.ips) {
    const tookMs = Math.min(...claimsOf(ip).map(({ atMs }) => atMs)) - startedMs
    assert.ok(tookMs >= 10_000, `${ip} was claimed after ${tookMs} ms`)
  }
})

test('an isolated speaker takes over within 2 s when the nodes that it deferred to die', async () => {
  const { scene, prober, lone } = await startCut()
  const startedMs = monotonicMs()
  await scene.launch('node-1').said(WAITS, STARTED_MS)
  await sleep(1000)
  const diedMs = monotonicMs()
  for (const node of ['node-2', 'node-3']) scene.speaker(node).signal('SIGKILL')
  await prober.settled(lone)
  for (const ip of prober.ips) {
    const claim = prober.record.of(ip, startedMs).find(({ mac }) => mac === lone)
    assert.ok(claim && claim.atMs > diedMs, `${ip} is claimed only after its owner has died`)
    assert.ok(claim.atMs - diedMs <= 2000, `${ip} was claimed ${claim.atMs - diedMs} ms after its owner died`)
  }
})

test('an isolated speaker joins the memberlist once the ports open, without a split brain', async () => {
  const { scene, prober, lone } = await startCut()
  const startedMs = monotonicMs()
  await scene.launch('node-1').said(WAITS, STARTED_MS)
  await sleep(OTHERS_ANSWER_MS)
  await scene.host('node-1').run(['nft', 'flush', 'ruleset'])
  await prober.settled(lone)
  await prober.caughtUp()
  const span = { fromMs: startedMs, toMs: monotonicMs() }
  // Claiming during the isolation would mean two owners for that whole time. A handover takes far less on any machine.
  for (const ip of prober.ips) {
    const doublyMs = prober.record.doublyOwnedMs(ip, span, 100)
    assert.ok(doublyMs <= OTHERS_ANSWER_MS / 3, `${ip} had two owners for ${doublyMs} ms`)
  }
})

test('an isolated speaker claims an address immediately if only an external host replies for it', async () => {
  const scene = await buildScene()
  const ips = scene.addressesOf(['node-1'], 3)
  const forge = ips.map((ip) => `address add ${ip}/32 dev lo`).join('\n')
  await scene.host('visitor').run(['ip', '-batch', '-'], forge)
  const prober = await probe(scene, ips)
  const speaker = scene.launch('node-1')
  await speaker.said('"event":"joinedRing"', STARTED_MS)
  const joinedMs = monotonicMs()
  const own = scene.macOf('node-1')
  const isClaimed = (ip: string) => prober.record.of(ip).some(({ mac }) => mac === own)
  await until(
    () => (ips.every(isClaimed) ? true : undefined),
    () => `the speaker claimed no address. ${speaker.describe()}`,
  )
  const tookMs = monotonicMs() - joinedMs
  assert.ok(tookMs <= 2000, `${tookMs} ms`)
})
