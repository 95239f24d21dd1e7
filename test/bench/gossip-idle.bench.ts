// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the CPU and bandwidth usage of one speaker in an idle memberlist of 50 members. The other members run only
 * gossip, so the speaker has no BFD sessions.
 */
import { join } from 'node:path'
import { runScriptInSandbox } from '../framework/netns/run-script-in-sandbox.ts'
import { buildTemporaryBundle } from './failover-runner.ts'
import type { GossipIdleUsage } from './gossip-idle-worker.ts'
import type { Measurement } from './measurement.ts'

const SCRIPT = join(import.meta.dirname, 'gossip-idle-worker.ts')

export async function bench(): Promise<readonly Measurement[]> {
  const output = await runScriptInSandbox([SCRIPT, await buildTemporaryBundle()])
  const { coreShare, sentBitsPerSecond, receivedBitsPerSecond }: GossipIdleUsage = JSON.parse(output)
  const name = 'memberlist of 50 members at rest'
  return [
    { name: `${name}: processor time`, value: 100 * coreShare, unit: '% of a core', threshold: null },
    {
      name: `${name}: sent and received`,
      value: (sentBitsPerSecond + receivedBitsPerSecond) / 1000,
      unit: 'kbit/s',
      threshold: 20,
      timer: 'memberlist probe and push/pull intervals',
      note: `${(sentBitsPerSecond / 1000).toFixed(1)} kbit/s sent`,
    },
  ]
}
