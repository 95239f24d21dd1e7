// SPDX-License-Identifier: Apache-2.0
/** Plays random, overlapping faults on two replicas that mark the Pods of dead nodes. */
import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { DeadNodesCluster, type DeadNodesSetup } from './dead-nodes-cluster.ts'
import { type Fault, pick, type Simulation } from './history.ts'
import { testRandomHistories } from './search.ts'

/** Builds a fault from its conditions, which may name a node, another node and a replica. */
function impose(list: (node: string, other: string, replica: number) => readonly string[]): Fault<DeadNodesCluster> {
  return (cluster, { target, variant, durationMs }) => {
    const node = pick(cluster.nodes, target)
    const others = cluster.nodes.filter((one) => one !== node)
    return cluster.impose(list(node, pick(others, variant), variant % 2), durationMs)
  }
}

const SIMULATION: Simulation<DeadNodesSetup, DeadNodesCluster> = {
  describeSetup: ({ nodeCount, latencyMs }) => `A cluster of ${nodeCount}, whose API servers need ${latencyMs} ms.`,

  async start(setup, context) {
    const cluster = new DeadNodesCluster(setup, context)
    await context.clock.advance(2500)
    return cluster
  },

  faults: {
    gap: impose((node) => [`${node} is cut off`]),
    doubleGap: impose((node, other) => [`${node} is cut off`, `${other} is cut off`]),
    partialPartition: impose((node, _, replica) => [`replica ${replica} misses ${node}`]),
    splitView: impose((node, other) =>
      ['replica', 'API server'].flatMap((who) => [`${who} 0 misses ${node}`, `${who} 1 misses ${other}`]),
    ),
    killedSpeaker: impose((node) => [`${node} has no speaker`]),
    stalledReplica: impose((_, __, replica) => [`replica ${replica} stalls`]),
    stalledApiServers: impose(() => ['the API servers stall']),
    async crashedReplica(cluster, { variant }) {
      cluster.context.note(`replica ${variant % 2} restarts`)
      cluster.startReplica(variant % 2)
    },
  },

  async checkInvariants(cluster, { clock, seed }) {
    await clock.advance(12_000)
    assert.deepEqual(cluster.violations, [])
    assert.deepEqual(cluster.listMarked(), [], 'marks remain')

    // Whatever has happened, the next death is handled in time.
    const node = pick(cluster.nodes, seed)
    const expected = cluster.pods.filter((pod) => pod.node === node && /^(?:web|speaker)/.test(pod.name))
    const gap = cluster.impose([`${node} is cut off`], 4000)
    await clock.advance(4000)
    assert.deepEqual(
      cluster.listMarked(),
      expected.map(({ name }) => name),
    )

    await gap
    await clock.advance(2000)
    assert.deepEqual([...cluster.violations, ...cluster.listMarked()], [])
  },
}

testRandomHistories({
  title: 'Pod marking leaves each Service a ready endpoint under random faults',
  file: import.meta.filename,
  simulation: SIMULATION,
  setups: fc.record({ nodeCount: fc.integer({ min: 2, max: 5 }), latencyMs: fc.constantFrom(2, 20, 80) }),
  durationsMs: [500, 1500, 2200, 4000, 12_000],
  defaultSeedCount: 100,
})
