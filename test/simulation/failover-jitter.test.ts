// SPDX-License-Identifier: Apache-2.0
/** Tests the failure detector in simulated time against latency spikes between nodes, as on VPN and Wi-Fi links. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

/**
 * Runs ten spikes of 600 to 900 ms, and returns the cluster and how often a speaker was declared dead. They delay the
 * packets of one node, so that the others have a majority.
 */
async function runDelaySpikes(heartbeatIntervalMs: number) {
  const cluster = await SimSpeakerCluster.startAll({ nodes: 3, services: 12 }, { heartbeatIntervalMs })
  await cluster.advance(5000)
  for (let spike = 0; spike < 10; spike++) {
    cluster.network.setDelayMs(cluster.getNode(0).address, '*', [600, 900])
    await cluster.advance(1000)
    cluster.network.setDelayMs(cluster.getNode(0).address, '*', [20, 60])
    await cluster.advance(5000)
  }
  const lost = cluster.nodes.flatMap(({ log }) => log.filter(({ event }) => event === 'speakerLost'))
  return { cluster, lostSpeakers: lost.length }
}

test('with a failure detector interval of 1 s, network delay spikes cause no speaker to be declared dead', async () => {
  const { cluster, lostSpeakers } = await runDelaySpikes(1000)
  assert.deepEqual([lostSpeakers, cluster.findOwnershipViolations()], [0, []])
})

// This is the control: it shows that the spikes are long enough to matter.
test('with a failure detector interval of 100 ms, network delay spikes cause speakers to be declared dead', async () => {
  assert.ok((await runDelaySpikes(100)).lostSpeakers > 0)
})
