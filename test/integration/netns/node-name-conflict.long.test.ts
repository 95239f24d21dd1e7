// SPDX-License-Identifier: Apache-2.0
/** Tests two speakers with the same node name: a cloned machine, and a node that returns with a new address. */
import '../../framework/netns/enter-sandbox.ts'
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DETECTOR_GRACE_MS } from '../../../src/speaker/membership/config.ts'
import { monotonicMs } from '../../framework/netns/arp-claim-log.ts'
import { sleep } from '../../framework/netns/network-namespace.ts'
import { assertSoleOwner, createFailoverFixture, startArpProber } from './failover-setup.ts'

/** A process takes seconds to start on a loaded machine. */
const START_TIMEOUT_MS = 20_000

test('the speaker of a cloned machine logs the name conflict and announces nothing until the original is gone', async () => {
  const fixture = await createFailoverFixture()
  await fixture.startAll()
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1'], 3))
  await prober.waitForSoleOwner(fixture.getMac('node-1'))
  const copiedMs = monotonicMs()
  const copy = fixture.launch('visitor', { nodeName: 'node-1' })
  await copy.waitForLog('"event":"nameInUse"', START_TIMEOUT_MS)
  await sleep(3000)
  await prober.flush()
  const span = { fromMs: copiedMs, toMs: monotonicMs() }
  for (const ip of prober.ips) assert.deepEqual([...prober.record.listClaimants(ip, span)], [fixture.getMac('node-1')])
  fixture.speaker('node-1').signal('SIGKILL')
  await prober.waitForSoleOwner(fixture.getMac('visitor'), 1000, DETECTOR_GRACE_MS + 10_000)
})

test('a crashed node that returns with a new IP address rejoins the memberlist promptly', async () => {
  const fixture = await createFailoverFixture()
  await fixture.startAll()
  const prober = await startArpProber(fixture, fixture.findAddressesByRanking(['node-1'], 3))
  const owner = fixture.getMac('node-1')
  await prober.waitForSoleOwner(owner)
  fixture.speaker('node-1').signal('SIGKILL')
  await prober.waitForTakeover(owner, monotonicMs())
  const move = 'address flush dev eth0\naddress add 192.168.1.31/24 dev eth0'
  await fixture.host('node-1').run(['ip', '-batch', '-'], move)
  await fixture.start('node-1', { address: '192.168.1.31' })
  const restartedMs = monotonicMs()
  await sleep(3000)
  await assertSoleOwner(prober, restartedMs, 2000)
  await prober.waitForSoleOwner(owner)
})
