// SPDX-License-Identifier: Apache-2.0
/** Tests the boot delay with real speakers, one of which has the uptime of a node that has just booted. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { test } from 'node:test'
import { BOOT_DELAY_MS } from '../../../src/speaker/standing/boot-delay.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { FAST_DETECTOR_FLAG } from '../../framework/netns/failover-fixture.ts'
import { buildUptimeCommand } from '../../framework/netns/network-namespace.ts'
import { startSpeakerCluster } from './failover-setup.ts'

const BOOT_DELAY_LOG = /"code":"bootDelay"/

test('a speaker waits for 30 s after a boot, and does not wait again in a new Pod or after a crash', async () => {
  const flags = [FAST_DETECTOR_FLAG]
  const { fixture, prober, owner } = await startSpeakerCluster({ flags })

  const killSpeaker = async () => {
    const killedMs = monotonicMs()
    fixture.speaker('node-1').signal('SIGKILL')
    await prober.waitForTakeover(owner, killedMs)
  }
  await killSpeaker()

  const bootedMs = monotonicMs()
  const startSpeaker = () => {
    const uptimeSeconds = (monotonicMs() - bootedMs) / 1000
    return fixture.start('node-1', { flags, wrapperCommand: buildUptimeCommand(uptimeSeconds) })
  }

  const first = await startSpeaker()
  assert.ok(monotonicMs() - bootedMs < BOOT_DELAY_MS, 'the speaker must be ready during its delay')

  await prober.waitForSoleOwner(owner, undefined, 2 * BOOT_DELAY_MS)

  const duringDelay = { fromMs: bootedMs, toMs: bootedMs + BOOT_DELAY_MS }
  for (const ip of prober.ips) assert.ok(!prober.record.listClaimants(ip, duringDelay).has(owner), ip)
  assert.equal(first.findLogLines(BOOT_DELAY_LOG).length, 1)

  first.signal('SIGTERM')
  await first.waitForExit()
  rmSync(fixture.getRunDirectory('node-1'), { recursive: true })
  const inNewPod = await startSpeaker()
  await prober.waitForSoleOwner(owner)

  assert.deepEqual(inNewPod.findLogLines(BOOT_DELAY_LOG), [])

  await killSpeaker()
  const afterCrash = await startSpeaker()
  await prober.waitForSoleOwner(owner)

  assert.deepEqual(afterCrash.findLogLines(BOOT_DELAY_LOG), [])
})
