// SPDX-License-Identifier: Apache-2.0
/** Tests in simulated time that speakers find a lossy link from their memberlist pings, and nothing else. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startLinkHealthChecks } from '../../src/speaker/node-checks/link-health.ts'
import { SimSpeakerCluster } from '../framework/fake/speaker-cluster.ts'

/** `current` has each node's finding now, and `reporters` the nodes that ever had one. */
async function startCluster(nodes: number) {
  const cluster = await SimSpeakerCluster.startAll({ nodes, services: 0 })
  const [current, reporters] = [new Map<string, string>(), new Set<string>()]
  for (const [number, { name }] of cluster.nodes.entries()) {
    startLinkHealthChecks({
      node: name,
      listPools: () => [],
      countPings: () => cluster.getNode(number).membership.speakerList.countPings(),
      listUnresolvedGateways: () => [],
      report([finding]) {
        if (!finding) return void current.delete(name)
        current.set(name, finding.message)
        reporters.add(name)
      },
      clock: cluster.clock,
      signal: new AbortController().signal,
    })
  }
  await cluster.advance(10_000)
  return { cluster, current, reporters }
}

for (const { nodes, expectedReporters, expected } of [
  { nodes: 2, expectedReporters: ['node0', 'node1'], expected: /^The link of node0 or node1 loses/ },
  { nodes: 3, expectedReporters: ['node1'], expected: /^The link of node1 loses/ },
  { nodes: 8, expectedReporters: ['node1'], expected: /^The link of node1 loses/ },
]) {
  test(`of ${nodes} speakers, only ${expectedReporters.join(' and ')} report a link that loses 25 %, until it is repaired`, async () => {
    const { cluster, current, reporters } = await startCluster(nodes)
    const setLoss = (probability: number) => {
      cluster.network.setLoss(cluster.getNode(1).address, '*', probability)
      cluster.network.setLoss('*', cluster.getNode(1).address, probability)
    }
    setLoss(0.25)
    await cluster.advance(60_000)
    assert.match(current.get('node1') ?? '', expected)
    setLoss(0)
    await cluster.advance(65_000)
    assert.deepEqual([current.size, [...reporters].toSorted()], [0, expectedReporters])
  })
}

const DISTURBANCES: readonly Readonly<{
  name: string
  begin(cluster: SimSpeakerCluster): unknown
  end?(cluster: SimSpeakerCluster): unknown
}>[] = [
  { name: 'is paused', begin: (one) => one.stop(one.getNode(1)), end: (one) => one.resume(one.getNode(1)) },
  {
    name: 'has a stalled event loop',
    begin: (one) => one.hang(one.getNode(1)),
    end: (one) => one.resume(one.getNode(1)),
  },
  { name: 'restarts', begin: (one) => one.crash(one.getNode(1)), end: (one) => one.restart(1) },
  {
    name: 'has a slow link',
    begin: (one) => one.network.setDelayMs('*', '*', [200, 900]),
    end: (one) => one.network.setDelayMs('*', '*', 1),
  },
]
for (const nodes of [2, 3]) {
  for (const { name, begin, end } of DISTURBANCES) {
    test(`none of ${nodes} speakers reports packet loss if one ${name} again and again`, async () => {
      const { cluster, reporters } = await startCluster(nodes)
      for (let round = 0; round < 20; round++) {
        begin(cluster)
        await cluster.advance(700 + 100 * round)
        await end?.(cluster)
        await cluster.advance(1300)
      }
      assert.deepEqual([...reporters], [])
    })
  }
}

test('no speaker reports packet loss if a firewall starts to block the gossip port between two of three', async () => {
  const { cluster, reporters } = await startCluster(3)
  cluster.network.blockPort(cluster.getNode(0).address, cluster.getNode(1).address, 7946)
  await cluster.advance(90_000)
  assert.deepEqual([...reporters], [])
})

test('no speaker reports packet loss after a link has been down three times', async () => {
  const { cluster, reporters } = await startCluster(3)
  for (const downMs of [2000, 5000, 20_000]) {
    cluster.isolate(cluster.getNode(1))
    await cluster.advance(downMs)
    cluster.network.heal()
    await cluster.advance(10_000)
  }
  assert.deepEqual([...reporters], [])
})
