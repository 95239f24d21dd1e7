// SPDX-License-Identifier: Apache-2.0
/** How many open connections the search finds among many nodes, each with a view and a memory of its own. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type SearchTrial, trySearch } from '../plan/search-trial.ts'

const LAYER2 = { nodes: 30, pods: 10, routed: false, bare: 0, seeds: 40 }
const BGP = { nodes: 4, pods: 4, routed: true, bare: 0, seeds: 40 }

/** The least share that must be found, of all questions on connections whose Pod and node live. */
const CASES: readonly (readonly [string, SearchTrial, number])[] = [
  ['Layer 2, Cluster, 30 nodes', { ...LAYER2, policy: 'Cluster' }, 0.999],
  ['Layer 2, Local, 10 Pods on 30 nodes', { ...LAYER2, policy: 'Local' }, 0.999],
  ['Layer 2, Local, 60 Pods on 30 nodes', { ...LAYER2, policy: 'Local', pods: 60 }, 0.999],
  ['Layer 2, Cluster, 30 nodes, 3 of them without the program', { ...LAYER2, policy: 'Cluster', bare: 3 }, 0.999],
  ['Layer 2, Local, 4 nodes', { ...LAYER2, policy: 'Local', nodes: 4, pods: 4 }, 0.999],
  ['Layer 2, Cluster, 3 nodes', { ...LAYER2, policy: 'Cluster', nodes: 3 }, 0.999],
  ['BGP, Cluster, 4 nodes', { ...BGP, policy: 'Cluster' }, 0.999],
  ['BGP, Local, 4 nodes', { ...BGP, policy: 'Local' }, 0.999],
  ['BGP, Local, 3 Pods on 30 nodes', { ...BGP, policy: 'Local', nodes: 30, pods: 3 }, 0.999],
  ['BGP, Cluster, 30 nodes', { ...BGP, policy: 'Cluster', nodes: 30, seeds: 10 }, 0.99],
  ['BGP, Local, 10 Pods on 30 nodes', { ...BGP, policy: 'Local', nodes: 30, pods: 10, seeds: 10 }, 0.99],
]

for (const [name, trial, least] of CASES) {
  test(`${name}: at least ${least * 100} % are found within four nodes, also while nodes disagree`, (t) => {
    const { asked, elsewhere, lost } = trySearch(trial)
    t.diagnostic(`${asked} questions, ${elsewhere} came to another node, ${lost} not found`)
    assert(elsewhere > asked / 50, 'the events move too few connections to show anything')
    assert(1 - lost / asked >= least, `${lost} of ${asked} not found`)
  })
}
