// SPDX-License-Identifier: Apache-2.0
/** Shared setup for the failover tests: a fixture with speakers and an ARP prober, removed after each test. */
import assert from 'node:assert/strict'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach } from 'node:test'
import { monotonicMs } from '../../lab/failover-record.ts'
import { FailoverScene, type ScenePlan, type SpeakerPlan } from '../../lab/failover-scene.ts'
import { sandboxDirectory, settleIn } from '../../lab/sandbox.ts'
import { Prober } from './failover-prober.ts'

const cleanUps: (() => Promise<void>)[] = []
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).toReversed()) await cleanUp()
})

const directory = sandboxDirectory()
assert(directory, 'this file is run by failover.long.test.ts, in a sandbox')
await settleIn()
// The launcher may wait for this process, but the IPC channel must not keep this process alive.
process.channel?.unref()
const DIRECTORY = directory

/** Builds a failover fixture that is removed after the test. Its speakers are not started. */
export async function buildScene(plan: Partial<ScenePlan> = {}): Promise<FailoverScene> {
  const scene = await FailoverScene.build({ directory: DIRECTORY, ...plan })
  cleanUps.push(() => scene.dismantle())
  return scene
}

/**
 * Writes the gossip key to a new directory, laid out like a mounted Secret, and returns its path. It is removed with
 * the sandbox.
 */
export function secretDirectory(secret: string): string {
  const secrets = mkdtempSync(join(DIRECTORY, 'secret-'))
  writeFileSync(join(secrets, 'secretkey'), secret)
  return secrets
}

/** Starts an ARP prober for the addresses on one of the fixture's client hosts. It stops after the test. */
export async function probe(scene: FailoverScene, ips: readonly string[], client = 'client'): Promise<Prober> {
  const prober = new Prober(scene.host(client), ips)
  cleanUps.push(() => prober.stop())
  await prober.ready()
  return prober
}

/**
 * Starts three speakers and an ARP prober for three addresses of node-1, and waits until node-1 is their sole owner.
 */
export async function startRing(
  plan: SpeakerPlan = {},
): Promise<{ scene: FailoverScene; prober: Prober; owner: string }> {
  const scene = await buildScene()
  await scene.startAll(plan)
  const prober = await probe(scene, scene.addressesOf(['node-1'], 3))
  await prober.settled(scene.macOf('node-1'))
  return { scene, prober, owner: scene.macOf('node-1') }
}

/** Returns the longest time in milliseconds since `fromMs` for which any probed address got no ARP reply. */
export function longestSilenceMs(prober: Prober, fromMs: number): number {
  const toMs = monotonicMs()
  return Math.max(...prober.ips.map((ip) => prober.record.longestSilenceMs(ip, { fromMs, toMs })))
}

/**
 * Asserts that every address currently gets replies, and that only its current owner has claimed it later than
 * `withinMs` after `sinceMs`.
 */
export async function assertSoleOwner(prober: Prober, sinceMs: number, withinMs: number): Promise<void> {
  await prober.caughtUp()
  const toMs = monotonicMs()
  for (const ip of prober.ips) {
    const latest = prober.record.latestAnswer(ip)
    assert.ok(latest && toMs - latest.atMs < 1000, `${ip} gets no ARP reply`)
    const afterMs = (prober.record.lastDissentMs(ip, { fromMs: sinceMs, toMs }) ?? sinceMs) - sinceMs
    assert.ok(afterMs <= withinMs, `${ip} had two owners for ${afterMs} ms`)
  }
}
