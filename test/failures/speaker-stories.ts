// SPDX-License-Identifier: Apache-2.0
/**
 * Failure scenarios for speakers. Each starts and ends with three healthy speakers, and with node-1 as the Layer 2
 * owner.
 */
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import { monotonicMs } from '../../lab/failover-record.ts'
import { type FailureScene, NODES } from './failure-scene.ts'

export async function speakerStops(scene: FailureScene): Promise<void> {
  assert.equal(await scene.on('node-1').stop(), 0)
  await sleep(1000)
  await scene.start('node-1')
}

export async function speakerCrashes(scene: FailureScene): Promise<void> {
  const sinceMs = monotonicMs()
  await scene.on('node-1').kill()
  await takenOver(scene, sinceMs)
  await scene.start('node-1')
}

export async function twoSpeakersCrash(scene: FailureScene): Promise<void> {
  const sinceMs = monotonicMs()
  await Promise.all([scene.on('node-1').kill(), scene.on('node-2').kill()])
  await takenOver(scene, sinceMs)
  await Promise.all([scene.start('node-1'), scene.start('node-2')])
}

/** Restarts all speakers like a DaemonSet rolling update: the next is replaced when the previous one is ready. */
export async function speakersAreUpgraded(scene: FailureScene): Promise<void> {
  for (const node of NODES) {
    assert.equal(await scene.on(node).stop(), 0)
    await scene.start(node)
  }
}

/** Suspends a speaker for a few seconds, as during the live migration of a virtual machine. */
export async function speakerPauses(scene: FailureScene): Promise<void> {
  const sinceMs = monotonicMs()
  scene.on('node-1').pause()
  await takenOver(scene, sinceMs)
  await sleep(2000)
  scene.on('node-1').resume()
}

/** Lets a speaker run for only 10 ms of every 100 ms, like a Pod that is throttled by its CPU limit. */
export async function speakerIsSlow(scene: FailureScene): Promise<void> {
  const speaker = scene.on('node-1')
  for (const endMs = monotonicMs() + 5000; monotonicMs() < endMs; ) {
    speaker.pause()
    await sleep(90)
    speaker.resume()
    await sleep(10)
  }
}

/** Waits until another node answers ARP for the address that node-1 owned. */
export async function takenOver(scene: FailureScene, sinceMs: number): Promise<void> {
  await scene.prober.takenOver(scene.host('node-1').plan.mac, sinceMs)
}
