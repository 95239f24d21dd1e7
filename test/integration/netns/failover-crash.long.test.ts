// SPDX-License-Identifier: Apache-2.0
/**
 * Tests layer 2 failover when a speaker exits or is suspended: which node takes over, how fast, and that two nodes
 * never announce for long.
 */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SHUTDOWN_TIMEOUT_MS } from '../../../src/daemon/lifecycle.ts'
import { mention } from '../../framework/mention.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { FAST_DETECTOR_FLAG } from '../../framework/netns/failover-fixture.ts'
import { sleep, suspendProcess } from '../../framework/netns/network-namespace.ts'
import {
  assertSoleOwner,
  createFailoverFixture,
  measureLongestReplyGapMs,
  startArpProber,
  startSpeakerCluster,
} from './failover-setup.ts'

/** Twice the benchmark's threshold of 1 s, because the machine may be loaded. */
const MAX_FAILOVER_MS = 2000
/** A speaker whose port accepts connections is left to the memberlist, unless it has connection forwarding. */
const MAX_MEMBERLIST_FAILOVER_MS = 9000
const MAX_DUAL_OWNER_MS = 2000
/** Half of the shortest outage that a crash causes. */
const MAX_MOVE_GAP_MS = 200

test('with an explicit interval, other nodes take over from a crashed speaker within 2 s, and it regains its addresses after a restart', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster({ flags: [FAST_DETECTOR_FLAG] })
  const crashedMs = monotonicMs()
  fixture.speaker('node-1').signal('SIGKILL')
  const elapsedMs = (await prober.waitForTakeover(owner, crashedMs)) - crashedMs
  assert.ok(elapsedMs <= MAX_FAILOVER_MS, `${elapsedMs} ms`)
  const restartedMs = monotonicMs()
  await fixture.start('node-1')
  await prober.waitForSoleOwner(owner)
  assert.ok(measureLongestReplyGapMs(prober, restartedMs) <= MAX_MOVE_GAP_MS, 'failback causes no gap in ARP replies')
})

test('other nodes take over from a suspended speaker, which is the sole owner again within 2 s of resuming', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster()
  const hungMs = monotonicMs()
  await suspendProcess(fixture.speaker('node-1').pid)
  const elapsedMs = (await prober.waitForTakeover(owner, hungMs)) - hungMs
  assert.ok(elapsedMs <= MAX_MEMBERLIST_FAILOVER_MS, `${elapsedMs} ms`)
  await sleep(1000)
  const resumedMs = monotonicMs()
  fixture.speaker('node-1').signal('SIGCONT')
  await sleep(MAX_DUAL_OWNER_MS + 1000)
  await assertSoleOwner(prober, resumedMs, MAX_DUAL_OWNER_MS)
  await prober.waitForSoleOwner(owner)
})

test('with --l2-failback=manual, a speaker that was replaced while it was suspended sends nothing for its addresses', async () => {
  const fixture = await createFailoverFixture()
  const flags = ['--l2-failback=manual']
  // The speaker that starts first has all addresses.
  for (const node of fixture.nodes) await fixture.start(node, { flags })
  const prober = await startArpProber(fixture, fixture.addresses.slice(0, 3))
  const owner = fixture.getMac('node-1')
  await prober.waitForSoleOwner(owner)

  await suspendProcess(fixture.speaker('node-1').pid)
  // As in a larger cluster, other packets queue up between the suspect and the dead message, so they are read apart.
  const port = `/dev/udp/${fixture.host('node-1').config.address}/7946`
  const sendPackets = `sleep 3; for _ in {1..20}; do for _ in {1..5}; do echo >${port}; done; sleep 0.1; done`
  await Promise.all([
    prober.waitForTakeover(owner, monotonicMs()),
    fixture.host('node-2').run(['bash', '-c', sendPackets]),
  ])

  const fromMs = monotonicMs()
  fixture.speaker('node-1').signal('SIGCONT')
  await sleep(3000)
  await prober.flush()

  for (const ip of prober.ips) assert.ok(!prober.record.listClaims(ip, fromMs).some(({ mac }) => mac === owner), ip)
})

test('suspending a speaker for 150 ms causes no failover', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster({ flags: [FAST_DETECTOR_FLAG] })
  const hungMs = monotonicMs()
  await suspendProcess(fixture.speaker('node-1').pid)
  await sleep(150)
  fixture.speaker('node-1').signal('SIGCONT')
  await sleep(1500)
  await prober.waitForSoleOwner(owner)
  const span = { fromMs: hungMs, toMs: monotonicMs() }
  for (const ip of prober.ips) assert.deepEqual([...prober.record.listClaimants(ip, span)], [owner])
})

test('a speaker hands over its addresses on SIGTERM before it exits', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster()
  const signalledMs = monotonicMs()
  fixture.speaker('node-1').signal('SIGTERM')
  assert.equal(await fixture.speaker('node-1').waitForExit(), 0)
  const exitedMs = monotonicMs()
  assert.ok(exitedMs - signalledMs < SHUTDOWN_TIMEOUT_MS, `it ended after ${exitedMs - signalledMs} ms`)
  await prober.waitForTakeover(owner, signalledMs)
  await sleep(1000)
  const gapMs = measureLongestReplyGapMs(prober, signalledMs)
  assert.ok(gapMs <= MAX_MOVE_GAP_MS, `${gapMs} ms without an ARP reply`)
  await assertSoleOwner(prober, signalledMs, MAX_DUAL_OWNER_MS)
})

test('a speaker exits when its node gets another address, and regains its addresses when it is restarted there', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster()
  const host = fixture.host('node-1')
  const changedMs = monotonicMs()
  const commands = `address del ${host.config.address}/24 dev eth0\naddress add 192.168.1.33/24 dev eth0`
  await host.run(['ip', '-batch', '-'], commands)
  await fixture.speaker('node-1').waitForLog(mention('changed', `${host.config.address} to 192.168.1.33`))
  assert.equal(await fixture.speaker('node-1').waitForExit(), 0)
  await prober.waitForTakeover(owner, changedMs)
  await fixture.start('node-1', { address: '192.168.1.33' })
  await prober.waitForSoleOwner(owner)
})
