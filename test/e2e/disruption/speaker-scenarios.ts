// SPDX-License-Identifier: Apache-2.0
/**
 * Failure scenarios for speakers. Each starts and ends with three healthy speakers, and with node-1 as the Layer 2
 * owner.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { type FailureFixture, NODES } from './failure-fixture.ts'

export async function restartSpeaker(fixture: FailureFixture): Promise<void> {
  assert.equal(await fixture.getProcess('node-1').stop(), 0)
  await sleep(1000)
  await fixture.start('node-1')
}

export async function crashSpeaker(fixture: FailureFixture): Promise<void> {
  const sinceMs = monotonicMs()
  await fixture.getProcess('node-1').kill()
  await waitForFailover(fixture, sinceMs)
  await fixture.start('node-1')
}

export async function crashTwoSpeakers(fixture: FailureFixture): Promise<void> {
  const sinceMs = monotonicMs()
  await Promise.all([fixture.getProcess('node-1').kill(), fixture.getProcess('node-2').kill()])
  await waitForFailover(fixture, sinceMs)
  await Promise.all([fixture.start('node-1'), fixture.start('node-2')])
}

/** Restarts all speakers like a DaemonSet rolling update: the next is replaced when the previous one is ready. */
export async function upgradeAllSpeakers(fixture: FailureFixture): Promise<void> {
  for (const node of NODES) {
    assert.equal(await fixture.getProcess(node).stop(), 0)
    await fixture.start(node)
  }
}

/** Suspends a speaker for a few seconds, as during the live migration of a virtual machine. */
export async function suspendSpeaker(fixture: FailureFixture): Promise<void> {
  const sinceMs = monotonicMs()
  fixture.getProcess('node-1').pause()
  await waitForFailover(fixture, sinceMs)
  await sleep(2000)
  fixture.getProcess('node-1').resume()
}

/** Lets a speaker run for only 10 ms of every 100 ms, like a Pod that is throttled by its CPU limit. */
export async function throttleSpeaker(fixture: FailureFixture): Promise<void> {
  const speaker = fixture.getProcess('node-1')
  for (const endMs = monotonicMs() + 5000; monotonicMs() < endMs;) {
    speaker.pause()
    await sleep(90)
    speaker.resume()
    await sleep(10)
  }
}

/** Waits until another node answers ARP for the address that node-1 owned. */
export async function waitForFailover(fixture: FailureFixture, sinceMs: number): Promise<void> {
  await fixture.prober.waitForTakeover(fixture.getHost('node-1').config.mac, sinceMs)
}
