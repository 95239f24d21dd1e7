// SPDX-License-Identifier: Apache-2.0
/**
 * Tests two speakers between which gossip port 7946 is blocked.
 * test/integration/apiserver/speaker/gossip-port-blocked.long.test.ts has the full scenario.
 */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { startSpeakerCluster } from './failover-setup.ts'

const TIMEOUT_MS = 40_000

test('two speakers log that they reach each other only through a third node, and no address moves', async () => {
  const { fixture, prober, owner } = await startSpeakerCluster()
  const other = fixture.host('node-2').config.address
  const firewall = `table ip wall {
    chain in { type filter hook input priority 0; ip saddr ${other} meta l4proto { tcp, udp } th dport 7946 drop; }
    chain out { type filter hook output priority 0; ip daddr ${other} meta l4proto { tcp, udp } th dport 7946 drop; }
  }`
  await fixture.host('node-1').run(['nft', '-f', '-'], firewall)
  await fixture.speaker('node-1').waitForLog('node node-2 is reachable only through node-3', TIMEOUT_MS)
  await fixture.speaker('node-2').waitForLog('node node-1 is reachable only through node-3', TIMEOUT_MS)
  await prober.waitForSoleOwner(owner)
})
