// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { traceSearch } from '../../../test/framework/builders/plan/trace-search.ts'
import { assignBucketOwners, BUCKET_COUNT, planBuckets } from './buckets.ts'

const toWeights = (pods: readonly number[]) => new Map(pods.map((count, at) => [`node-${at}`, count]))

const LOAD_CASES = [
  { pods: [1] },
  { pods: [1, 2, 5] },
  { pods: [1, 1, 1, 1, 1, 1] },
  { pods: [1, 2, 5, 1, 2, 5, 1, 2] },
]
for (const { pods } of LOAD_CASES) {
  test(`assignBucketOwners gives each Pod 0.8 to 1.2 times the mean with ${pods.join(', ')} Pods`, () => {
    const owners = assignBucketOwners(toWeights(pods))
    const mean = BUCKET_COUNT / pods.reduce((sum, count) => sum + count)
    for (const [name, count] of toWeights(pods)) {
      const ratio = owners.filter((owner) => owner === name).length / count / mean
      assert.ok(ratio >= 0.8 && ratio <= 1.2, `${name} has ${ratio}`)
    }
  })
}

test('assignBucketOwners depends on neither the order nor the scale of the weights', () => {
  assert.deepEqual(
    assignBucketOwners(new Map([...toWeights([2, 4, 10])].toReversed())),
    assignBucketOwners(toWeights([1, 2, 5])),
  )
})

test('assignBucketOwners moves few buckets between the remaining nodes when one leaves', () => {
  const [before, after] = [assignBucketOwners(toWeights([1, 1, 1, 1])), assignBucketOwners(toWeights([1, 1, 1]))]
  assert.ok(before.filter((owner, at) => owner !== 'node-3' && owner !== after[at]).length < BUCKET_COUNT / 10)
})

test('assignBucketOwners leaves all buckets without an owner if no node has a weight', () => {
  assert.deepEqual(new Set(assignBucketOwners(new Map())), new Set([undefined]))
})

for (const count of [2, 8, 12]) {
  test(`planBuckets searches up to eight of ${count} nodes, and then returns to the owner`, () => {
    const weights = toWeights(Array.from({ length: count }, (_, at) => 1 + (at % 3)))
    const nodes = [...weights.keys()].map((name) => ({
      name,
      address: { family: 'ipv4', bits: 1n } as const,
      canForward: true,
    }))
    const tables = new Map(nodes.map(({ name }) => [name, planBuckets(name, nodes, weights)]))
    for (const [bucket, owner = ''] of assignBucketOwners(weights).entries()) {
      const path = traceSearch(owner, (name) => tables.get(name)?.[bucket] ?? {})
      assert.ok(new Set(path).size >= Math.min(count, 8))
      assert.equal(path.at(-1), owner)
    }
  })
}
