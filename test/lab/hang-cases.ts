// SPDX-License-Identifier: Apache-2.0
/**
 * Tests failover when a speaker's main thread hangs while its native threads keep running. event-loop-hang.long.test.ts
 * runs this file.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { someAddresses } from '../../lab/failover-objects.ts'
import { monotonicMs } from '../../lab/failover-record.ts'
import { rankingOf } from '../../src/plan/election.ts'
import { assertSoleOwner, probe, startRing } from './failover-start.ts'
import { whileHung } from './hang-thread.ts'
import { sleep } from './wire-namespace.ts'

/** Watchdog timeout, after which the native threads stop sending for the hung speaker. */
const SILENT_MS = 3000
/** Same limit as for a crash. */
const TAKEN_OVER_MS = 2000
const ONE_OWNER_MS = 2000

test("other nodes announce existing and new Services while a speaker's main thread hangs, until it resumes", async () => {
  const { scene, prober, owner } = await startRing()
  const isOurs = (ip: string) => rankingOf({ candidates: scene.nodes, ads: [], ip })[0] === 'node-1'
  const added = someAddresses(100).slice(scene.addresses.length).filter(isOurs).slice(0, 3)
  const stations = [prober, await probe(scene, added, 'visitor')]
  await whileHung(scene.speaker('node-1').pid, async () => {
    const hungMs = monotonicMs()
    scene.add(added)
    for (const station of stations) {
      const tookMs = (await station.takenOver(owner, hungMs)) - hungMs
      assert.ok(tookMs <= SILENT_MS + TAKEN_OVER_MS, `${tookMs} ms`)
    }
    await sleep(2000)
    for (const station of stations) await assertSoleOwner(station, hungMs, SILENT_MS + TAKEN_OVER_MS)
  })
  const awakeMs = monotonicMs()
  await sleep(ONE_OWNER_MS + 1000)
  for (const station of stations) {
    await assertSoleOwner(station, awakeMs, ONE_OWNER_MS)
    await station.settled(owner)
  }
})

test('a main thread stall of 1.5 s, the worst case for long work, causes no failover', async () => {
  const { scene, prober, owner } = await startRing()
  const hungMs = monotonicMs()
  await whileHung(scene.speaker('node-1').pid, () => sleep(1500))
  await sleep(1500)
  await prober.settled(owner)
  const span = { fromMs: hungMs, toMs: monotonicMs() }
  for (const ip of prober.ips) assert.deepEqual([...prober.record.claimants(ip, span)], [owner])
})
