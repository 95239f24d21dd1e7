// SPDX-License-Identifier: Apache-2.0
/** Tests a change of the memberlist key with real speakers. test/simulation/failover-keys.test.ts covers its timers. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { FAST_DETECTOR_FLAG } from '../../framework/netns/failover-fixture.ts'
import { createFailoverFixture, createSecretDirectory, startArpProber } from './failover-setup.ts'

test('a speaker that starts with a new key takes no address from the speakers that started with the old one', async () => {
  const secret = createSecretDirectory('the old key')
  const launch = { secret, flags: [FAST_DETECTOR_FLAG] }
  const fixture = await createFailoverFixture()
  await fixture.startAll(launch)
  const owner = fixture.getMac('node-1')
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1'], 3))
  await prober.waitForSoleOwner(owner)

  const fromMs = monotonicMs()
  renameSync(join(createSecretDirectory('the new key'), 'secretkey'), join(secret, 'secretkey'))
  for (const node of ['node-1', 'node-2']) await fixture.speaker(node).waitForLog('memberlistKeyAccepted')

  fixture.speaker('node-3').signal('SIGTERM')
  await fixture.speaker('node-3').waitForExit()
  await fixture.start('node-3', launch)
  for (const node of ['node-1', 'node-2']) await fixture.speaker(node).waitForLog('memberlistKeyChanged')

  await prober.flush()
  for (const ip of prober.ips) {
    assert.deepEqual([...prober.record.listClaimants(ip, { fromMs, toMs: monotonicMs() })], [owner])
  }
})
