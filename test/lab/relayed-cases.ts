// SPDX-License-Identifier: Apache-2.0
/**
 * Tests two speakers between which gossip port 7946 is blocked. indirect-reachability.test.ts runs this file.
 * test/cluster/torn-ring-cases.ts has the full scenario.
 */
import { test } from 'node:test'
import { startRing } from './failover-start.ts'

const PATIENCE_MS = 40_000

test('both speakers log that they reach each other only through a third node, and no address moves', async () => {
  const { scene, prober, owner } = await startRing()
  const other = scene.host('node-2').plan.address
  const wall = `table ip wall {
    chain in { type filter hook input priority 0; ip saddr ${other} meta l4proto { tcp, udp } th dport 7946 drop; }
    chain out { type filter hook output priority 0; ip daddr ${other} meta l4proto { tcp, udp } th dport 7946 drop; }
  }`
  await scene.host('node-1').run(['nft', '-f', '-'], wall)
  await scene.speaker('node-1').said('node node-2 answers only through node-3', PATIENCE_MS)
  await scene.speaker('node-2').said('node node-1 answers only through node-3', PATIENCE_MS)
  await prober.settled(owner)
})
