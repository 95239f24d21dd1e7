// SPDX-License-Identifier: Apache-2.0
/**
 * Measures the share of open connections that connection forwarding delivers to the right node, when each node has its
 * own view of the cluster and its own flow cache.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type ForwardingSimulationOptions,
  simulateConnectionForwarding,
} from '../framework/builders/plan/connection-forwarding-simulation.ts'

const LAYER2 = { nodes: 30, pods: 10, routed: false, nodesWithoutAgent: 0, seeds: 40 }
const BGP = { nodes: 4, pods: 4, routed: true, nodesWithoutAgent: 0, seeds: 40 }

/** Each case gives the minimum share of lookups that must succeed, among connections whose Pod and node are alive. */
const CASES: readonly (readonly [string, ForwardingSimulationOptions, number])[] = [
  ['Layer 2, Cluster, 30 nodes', { ...LAYER2, policy: 'Cluster' }, 0.999],
  ['Layer 2, Local, 10 Pods on 30 nodes', { ...LAYER2, policy: 'Local' }, 0.999],
  ['Layer 2, Local, 60 Pods on 30 nodes', { ...LAYER2, policy: 'Local', pods: 60 }, 0.999],
  [
    'Layer 2, Cluster, 30 nodes, 3 of them without the forwarding agent',
    { ...LAYER2, policy: 'Cluster', nodesWithoutAgent: 3 },
    0.999,
  ],
  ['Layer 2, Local, 4 nodes', { ...LAYER2, policy: 'Local', nodes: 4, pods: 4 }, 0.999],
  ['Layer 2, Cluster, 3 nodes', { ...LAYER2, policy: 'Cluster', nodes: 3 }, 0.999],
  ['BGP, Cluster, 4 nodes', { ...BGP, policy: 'Cluster' }, 0.999],
  ['BGP, Local, 4 nodes', { ...BGP, policy: 'Local' }, 0.999],
  ['BGP, Local, 3 Pods on 30 nodes', { ...BGP, policy: 'Local', nodes: 30, pods: 3 }, 0.999],
  ['BGP, Cluster, 30 nodes', { ...BGP, policy: 'Cluster', nodes: 30, seeds: 10 }, 0.99],
  ['BGP, Local, 10 Pods on 30 nodes', { ...BGP, policy: 'Local', nodes: 30, pods: 10, seeds: 10 }, 0.99],
]

for (const [name, trial, minFoundRatio] of CASES) {
  test(`connection forwarding finds at least ${minFoundRatio * 100} % of connections within four nodes, even with inconsistent views (${name})`, (t) => {
    const { packets, elsewhere, lost } = simulateConnectionForwarding(trial)
    t.diagnostic(`${packets} lookups, ${elsewhere} arrived at another node, ${lost} not found`)
    assert(elsewhere > packets / 50, 'the simulated events move too few connections for a meaningful result')
    assert(1 - lost / packets >= minFoundRatio, `${lost} of ${packets} not found`)
  })
}
