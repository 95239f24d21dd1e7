// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { buildL2Advertisement } from '../../test/framework/builders/plan/cluster-state-fixture.ts'
import { electL2OwnerNode, type PastElections, rankL2Candidates } from './l2-election.ts'

// Test vectors that match upstream MetalLB's election: candidates with their scores, address, and expected order.
const VECTORS: Readonly<{ name: string; scores: Record<string, number>; ip: string; order: string[] }>[] = [
  {
    name: 'three nodes',
    scores: { 'node-a': 0, 'node-b': 0, 'node-c': 0 },
    ip: '10.0.0.1',
    order: ['node-b', 'node-a', 'node-c'],
  },
  {
    name: 'three nodes and the next address',
    scores: { 'node-a': 0, 'node-b': 0, 'node-c': 0 },
    ip: '10.0.0.2',
    order: ['node-b', 'node-c', 'node-a'],
  },
  {
    name: 'equal scores, which the hash decides',
    scores: { 'node-a': 70, 'node-b': 70 },
    ip: '10.20.30.1',
    order: ['node-b', 'node-a'],
  },
  {
    name: 'a score that overrides the hash',
    scores: { 'edge-a': 100, 'edge-b': 0, 'worker-a': 0, 'worker-b': 0 },
    ip: '10.20.30.1',
    order: ['edge-a', 'edge-b', 'worker-a', 'worker-b'],
  },
  {
    name: 'two preferred nodes',
    scores: { 'edge-a': 100, 'edge-b': 100, 'worker-a': 0 },
    ip: '10.20.30.1',
    order: ['edge-b', 'edge-a', 'worker-a'],
  },
  { name: 'two nodes', scores: { iris1: 0, iris2: 0 }, ip: '10.20.30.1', order: ['iris2', 'iris1'] },
  {
    name: 'two nodes and the next address',
    scores: { iris1: 0, iris2: 0 },
    ip: '10.20.30.2',
    order: ['iris1', 'iris2'],
  },
  { name: 'a single node', scores: { only: 0 }, ip: '10.20.30.1', order: ['only'] },
  { name: 'no candidates', scores: {}, ip: '10.20.30.1', order: [] },
]
for (const { name, scores, ip, order } of VECTORS) {
  test(`rankL2Candidates orders the nodes of a Layer 2 election as MetalLB does for ${name}`, () => {
    const nodes = Object.keys(scores)
    const ads = [buildL2Advertisement(nodes, { scores: new Map(Object.entries(scores)) })]
    for (const candidates of [nodes, nodes.toReversed()]) {
      assert.deepEqual(rankL2Candidates({ candidates, ads, ip }), order)
      assert.equal(electL2OwnerNode({ candidates, ads, ip }), order[0] ?? null)
    }
  })
}

const buildPreferenceAd = (node: string, weight: number) =>
  buildL2Advertisement(['a', 'b'], { scores: new Map([[node, weight]]) })
test("the Layer 2 election adds up a node's preference scores from several advertisements", () => {
  const input = { candidates: ['a', 'b'], ip: '10.0.0.1' }
  const ads = [buildPreferenceAd('a', 60), buildPreferenceAd('b', 50), buildPreferenceAd('b', 20)]
  assert.equal(electL2OwnerNode({ ...input, ads }), 'b')
  assert.equal(electL2OwnerNode({ ...input, ads: ads.slice(0, 2) }), 'a')
})

const nodeNames = fc.uniqueArray(fc.stringMatching(/^[a-z]{1,3}$/), { minLength: 1, maxLength: 8 })
const elections = fc.record({
  candidates: nodeNames,
  weights: fc.array(fc.integer({ min: 0, max: 2 }), { minLength: 8, maxLength: 8 }),
  ip: fc.ipV4(),
})
const buildElectionInput = ({ candidates, weights, ip }: { candidates: string[]; weights: number[]; ip: string }) => {
  const scores = new Map(candidates.map((node, at) => [node, weights[at] ?? 0]))
  return { candidates, ads: [buildL2Advertisement(candidates, { scores })], ip }
}

test('the Layer 2 election returns the top-ranked node regardless of the order of the candidates', async () => {
  await fc.assert(
    fc.property(elections, (election) => {
      const input = buildElectionInput(election)
      const winner = electL2OwnerNode(input)
      assert.equal(rankL2Candidates(input)[0], winner)
      assert.equal(electL2OwnerNode({ ...input, candidates: input.candidates.toReversed() }), winner)
    }),
  )
})

test('the Layer 2 election keeps the order of the remaining nodes when any node leaves', async () => {
  await fc.assert(
    fc.property(elections, fc.nat(), (election, pick) => {
      const input = buildElectionInput(election)
      const removed = input.candidates[pick % input.candidates.length]
      const isRemaining = (node: string) => node !== removed
      const after = rankL2Candidates({ ...input, candidates: input.candidates.filter(isRemaining) })
      assert.deepEqual(after, rankL2Candidates(input).filter(isRemaining))
    }),
  )
})

test('electL2OwnerNode elects the same node with and without the past elections', async () => {
  const nodes = Array.from({ length: 8 }, (_, index) => `node-${index}`)
  const election = fc.record({
    candidates: fc.shuffledSubarray(nodes),
    drained: fc.subarray(nodes, { maxLength: 3 }),
    ip: fc.constantFrom('10.0.0.1', '10.0.0.2'),
  })

  await fc.assert(
    fc.property(fc.array(election, { minLength: 4 }), (history) => {
      const pastElections: PastElections = new Map()
      for (const { candidates, drained, ip } of history) {
        const input = { candidates, ip, ads: [], metadata: new Map(drained.map((node) => [node, { drained: true }])) }
        assert.equal(electL2OwnerNode({ ...input, pastElections }), electL2OwnerNode(input))
      }
    }),
  )
})
