// SPDX-License-Identifier: Apache-2.0
/** Tests Services with a node health check whose endpoint is absent, appears and disappears. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { before, suite, test } from 'node:test'
import { mention } from '../../framework/mention.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import type { ArpProber } from '../../framework/netns/arp-prober.ts'
import { getSandboxDirectory } from '../../framework/netns/sandbox.ts'
import { waitForServiceAddress } from '../../framework/netns/wait-for-service.ts'
import { HealthCheckFixture } from './health-fixture.ts'

const directory = getSandboxDirectory()
assert(directory, 'this file must run in a sandbox')
const DIRECTORY = directory

/** Health check ports of the example's Service and of the second Service. */
const [PORT, OTHER_PORT] = [8080, 8081]
const INTERVAL_MS = 2000
/**
 * A check fails after three failed probes and passes after two successful ones. The first probe occurs within one
 * interval.
 */
const FAIL_BOUNDS = { earliestMs: 2 * INTERVAL_MS - 200, latestMs: 3 * INTERVAL_MS + 2000 }
const PASS_BOUNDS = { earliestMs: INTERVAL_MS - 200, latestMs: 2 * INTERVAL_MS + 2000 }
const NEVER_PASSED_EVENT = 'healthCheckNeverPassed'

let fixture: HealthCheckFixture
let example: string
let other: string
let otherProber: ArpProber

before(async () => {
  fixture = await HealthCheckFixture.build(DIRECTORY)
  for (const node of fixture.cluster.nodes) await fixture.startResponder(node, OTHER_PORT)
  fixture.applyExampleService()
  example = await waitForServiceAddress(fixture.cluster, 'whoami')
  fixture.applyServiceCopy('checked', OTHER_PORT)
  other = await waitForServiceAddress(fixture.cluster, 'checked')
  otherProber = await fixture.startArpProber(other)
})

type Bounds = typeof FAIL_BOUNDS

/** Waits until `mac` is the sole owner, and asserts that the takeover time lies within the bounds. */
async function assertMovesWithin(prober: ArpProber, mac: string, { earliestMs, latestMs }: Bounds): Promise<void> {
  const fromMs = monotonicMs()
  const previousOwner = prober.record.findLastReply(prober.ips[0] ?? '')?.mac ?? ''
  const elapsedMs = (await prober.waitForTakeover(previousOwner, fromMs)) - fromMs
  assert.ok(elapsedMs >= earliestMs && elapsedMs <= latestMs, `${elapsedMs} ms`)
  await prober.waitForSoleOwner(mac)
}

/** Asserts that the addresses got ARP replies without a gap since `fromMs`. */
async function assertNoReplyGap(prober: ArpProber, fromMs: number): Promise<void> {
  await prober.flush()
  const span = { fromMs, toMs: monotonicMs() - 50 }
  for (const ip of prober.ips) assert.ok(prober.record.measureMaxReplyGapMs(ip, span) < 500)
}

suite("the effect of two Services' health checks on which node announces their addresses", () => {
  test('a Service whose health check never passed is still announced, and only its owner logs a warning', async () => {
    const [owner, ...others] = fixture.rankNodes(example)
    assert(owner)
    const prober = await fixture.startArpProber(example)
    await prober.waitForSoleOwner(owner.config.mac)

    const fromMs = monotonicMs()
    await fixture.getSpeaker(owner).waitForLog(NEVER_PASSED_EVENT, FAIL_BOUNDS.latestMs)
    for (const node of others) {
      await fixture.waitForCheckState(node, { port: PORT, state: 'failing', timeoutMs: FAIL_BOUNDS.latestMs })
    }

    await Promise.all(fixture.cluster.nodes.map((node) => fixture.startResponder(node, PORT)))
    for (const node of fixture.cluster.nodes) {
      await fixture.waitForCheckState(node, { port: PORT, state: 'passing', timeoutMs: PASS_BOUNDS.latestMs })
    }

    await prober.waitForSoleOwner(owner.config.mac)
    await assertNoReplyGap(prober, fromMs)

    assert.deepEqual(
      others.flatMap((node) => fixture.findLogEvents(node, NEVER_PASSED_EVENT)),
      [],
    )
    const [warning, ...again] = fixture.findLogEvents(owner, NEVER_PASSED_EVENT)
    assert.deepEqual([warning?.['level'], warning?.['service'], again], ['warn', 'default/whoami', []])
    assert.match(String(warning?.['msg']), mention('port 8080', '200', 'no node'))
    await prober.stop()
  })

  test("the address moves when the owner's health check fails, and returns when it passes or fails on every node", async () => {
    const [owner, next, last] = fixture.rankNodes(other)
    assert(owner && next && last)
    const prober = otherProber
    for (const node of fixture.cluster.nodes) {
      await fixture.waitForCheckState(node, { port: OTHER_PORT, state: 'passing', timeoutMs: PASS_BOUNDS.latestMs })
    }
    await prober.waitForSoleOwner(owner.config.mac)
    const span = { fromMs: 0, toMs: monotonicMs() }
    const all = prober.record.listClaimants(other, span)
    assert.deepEqual(
      [...all],
      [owner.config.mac],
      'the first node to pass does not take the address while others are still probing',
    )
    const fromMs = monotonicMs()
    await fixture.stopResponder(owner, OTHER_PORT)
    await assertMovesWithin(prober, next.config.mac, FAIL_BOUNDS)

    const restartedMs = monotonicMs()
    await fixture.restartSpeaker(owner)
    await prober.waitForSoleOwner(next.config.mac)
    const claimants = prober.record.listClaimants(other, { fromMs: restartedMs, toMs: monotonicMs() })
    assert.deepEqual(
      [...claimants],
      [next.config.mac],
      'a restarted speaker does not take the address from a healthy node',
    )

    await fixture.startResponder(owner, OTHER_PORT)
    await assertMovesWithin(prober, owner.config.mac, PASS_BOUNDS)
    await Promise.all([next, last, owner].map((node) => fixture.stopResponder(node, OTHER_PORT)))
    const stoppedMs = monotonicMs()
    for (const node of [next, last]) {
      await fixture.waitForCheckState(node, { port: OTHER_PORT, state: 'failing', timeoutMs: FAIL_BOUNDS.latestMs })
    }
    await prober.waitForSoleOwner(owner.config.mac)
    await assertNoReplyGap(prober, fromMs)
    assert.ok(monotonicMs() - stoppedMs >= FAIL_BOUNDS.earliestMs)
    const warned = fixture.cluster.nodes.flatMap((node) =>
      fixture.findLogEvents(node, NEVER_PASSED_EVENT).map(({ service }) => service),
    )
    assert.ok(!warned.includes('default/checked'), 'a check that has passed before causes no warning')
    await prober.stop()
  })
})
