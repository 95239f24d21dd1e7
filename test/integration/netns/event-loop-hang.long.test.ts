// SPDX-License-Identifier: Apache-2.0
/** Tests failover when a speaker's main thread hangs while its native threads keep running. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rankL2Candidates } from '../../../src/plan/l2-election.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { FAST_DETECTOR_FLAG } from '../../framework/netns/failover-fixture.ts'
import { generateServiceAddresses } from '../../framework/netns/failover-manifests.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { assertSoleOwner, startArpProber, startSpeakerCluster } from './failover-setup.ts'
import { withMainThreadSuspended } from './hang-thread.ts'

/** Watchdog timeout, after which the native threads stop sending for the hung speaker. */
const WATCHDOG_MS = 3000
/** The node's kernel still answers and forwards no connections to other nodes, so the memberlist decides. */
const MAX_FAILOVER_MS = 7000
const MAX_DUAL_OWNER_MS = 2000

test("other nodes announce existing and new Services while a speaker's main thread hangs, until it resumes", async () => {
  const { fixture, prober, owner } = await startSpeakerCluster()
  const isOwnedByFirstNode = (ip: string) =>
    rankL2Candidates({ candidates: fixture.nodes, ads: [], ip })[0] === 'node-1'
  const added = generateServiceAddresses(100).slice(fixture.addresses.length).filter(isOwnedByFirstNode).slice(0, 3)
  const probers = [prober, await startArpProber(fixture, added, 'visitor')]

  await withMainThreadSuspended(fixture.speaker('node-1').pid, async () => {
    const hungMs = monotonicMs()
    fixture.addServices(added)
    for (const client of probers) {
      const elapsedMs = (await client.waitForTakeover(owner, hungMs)) - hungMs
      assert.ok(elapsedMs <= WATCHDOG_MS + MAX_FAILOVER_MS, `${elapsedMs} ms`)
    }
    await sleep(2000)
    for (const client of probers) await assertSoleOwner(client, hungMs, WATCHDOG_MS + MAX_FAILOVER_MS)
  })

  const resumedMs = monotonicMs()
  await sleep(MAX_DUAL_OWNER_MS + 1000)
  for (const client of probers) {
    await assertSoleOwner(client, resumedMs, MAX_DUAL_OWNER_MS)
    await client.waitForSoleOwner(owner)
  }
})

test('a main thread stall of 1.5 s, the worst case for long work, causes no failover', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster({ flags: [FAST_DETECTOR_FLAG] })
  const hungMs = monotonicMs()
  await withMainThreadSuspended(fixture.speaker('node-1').pid, () => sleep(1500))
  await sleep(1500)
  await prober.waitForSoleOwner(owner)
  const span = { fromMs: hungMs, toMs: monotonicMs() }
  for (const ip of prober.ips) assert.deepEqual([...prober.record.listClaimants(ip, span)], [owner])
})
