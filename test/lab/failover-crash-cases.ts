// SPDX-License-Identifier: Apache-2.0
/**
 * Tests layer 2 failover when a speaker exits or is suspended: which node takes over, how fast, and that two nodes
 * never announce for long. failover.long.test.ts runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import { assertSoleOwner, longestSilenceMs, startRing } from './failover-start.ts'
import { freeze, sleep } from './wire-namespace.ts'

/** Twice the benchmark's threshold of 1 s, because the machine may be loaded. */
const TAKEN_OVER_MS = 2000
const ONE_OWNER_MS = 2000
/** Half of the outage that a crash causes. The benchmark enforces the real threshold of 50 ms. */
const HANDED_OVER_MS = 200

test('other nodes take over from a crashed speaker within 2 s, and it regains its addresses after a restart', async () => {
  const { scene, prober, owner } = await startRing()
  const crashedMs = monotonicMs()
  scene.speaker('node-1').signal('SIGKILL')
  const tookMs = (await prober.takenOver(owner, crashedMs)) - crashedMs
  assert.ok(tookMs <= TAKEN_OVER_MS, `${tookMs} ms`)
  const backMs = monotonicMs()
  await scene.start('node-1')
  await prober.settled(owner)
  assert.ok(longestSilenceMs(prober, backMs) <= HANDED_OVER_MS, 'failback causes no gap in ARP replies')
})

test('other nodes take over from a suspended speaker, which is the sole owner again within 2 s of resuming', async () => {
  const { scene, prober, owner } = await startRing()
  const hungMs = monotonicMs()
  await freeze(scene.speaker('node-1').pid)
  const tookMs = (await prober.takenOver(owner, hungMs)) - hungMs
  assert.ok(tookMs <= TAKEN_OVER_MS, `${tookMs} ms`)
  await sleep(1000)
  const awakeMs = monotonicMs()
  scene.speaker('node-1').signal('SIGCONT')
  await sleep(ONE_OWNER_MS + 1000)
  await assertSoleOwner(prober, awakeMs, ONE_OWNER_MS)
  await prober.settled(owner)
})

test('suspending a speaker for 150 ms causes no failover', async () => {
  const { scene, prober, owner } = await startRing()
  const hungMs = monotonicMs()
  await freeze(scene.speaker('node-1').pid)
  await sleep(150)
  scene.speaker('node-1').signal('SIGCONT')
  await sleep(1500)
  await prober.settled(owner)
  const span = { fromMs: hungMs, toMs: monotonicMs() }
  for (const ip of prober.ips) assert.deepEqual([...prober.record.claimants(ip, span)], [owner])
})

test('a speaker hands over its addresses on SIGTERM before it exits', async () => {
  const { scene, prober, owner } = await startRing()
  const toldMs = monotonicMs()
  scene.speaker('node-1').signal('SIGTERM')
  assert.equal(await scene.speaker('node-1').ended(), 0)
  const goneMs = monotonicMs()
  assert.ok(goneMs - toldMs <= 2000, `it ended after ${goneMs - toldMs} ms`)
  await prober.takenOver(owner, toldMs)
  await sleep(1000)
  const silentMs = longestSilenceMs(prober, toldMs)
  assert.ok(silentMs <= HANDED_OVER_MS, `${silentMs} ms without an ARP reply`)
  await assertSoleOwner(prober, toldMs, ONE_OWNER_MS)
})

test('a rolling restart of all speakers causes no long ARP gap, and every address returns to its owner', async () => {
  const { scene, prober, owner } = await startRing()
  const beganMs = monotonicMs()
  for (const node of scene.nodes) {
    scene.speaker(node).signal('SIGTERM')
    assert.equal(await scene.speaker(node).ended(), 0)
    await scene.start(node)
  }
  await prober.settled(owner)
  const silentMs = longestSilenceMs(prober, beganMs)
  assert.ok(silentMs <= HANDED_OVER_MS, `${silentMs} ms without an ARP reply`)
})
