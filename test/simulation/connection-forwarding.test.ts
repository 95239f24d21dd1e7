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
const CASES: readonly Readonly<{ name: string; trial: ForwardingSimulationOptions; minFoundRatio: number }>[] = [
  { name: 'Layer 2, Cluster, 30 nodes', trial: { ...LAYER2, policy: 'Cluster' }, minFoundRatio: 0.999 },
  { name: 'Layer 2, Local, 10 Pods on 30 nodes', trial: { ...LAYER2, policy: 'Local' }, minFoundRatio: 0.999 },
  {
    name: 'Layer 2, Local, 60 Pods on 30 nodes',
    trial: { ...LAYER2, policy: 'Local', pods: 60 },
    minFoundRatio: 0.999,
  },
  {
    name: 'Layer 2, Cluster, 30 nodes, 3 of them without the nftables agent',
    trial: { ...LAYER2, policy: 'Cluster', nodesWithoutAgent: 3 },
    minFoundRatio: 0.999,
  },
  { name: 'Layer 2, Local, 4 nodes', trial: { ...LAYER2, policy: 'Local', nodes: 4, pods: 4 }, minFoundRatio: 0.999 },
  { name: 'Layer 2, Cluster, 3 nodes', trial: { ...LAYER2, policy: 'Cluster', nodes: 3 }, minFoundRatio: 0.999 },
  { name: 'BGP, Cluster, 4 nodes', trial: { ...BGP, policy: 'Cluster' }, minFoundRatio: 0.999 },
  { name: 'BGP, Local, 4 nodes', trial: { ...BGP, policy: 'Local' }, minFoundRatio: 0.999 },
  {
    name: 'BGP, Local, 3 Pods on 30 nodes',
    trial: { ...BGP, policy: 'Local', nodes: 30, pods: 3 },
    minFoundRatio: 0.999,
  },
  { name: 'BGP, Cluster, 30 nodes', trial: { ...BGP, policy: 'Cluster', nodes: 30, seeds: 10 }, minFoundRatio: 0.99 },
  {
    name: 'BGP, Local, 10 Pods on 30 nodes',
    trial: { ...BGP, policy: 'Local', nodes: 30, pods: 10, seeds: 10 },
    minFoundRatio: 0.99,
  },
]

for (const { name, trial, minFoundRatio } of CASES) {
  test(`connection forwarding finds at least ${minFoundRatio * 100} % of connections within eight nodes, even with inconsistent views (${name})`, (t) => {
    const { packets, elsewhere, lost } = simulateConnectionForwarding(trial)
    t.diagnostic(`${packets} lookups, ${elsewhere} arrived at another node, ${lost} not found`)
    assert(elsewhere > packets / 50, 'the simulated events move too few connections for a meaningful result')
    assert(1 - lost / packets >= minFoundRatio, `${lost} of ${packets} not found`)
  })
}
